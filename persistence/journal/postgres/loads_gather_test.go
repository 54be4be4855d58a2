package postgres

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// A loader waits for a larger group only as long as known callers are missing.
func TestGatherLoads(t *testing.T) {
	for name, tt := range map[string]struct {
		served, queued, returning int
		want                      time.Duration
	}{
		"single caller":       {1, 0, 0, 0},
		"all callers return":  {2, 1, 2, time.Millisecond},
		"a caller is missing": {2, 1, 1, stagger},
		"long queue":          {maxLoads, enough, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &loader{store: &Store{}, busy: 1, lanes: 1, pace: pace{crowd: new(crowd)}, queue: make([]*load, tt.queued)}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for range tt.returning {
				time.AfterFunc(time.Millisecond, func() { _ = l.read(ctx, journal.Stream{}, 0, nil, nil) })
			}
			started := time.Now()
			l.awaitLargerGroup(tt.served, stagger)
			if got := time.Since(started); got != tt.want {
				t.Errorf("%s: waited %v, want %v", name, got, tt.want)
			}
		})
	}
}

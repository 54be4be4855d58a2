package nemesis

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
)

// spoilable is a target that records how long each flaw has lasted.
type spoilable struct {
	*paper

	since  time.Time
	lasted map[chaos.Flaw]time.Duration
}

func (s *spoilable) Spoil(context.Context, chaos.Flaw) error {
	s.since = time.Now()
	return nil
}

func (s *spoilable) Repair(_ context.Context, f chaos.Flaw) error {
	s.lasted[f] = time.Since(s.since)
	return nil
}

func TestOverloadStartsAndStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan := Plan{Length: time.Minute, Faults: []Fault{{N: 1, Kind: Overload, At: time.Second, Lasts: 15 * time.Second}}}
		s := &spoilable{paper: newPaper(), lasted: map[chaos.Flaw]time.Duration{}}
		if _, err := runner(t, s, plan).Run(t.Context()); err != nil || s.lasted[chaos.Overload] != 15*time.Second {
			t.Errorf("got %v, %v; want an overload of 15 s", s.lasted, err)
		}
	})
}

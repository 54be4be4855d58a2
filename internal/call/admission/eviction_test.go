package admission_test

import (
	"math"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/admission"
)

func TestEvictorRounds(t *testing.T) {
	type step struct {
		used, evicted, held, share float64
		all                        bool
	}
	for name, steps := range map[string][]step{
		"below the threshold": {{0.59, 0, 0.5, 0, false}},
		"one round suffices":  {{0.65, 0, 0.5, 0.4, false}, {0.45, 0.2, 0.3, 0, false}},
		"estimates too high":  {{0.75, 0, 30, 0.4, false}},
		"new entities replace the evicted ones": {
			{0.65, 0, 0.5, 0.4, false}, {0.65, 0.2, 0.5, 0.4, false}, {0.65, 0.2, 0.5, 0.4, false},
		},
		"own data": {
			{0.8, 0, 0.01, 0.5, false},
			{0.8, 0.005, 0.005, 0.5, true},
			{0.8, 0.002, 0.003, 0, false},
			{0.82, 0, 0.02, 0, false},
			{0.85, 0, 0.05, 0.5, false}, // only growth is evicted
			{0.1, 0.025, 0.025, 0, false},
			{0.65, 0, 0.5, 0.4, false}, // the data has been freed
		},
	} {
		var v admission.Evictor
		for i, s := range steps {
			if got := v.Next(s.used, s.evicted, s.held); math.Abs(got.Share-s.share) > 1e-9 || got.AllTypes != s.all {
				t.Errorf("%s, step %d: got %+v, want %v and %t", name, i, got, s.share, s.all)
			}
		}
	}
}

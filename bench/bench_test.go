//go:build system

package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

// TestEveryComparisonRuns keeps the benchmarks from rotting. It looks at no
// figure: a busy machine must not fail it.
func TestEveryComparisonRuns(t *testing.T) {
	slowtest.Skip(t)
	p := turns.Pace{Rounds: 1, Turn: 20 * time.Millisecond}
	for name, measure := range map[string]func(t *testing.T) []float64{
		"remote ask":      func(t *testing.T) []float64 { return remoteAsk(t, p, 100, 64).Rate },
		"local ask":       func(t *testing.T) []float64 { return localAsk(t, p, 2).Rate },
		"durable deposit": func(t *testing.T) []float64 { return durableDeposit(t, p).Rate },
		"idle memory":     func(t *testing.T) []float64 { return []float64{plainMemory(t, 1000)} },
		"durable memory": func(t *testing.T) []float64 {
			return []float64{durableMemory(t, 1000, false), durableMemory(t, 1000, true)}
		},
		"appends to SQLite": func(t *testing.T) []float64 {
			o, grouped := sqliteAppend(t, p, 128, 16)
			return append(o.Rate, grouped)
		},
		"fairness": func(t *testing.T) []float64 { return fairness(t, 8, 200*time.Millisecond).figures() },
		"mass passivation": func(t *testing.T) []float64 {
			m := massPassivation(t, 500)
			return []float64{float64(m.came), float64(m.left), float64(m.leaving.worst)}
		},
		"recovery": func(t *testing.T) []float64 { return recovery(t, 200, true).figures() },
		"workflows": func(t *testing.T) []float64 {
			gaps := interrupted(t, 3)
			return []float64{gaps[0].Seconds(), longWorkflow(t, 50).Seconds()}
		},
		"sleeping workflows": func(t *testing.T) []float64 { return []float64{float64(len(sleep(t, 1000, 100).late))} },
	} {
		t.Run(name, func(t *testing.T) {
			if !strings.Contains(name, "memory") { // which is that of the whole process
				t.Parallel()
			}
			for i, got := range measure(t) {
				if !(got > 0) {
					t.Errorf("figure %d: got %v, want more than 0", i, got)
				}
			}
		})
	}
}

package cluster

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// Seven nodes in one zone log one hint, unless MaxVoters is set.
func TestMaxVotersOrHint(t *testing.T) {
	slowtest.Skip(t)
	for _, tt := range []struct{ limit, voters, hints int }{{0, 5, 1}, {5, 5, 0}, {9, 7, 0}} {
		inBubble(t, func(t *testing.T, r *rig) {
			var hints atomic.Int32
			r.change = func(c *Config) {
				c.MaxVoters = tt.limit
				c.Logger = slog.New(slog.NewTextHandler(lineWriter(func(line string) {
					if strings.Contains(line, "SplitBrain.MaxVoters") {
						hints.Add(1)
					}
				}), nil))
			}
			nodes := r.form(1)
			for i := 2; i <= 7; i++ {
				nodes = append(nodes, r.join(addr(i), nodes[0]))
			}
			time.Sleep(hintAfter + 5*time.Second)

			if voters, _ := leader(nodes...).Voters(); len(voters) != tt.voters || int(hints.Load()) != tt.hints {
				t.Errorf("got %d voters and %d hints, want %+v", len(voters), hints.Load(), tt)
			}
		})
	}
}

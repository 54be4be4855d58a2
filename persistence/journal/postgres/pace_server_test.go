//go:build postgres

package postgres_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// With 2 ms between the node and the server, groups are paced only if the node has no free processor and many callers.
// Each load sees the caller's previous append in either case. The idle time is simulated, because the machine that
// runs this test may be busy.
func TestPacingWithDistantServer(t *testing.T) {
	for _, tt := range []struct {
		clients int
		idle    float64
		want    bool
	}{{1, 1, false}, {8, 1, false}, {256, 1, false}, {1, 0, false}, {8, 0, true}, {256, 0, true}} {
		t.Run(fmt.Sprintf("%d clients, %v idle processors", tt.clients, tt.idle), func(t *testing.T) {
			addr := delayed(t, "127.0.0.1:0", delayed(t, "127.0.0.1:0", server.Addr()))
			url := fmt.Sprintf("postgres://holdfast@%s/postgres?sslmode=disable", addr)
			s := closing(t, open(t, postgres.Config{URL: url, Schema: freshSchema(t), Timeout: endless}))
			s.SimulateProcessors(tt.idle)
			token := claimed(t, s, 1)

			var paced, stop atomic.Bool
			var rounds, pacedRounds atomic.Int64
			var clients sync.WaitGroup
			for n := range tt.clients {
				clients.Go(func() {
					id := fmt.Sprint("a", n)
					for seq := uint64(0); !stop.Load() && !t.Failed(); seq++ {
						head, err := s.Load(t.Context(), journal.Stream{Shard: account, ID: id})
						if got := uint64(len(head.Page.Events)); err != nil || (got != seq && !head.Page.More) {
							t.Errorf("got %d events of %s, %v, want %d", got, id, err, seq)
						}
						if err := appendOne(t.Context(), s, adding(token, id, seq, "x")); err != nil {
							t.Error(err)
						}

						if s.IsPaced() {
							paced.Store(true)
							pacedRounds.Add(1)
						}
						rounds.Add(1)
					}
				})
			}

			// The rounds of a few clients take at least 300 ms, which is long enough for three readings of the idle time.
			enough := int64(min(75*tt.clients, 5000))
			defer clients.Wait()
			defer stop.Store(true)
			waittest.Until(t, "enough rounds", func() bool {
				return t.Failed() || (rounds.Load() >= enough && (!tt.want || pacedRounds.Load() >= int64(tt.clients)))
			})
			if got := paced.Load(); got != tt.want {
				t.Errorf("got paced=%v, want %v", got, tt.want)
			}
		})
	}
}

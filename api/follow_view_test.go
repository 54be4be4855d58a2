package api_test

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// Changes to other rows do not delay a follower, until the followers together reach the route's rate limit.
func TestFollowersOfBusyView(t *testing.T) {
	slowtest.Skip(t)
	for followers, within := range map[int]time.Duration{30: 1200 * time.Millisecond, 300: 3200 * time.Millisecond} {
		var rows sync.Map
		var queries atomic.Int64
		view := projection.New(projection.Config[string, projection.NoTx]{
			Name: "list", Source: notes, View: projection.Idempotent(nil),
			Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[string]) error {
				rows.Store(e.Entity, e.Event)
				return nil
			},
		})
		routes := func(n *holdfast.Node) http.Handler {
			m := quietMux(n)
			api.HandleFunc(m, "GET /{id}", func(_ context.Context, _ sharding.Router, id string, _ struct{}) (any, error) {
				queries.Add(1)
				row, _ := rows.Load(id)
				return row, nil
			})
			return m
		}
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{notes, view}, Handler: routes}, func(c *holdfasttest.Cluster) {
			rows.Clear()
			page := c.Follow("/mine")
			for range followers - 1 {
				c.Follow("/idle")
			}

			write := func(id string) {
				if _, err := writeNote.Ask(c.Context(), c, id, "x"); err != nil {
					c.Fatal(err)
				}
			}
			for range 2 { // the second round is measured
				queries.Store(0)
				for range 36 {
					write("other")
					time.Sleep(time.Second / 4)
				}
			}

			if got, limit := queries.Load(), int64(10*min(followers, 100)); got > limit {
				c.Errorf("%d followers: got %d queries in 9 s, want at most %d", followers, got, limit)
			}
			write("mine")
			began := time.Now()
			page.Await(func(e holdfasttest.Event) bool { return e.Data == `"x"` })
			if got := time.Since(began); got > within {
				c.Errorf("%d followers: the change took %v, want at most %v", followers, got, within)
			}
		})
	}
}

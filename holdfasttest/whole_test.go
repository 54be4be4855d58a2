package holdfasttest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// TestCompleteProgramRuns has everything that a node offers in one program, and replaces
// each node by one with another version of it.
func TestCompleteProgramRuns(t *testing.T) {
	slowtest.Skip(t)
	var mu sync.Mutex
	seen, beats := map[string]bool{}, 0
	news := pubsub.NewTopic[string]("news")
	var writes []sharding.Method[int, int] // of each version
	program := func(version int) []sharding.Entity {
		posts := persistence.NewType("post", func(n, by int) int { return n + by })
		writes = append(writes, persistence.Handle(posts, "write",
			func(_, by int) ([]int, error) { return []int{by}, nil }, func(int) int { return version }))
		persistence.Effect(posts, func(ctx context.Context, r persistence.Result[int], _ []int) {
			_ = news.Publish(ctx, holdfast.NodeOf(ctx).PubSub(), r.ID)
		})
		return []sharding.Entity{
			posts,
			projection.New(projection.Config[int, projection.NoTx]{
				Name: "written", Source: posts, View: projection.Idempotent(nil),
				Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[int]) error {
					mu.Lock()
					defer mu.Unlock()
					seen[fmt.Sprint(e.Entity, e.Seq)] = true
					return nil
				},
			}),
			daemon.Singleton(daemon.Config{Name: "clock", Run: func(ctx context.Context, _ daemon.Process) error {
				tick := time.NewTicker(time.Second)
				defer tick.Stop()
				for {
					select {
					case <-tick.C:
						mu.Lock()
						beats++
						mu.Unlock()
					case <-ctx.Done():
						return nil
					}
				}
			}}),
		}
	}
	first, second := program(1), program(2)
	handler := func(n *holdfast.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			version, err := writes[0].Ask(r.Context(), n, r.URL.Path, 1)
			if sharding.CodeOf(err) == sharding.UnknownMethod { // the node has the second version
				version, err = writes[1].Ask(r.Context(), n, r.URL.Path, 1)
			}
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
			_, _ = fmt.Fprint(w, version)
		})
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: first, Handler: handler}, func(c *holdfasttest.Cluster) {
		sub, err := news.Subscribe(c.Node(0).PubSub(), pubsub.Options{})
		if err != nil {
			c.Fatal(err)
		}
		until := func(what string, is func() bool) {
			for deadline := time.Now().Add(time.Minute); !is(); time.Sleep(10 * time.Millisecond) {
				if time.Now().After(deadline) {
					c.Fatal(what)
				}
			}
		}
		until("the other nodes do not learn of the subscription", func() bool {
			s := c.Node(0).PubSub().Stats()
			return s.Members == 2 && s.Informed == 2
		})
		get := func(path, want string) {
			resp, err := c.Client().Get("http://shop/" + path) //nolint:noctx // the run ends with it
			if err != nil {
				c.Fatalf("%s: %v", path, err)
			}
			defer resp.Body.Close() //nolint:errcheck // read only
			if body, err := io.ReadAll(resp.Body); err != nil || string(body) != want {
				c.Errorf("%s: got %s %q, %v, want %s", path, resp.Status, body, err, want)
			}
		}
		for i := range 10 {
			get(fmt.Sprint("old", i), "1")
		}

		for range 10 {
			select {
			case <-sub.C():
			case <-time.After(10 * time.Second):
				c.Fatal("an effect's message is missing")
			}
		}

		for i := range 3 {
			c.Replace(i, second...)
		}
		for i := range 10 {
			get(fmt.Sprint("new", i), "2")
		}

		until("the projection or the singleton does not run", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(seen) == 20 && beats >= 10
		})
	})
}

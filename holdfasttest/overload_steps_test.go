package holdfasttest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

func counterType(name string) (*persistence.Type[int, int], sharding.Method[int, int]) {
	typ := persistence.NewState[int](name)
	return typ, persistence.Update(typ, "add", func(n, d int) (int, error) { return n + d, nil }, func(n int) int { return n })
}

// A sender makes a request to entities that have not been used before.
type sender func(ctx context.Context, id string) error

func asking(m sharding.Method[int, int]) func(*holdfast.Node) sender {
	return func(n *holdfast.Node) sender {
		return func(ctx context.Context, id string) error {
			_, err := m.Ask(ctx, n, id, 1)
			return err
		}
	}
}

func transacting(methods ...sharding.Method[int, int]) func(*holdfast.Node) sender {
	return func(n *holdfast.Node) sender {
		return func(ctx context.Context, id string) error {
			steps := make([]sharding.Step, len(methods))
			for i, m := range methods {
				steps[i] = m.On(fmt.Sprint(id, "-", i), 1, nil)
			}
			return persistence.Transact(ctx, n, steps...)
		}
	}
}

func newMux(n *holdfast.Node) *api.Mux {
	m := api.New(n)
	m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "acme", User: "anna"}, nil }
	return m
}

func postingWithKey(method sharding.Method[int, int]) func(*holdfast.Node) sender {
	return func(n *holdfast.Node) sender { return keyedRoute(newMux(n), "/counters/", method) }
}

// keyedRoute adds a route to m, and returns a sender that calls it with an idempotency key.
func keyedRoute(m *api.Mux, path string, method sharding.Method[int, int]) sender {
	api.Handle(m, "POST "+path+"{id}", method)
	return func(ctx context.Context, id string) error {
		r, w := httptest.NewRequestWithContext(ctx, http.MethodPost, path+id, strings.NewReader("1")), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", id)
		m.ServeHTTP(w, r)
		switch {
		case w.Code == http.StatusOK:
			return nil
		case w.Code == http.StatusTooManyRequests && w.Header().Get("Retry-After") != "":
			return sharding.Errorf(sharding.Overloaded, "%s", w.Body)
		}
		return fmt.Errorf("status %d: %s", w.Code, w.Body)
	}
}

// Requests that need multiple store operations are rejected before the first one, so the store
// spends its time on requests that complete. Another entity type is served during the overload.
func TestOverloadByRequestsWithMultipleSteps(t *testing.T) {
	slowtest.Long(t)
	t.Parallel()
	const operations = 120 // per second
	carts, addToCart := counterType("cart")
	items, addToItem := counterType("item")
	orders, createOrder := counterType("order")
	persistence.Creates(orders, createOrder)
	others, addToOther := counterType("other")
	for _, tt := range []struct {
		name       string
		operations int // per request
		periods    int // of 5 s, one of which must reach 80% of the capacity
		connect    func(*holdfast.Node) sender
	}{
		{"command that creates", 1, 1, asking(createOrder)},
		// The overload of a node's loads can end while only its writes are queued. Detecting it again
		// lowers the throughput for about two seconds, and can happen several times.
		{"command to a cold entity", 2, 6, asking(addToCart)},
		{"transaction over two types", 3, 1, transacting(addToCart, addToItem)},
		{"idempotency key", 4, 1, postingWithKey(addToCart)},
		{"transaction over five entities", 6, 1, transacting(addToCart, addToItem, addToItem, addToItem, addToItem)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{carts, items, orders, others}}, func(c *holdfasttest.Cluster) {
				time.Sleep(20 * time.Second) // the shards are balanced by then
				var next, completed atomic.Int64
				requests := func(connect func(*holdfast.Node) sender) func(context.Context) error {
					senders := [2]sender{connect(c.Node(0)), connect(c.Node(1))}
					return func(ctx context.Context) error {
						n := next.Add(1)
						err := senders[n%2](ctx, fmt.Sprint(n))
						if err == nil {
							completed.Add(1)
						}
						return err
					}
				}
				request, unrelated, capacity := requests(tt.connect), requests(asking(addToOther)), operations/tt.operations
				offer(c, capacity, 2*time.Second, request) // claims the shards
				c.Overload(operations, time.Hour)
				offer(c, 10*capacity, 10*time.Second, request)

				var periods []int64
				want := int64(4 * capacity)
				for range tt.periods {
					completed.Store(0)
					offer(c, 10*capacity, 5*time.Second, request)
					periods = append(periods, completed.Load())
					if slices.Max(periods) >= want {
						break
					}
				}
				if slices.Max(periods) < want {
					c.Errorf("got %v requests completed in periods of 5 s, want at least %d in one of them", periods, want)
				}

				other := make(chan *tally, 1)
				go func() { other <- offer(c, operations/20, 2*time.Second, unrelated) }()
				offer(c, 10*capacity, 2*time.Second, request)
				offer(c, capacity/2, 2*time.Second, request)
				calm := offer(c, capacity/2, 3*time.Second, request)
				time.Sleep(10 * time.Second) // all clients have finished by then
				for name, got := range map[string]*tally{"of another type": <-other, "after the overload": calm} {
					if got.served.Load() != got.sent.Load() || got.attempts.Load() != got.sent.Load() {
						c.Errorf("requests %s: got %d of %d served in %d attempts", name, got.served.Load(), got.sent.Load(), got.attempts.Load())
					}
				}
			})
		})
	}
}

func TestKeyedFloodDoesNotStarveOtherRoutes(t *testing.T) {
	slowtest.Long(t)
	t.Parallel()
	carts, addToCart := counterType("cart")
	items, addToItem := counterType("item")
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{carts, items}}, func(c *holdfasttest.Cluster) {
		m := newMux(c.Node(0))
		var next atomic.Int64
		requests := func(path string, method sharding.Method[int, int]) func(context.Context) error {
			post := keyedRoute(m, path, method)
			return func(ctx context.Context) error { return post(ctx, fmt.Sprint(next.Add(1))) }
		}
		flood, trickle := requests("/carts/", addToCart), requests("/items/", addToItem)
		c.Overload(120, time.Hour)
		offer(c, 300, 8*time.Second, flood)
		other := make(chan *tally, 1)
		go func() { other <- offer(c, 2, 5*time.Second, trickle) }()
		offer(c, 300, 8*time.Second, flood)
		if got := <-other; got.served.Load() != got.sent.Load() {
			c.Errorf("got %d of %d requests served", got.served.Load(), got.sent.Load())
		}
	})
}

// No caller retries an accepted tell, so it waits for the store for longer than an Ask would.
func TestTellsSurviveStoreBacklog(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const tells = 1000
	counters, add := counterType("counter")
	var runs atomic.Int64
	addWithContext := persistence.HandleResult(counters, "add-with-context", func(_ context.Context, r persistence.Result[int], d int) ([]int, error) {
		runs.Add(1)
		return []int{r.State + d}, nil
	}, func(r persistence.Result[int]) int { return r.State })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{counters}}, func(c *holdfasttest.Cluster) {
		for round, method := range []sharding.Method[int, int]{add, addWithContext, add} { // cold, then in memory
			c.Overload(40, time.Minute)
			for i := range tells {
				if err := method.Tell(c.Context(), c.Node(0), fmt.Sprint(i), 1); err != nil {
					c.Fatal(err)
				}
			}
			time.Sleep(70 * time.Second)
			for i := range tells {
				if got, err := counters.Load(c.Context(), c.Journal(), fmt.Sprint(i)); err != nil || got.State != round+1 {
					c.Fatalf("round %d: got %d, %v for counter %d; want %d", round, got.State, err, i, round+1)
				}
			}
		}

		if runs.Load() != tells {
			c.Errorf("got %d runs of the function with a context, want %d", runs.Load(), tells)
		}
	})
}

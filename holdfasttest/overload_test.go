package holdfasttest_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// tally counts the outcomes of the requests that start in one phase of a test.
type tally struct{ sent, attempts, served, slowRejections, otherErrors atomic.Int64 }

// offer starts perSecond requests for d. Each is tried up to three times. Like an
// HTTP client, it gives up after 3 s without passing a deadline on.
func offer(c *holdfasttest.Cluster, perSecond int, d time.Duration, request func(ctx context.Context) error) *tally {
	t := &tally{}
	for range perSecond * int(d/time.Second) {
		t.sent.Add(1)
		c.Go(func(ctx context.Context) {
			for range 3 {
				attempt, cancel := context.WithCancel(ctx)
				began, timer := time.Now(), time.AfterFunc(3*time.Second, cancel)
				t.attempts.Add(1)
				err := request(attempt)
				timer.Stop()
				cancel()
				switch {
				case err == nil:
					t.served.Add(1)
					return
				case sharding.CodeOf(err) != sharding.Overloaded:
					t.otherErrors.Add(1)
				case time.Since(began) > 100*time.Millisecond:
					t.slowRejections.Add(1)
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
		time.Sleep(time.Second / time.Duration(perSecond))
	}
	return t
}

// At ten times its capacity, a cluster completes at least 80% of that capacity and
// rejects the rest quickly. Two seconds after the load drops, every call succeeds.
func TestOverload(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	sample := slowtest.Every(3)
	counters := persistence.NewState[int]("counter")
	counters.PassivateAfter = time.Hour
	add := persistence.Update(counters, "add", func(n, d int) (int, error) { return n + d, nil }, func(n int) int { return n })
	read := persistence.Query(counters, "read", func(n int, _ struct{}) (int, error) { return n, nil })
	printers := sharding.NewType[struct{}]("printer")
	printPage := sharding.HandleContext(printers, "print", func(context.Context, string, *struct{}, struct{}) (bool, error) {
		time.Sleep(50 * time.Millisecond)
		return true, nil
	})
	const active = 400
	var next atomic.Int64
	for _, tt := range []struct {
		name     string
		capacity int
		request  func(ctx context.Context, r sharding.Router) error
	}{
		{"hot entity", 20, func(ctx context.Context, r sharding.Router) error {
			_, err := printPage.Ask(ctx, r, "hall", struct{}{})
			return err
		}},
		{"cold entities", 50, func(ctx context.Context, r sharding.Router) error {
			_, err := read.Ask(ctx, r, fmt.Sprint("cold-", next.Add(1)), struct{}{})
			return err
		}},
		{"slow store", 50, func(ctx context.Context, r sharding.Router) error {
			_, err := add.Ask(ctx, r, fmt.Sprint(next.Add(1)%active), 1)
			return err
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sample.Select(t)
			t.Parallel()
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{counters, printers}}, func(c *holdfasttest.Cluster) {
				time.Sleep(20 * time.Second) // entities that move must be loaded again
				for i := range active {
					if _, err := add.Ask(c.Context(), c, fmt.Sprint(i), 1); err != nil {
						c.Fatal(err)
					}
				}

				nodes := [2]sharding.Router{c.Node(0), c.Node(1)}
				var turn atomic.Int64
				request := func(ctx context.Context) error { return tt.request(ctx, nodes[turn.Add(1)%2]) }
				c.Overload(50, time.Hour)
				offer(c, 10*tt.capacity, 10*time.Second, request)
				peak := offer(c, 10*tt.capacity, 5*time.Second, request)
				offer(c, tt.capacity/2, 2*time.Second, request)
				calm := offer(c, tt.capacity/2, 5*time.Second, request)
				time.Sleep(10 * time.Second) // all clients have finished by then
				if got, want := peak.served.Load(), int64(4*tt.capacity); got < want {
					c.Errorf("got %d calls served in 5 s of overload, want at least %d", got, want)
				}
				// A call that has to wait for its entity's previous call is rejected only after that.
				if n := peak.attempts.Load(); peak.slowRejections.Load() > n/6 || peak.otherErrors.Load() > n/50 {
					c.Errorf("got %d slow rejections and %d other errors in %d attempts", peak.slowRejections.Load(), peak.otherErrors.Load(), n)
				}
				if calm.served.Load() != calm.sent.Load() || calm.otherErrors.Load() > 0 {
					c.Errorf("after the overload, got %d of %d requests served and %d errors", calm.served.Load(), calm.sent.Load(), calm.otherErrors.Load())
				}
				if c.Node(0) != nodes[0] || c.Node(1) != nodes[1] {
					c.Error("a node was replaced")
				}
			})
		})
	}
}

// Protection also starts if calls have long deadlines, or if the load is so close to capacity
// that most calls are lost while they run rather than while they wait.
func TestOverloadWithDeadlines(t *testing.T) {
	sample := slowtest.Every(3)
	if testing.Short() {
		t.Skip("makes thousands of calls")
	}
	t.Parallel()
	const capacity = 25
	counters := persistence.NewState[int]("counter")
	counters.Shards = 4
	create := persistence.Update(counters, "create", func(n, d int) (int, error) { return n + d, nil }, func(n int) int { return n })
	persistence.Creates(counters, create)
	printers := sharding.NewType[struct{}]("printer")
	printPage := sharding.Handle(printers, "print", func(*struct{}, int) (int, error) {
		time.Sleep(time.Second / capacity)
		return 0, nil
	})
	for _, tt := range []struct {
		name            string
		method          sharding.Method[int, int]
		entities        int
		load            float64
		timeout, warmUp time.Duration
		// seconds is the measured time. Slightly above capacity, protection ends and restarts about every 30 s.
		seconds int
	}{
		{"flood of writes", create, 1 << 30, 10, 10 * time.Second, 15 * time.Second, 20},
		{"slightly too many writes", create, 1 << 30, 1.08, 2 * time.Second, 40 * time.Second, 90},
		{"slightly too many calls to one entity", printPage, 1, 1.08, 2 * time.Second, 40 * time.Second, 90},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sample.Select(t)
			t.Parallel()
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{counters, printers}}, func(c *holdfasttest.Cluster) {
				time.Sleep(20 * time.Second) // the shards are balanced by then
				c.Overload(capacity, time.Hour)
				var served atomic.Int64
				for i, began := 0, time.Now(); time.Since(began) < tt.warmUp+time.Duration(tt.seconds)*time.Second; i++ {
					c.Go(func(ctx context.Context) {
						ctx, cancel := context.WithTimeout(ctx, tt.timeout)
						defer cancel()
						if _, err := tt.method.Ask(ctx, c.Node(i%2), fmt.Sprint(i%tt.entities), 1); err == nil && time.Since(began) > tt.warmUp {
							served.Add(1)
						}
					})
					time.Sleep(time.Duration(float64(time.Second) / capacity / tt.load))
				}

				if got, want := served.Load(), int64(tt.seconds*capacity*8/10); got < want {
					c.Errorf("got %d calls served in %d s, want at least %d", got, tt.seconds, want)
				}
			})
		})
	}
}

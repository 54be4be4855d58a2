//go:build overload

package overload_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// A cell runs at half of the capacity for lead, at its load for its seconds, and at half again for tail. The first
// seconds of the load are its onset.
const lead, onset, tail = 10, 40, 40

// warm is the number of entities in memory that receive commands.
const warm = 1500

// A work is a kind of call, and the store operations that it needs.
type work struct {
	name       string
	operations float64
}

var (
	commands     = work{"commands", 1}     // to entities in memory
	cold         = work{"cold", 2}         // commands that load their entity
	nested       = work{"nested", 2}       // the same, made by the handler of an entity without a journal
	reminders    = work{"reminders", 3}    // cold commands that set a reminder
	transactions = work{"transactions", 4} // on three cold entities of two types
	workflows    = work{"workflows", 6}    // with one command; they count when they finish
)

// A cell is one measurement. Calls arrive at random times and are not retried.
type cell struct {
	store backend
	work  work
	nodes int
	// load is a multiple of the store's capacity.
	load    float64
	timeout time.Duration
	// burst is the number of additional calls that arrive together every 30 s.
	burst int
	// otherBurst is the same for the other type. otherNested sends its calls through a handler.
	otherBurst  int
	otherNested bool
	// quiet is the rate of the small tenant's calls as a share of the capacity. It defaults to 0.03.
	quiet float64
	// seconds is the duration of the load. It defaults to 180.
	seconds int
	// otherTimeout is the timeout of the other type. It defaults to timeout, but at most 3 s.
	otherTimeout time.Duration
	// lag is the lack of CPU time that the store reports.
	lag time.Duration
}

func (c cell) String() string {
	s := fmt.Sprintf("%s,%s,n%d,%vx,%v", c.store.name, c.work.name, c.nodes, c.load, c.timeout)
	if c.burst > 0 {
		s += fmt.Sprint(",burst", c.burst)
	}
	if c.otherBurst > 0 {
		s += fmt.Sprint(",other", c.otherBurst)
	}
	if c.lag > 0 {
		s += fmt.Sprint(",lag", c.lag)
	}
	return s
}

// A result has percentages, except where noted.
type result struct {
	// goodput is the share of the capacity that was spent on calls which succeeded in time. first and worst are the
	// same for the worst 5 s during and after the onset.
	goodput, first, worst float64
	// otherType and smallTenant are the failure rates of the bystanders, including the onset.
	otherType, smallTenant float64
	// recovery is the start of the last failed call, in seconds after the load has stopped.
	recovery float64
	// median is the duration of a successful call in seconds, and failed counts all failures.
	median float64
	failed int
	// abandoned is the second in which the unfinished workflows exceeded 45 s of work and the load was stopped, or 0.
	abandoned float64
}

func (r result) String() string {
	if r.abandoned > 0 {
		return fmt.Sprintf("abandoned after %.0f s, because accepted workflows pile up", r.abandoned)
	}
	return fmt.Sprintf("goodput %3.0f onset %3.0f worst %3.0f type %4.1f tenant %4.1f recovery %4.1f median %4.1f failed %d",
		r.goodput, r.first, r.worst, r.otherType, r.smallTenant, r.recovery, r.median, r.failed)
}

func fromEnv(name string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return otherwise
}

type call func(ctx context.Context, r sharding.Router, tenant string, n int) error

func counter(name string) (*persistence.Type[int, int], sharding.Method[int, int]) {
	t := persistence.NewState[int](name)
	t.PassivateAfter = time.Hour
	return t, persistence.Update(t, "add", func(n, d int) (int, error) { return n + d, nil }, func(n int) int { return n })
}

// newFront returns an in-memory type whose method calls add.
func newFront(name string, add sharding.Method[int, int]) (sharding.Entity, sharding.Method[int, int]) {
	fronts := sharding.NewType[struct{}](name)
	fronts.PassivateAfter = 15 * time.Second
	return fronts, sharding.HandleContext(fronts, "pass", func(ctx context.Context, id string, _ *struct{}, n int) (int, error) {
		return add.Ask(ctx, sharding.RouterOf(ctx), id, n)
	})
}

func ask[Q any](m sharding.Method[Q, int], request Q, entities int) call {
	return func(ctx context.Context, r sharding.Router, tenant string, n int) error {
		_, err := m.Ask(ctx, r, tenant+strconv.Itoa(n%entities), request)
		return err
	}
}

// program returns the types that w needs, and a function that makes one call.
func (w work) program(finished func()) ([]sharding.Entity, call) {
	const all = 1 << 30
	accounts, add := counter("account")
	switch w {
	case commands:
		return []sharding.Entity{accounts}, ask(add, 1, warm)
	case nested:
		fronts, pass := newFront("front", add)
		return []sharding.Entity{accounts, fronts}, ask(pass, 1, all)
	case reminders:
		persistence.Remind(accounts, func(n int) []persistence.Reminder {
			if n == 0 {
				return nil
			}
			return []persistence.Reminder{{Name: "expire", Due: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)}}
		}, func(context.Context, persistence.Result[int], persistence.Reminder) ([]int, error) {
			return []int{0}, nil
		})
		accounts.SkipReminderScan = true
	case transactions:
		items, take := counter("item")
		return []sharding.Entity{accounts, items}, func(ctx context.Context, r sharding.Router, tenant string, n int) error {
			id := tenant + strconv.Itoa(n)
			return persistence.Transact(ctx, r, add.On(id, 1, nil), take.On(id+"a", 1, nil), take.On(id+"b", 1, nil))
		}
	case workflows:
		var done sync.Map
		orders := workflow.New("order", func(ctx context.Context, w *workflow.Run, id string) (int, error) {
			n, err := add.Ask(ctx, w, id, 1)
			if err == nil {
				if _, replayed := done.LoadOrStore(id, true); !replayed {
					finished()
				}
			}
			return n, err
		})
		return []sharding.Entity{accounts, orders}, func(ctx context.Context, r sharding.Router, tenant string, n int) error {
			id := tenant + strconv.Itoa(n)
			return orders.Start(ctx, r, id, id)
		}
	}
	return []sharding.Entity{accounts}, ask(add, 1, all)
}

// A source is a stream of calls.
type source struct {
	call    call
	tenant  string
	timeout time.Duration
	// operations is the useful work of one successful call.
	operations         float64
	next, sent, failed int
}

func (s *source) failureRate() float64 { return 100 * float64(s.failed) / float64(max(s.sent, 1)) }

func (c cell) measure(t *testing.T, seed uint64) (res result) {
	seconds := cmp.Or(c.seconds, 180)
	var (
		mu        sync.Mutex
		begins    atomic.Pointer[time.Time]
		useful    = make([]float64, seconds)
		durations []float64
		// unfinished counts the workflows whose start has succeeded, minus all that have finished.
		unfinished atomic.Int64
	)
	credit := func(operations float64) {
		mu.Lock()
		defer mu.Unlock()
		if b := begins.Load(); b != nil && time.Since(*b) >= 0 && time.Since(*b).Seconds() < float64(seconds) {
			useful[int(time.Since(*b).Seconds())] += 100 * operations / c.store.capacity
		}
	}
	entities, do := c.work.program(func() {
		unfinished.Add(-1)
		credit(c.work.operations)
	})

	others, addToOther := counter("other")
	if c.otherNested {
		desks, pass := newFront("desk", addToOther)
		entities, addToOther = append(entities, desks), pass
	}

	large := &source{call: do, tenant: "large/", timeout: c.timeout, operations: c.work.operations}
	if c.work == workflows {
		large.operations = 0
	}
	small := &source{call: do, tenant: "small/", timeout: c.timeout, operations: large.operations}
	other := &source{call: ask(addToOther, 1, 100), tenant: "large/", timeout: cmp.Or(c.otherTimeout, min(c.timeout, 3*time.Second)), operations: 1}
	switch c.store.scope { // operations that are not throttled use no capacity
	case "partition":
		small.operations, other.operations = 0, 0
	case "type":
		other.operations = 0
	}

	var connection modeled
	holdfasttest.Run(t, holdfasttest.Config{
		Runs: 1, Seed: seed, Nodes: c.nodes, Entities: append(entities, others),
		Setup: func(context.Context, *holdfasttest.Env) error {
			connection = modeled{Journal: memory.New(), begins: &begins, lag: c.lag, model: c.store.open(&dice{r: rand.New(rand.NewPCG(seed, 0))})}
			return nil
		},
		Configure: func(node int, cfg *holdfast.Config) {
			own := connection
			own.node, cfg.Journal, cfg.StrictTenants = node, &own, true
		},
	}, func(cluster *holdfasttest.Cluster) {
		debug.SetGCPercent(200)      // Run restores it
		time.Sleep(20 * time.Second) // the shards are balanced by then
		var nodes []sharding.Router
		for i := range c.nodes {
			nodes = append(nodes, cluster.Node(i))
		}

		for _, s := range []*source{large, small, other} {
			for ; s.next < 100 || (c.work == commands && s != other && s.next < warm); s.next++ {
				if err := s.call(cluster.Context(), nodes[0], s.tenant, s.next); err != nil {
					cluster.Fatal(err)
				}
			}
		}

		time.Sleep(5 * time.Second)
		begin, end := time.Now().Add(lead*time.Second), float64(seconds)
		begins.Store(&begin)
		unfinished.Store(0)
		now := func() float64 { return time.Since(begin).Seconds() }

		var calls sync.WaitGroup
		send := func(s *source) {
			mu.Lock()
			defer mu.Unlock()
			s.next++
			n, at := s.next, now()
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), s.timeout)
				defer cancel()
				err := s.call(ctx, nodes[n%c.nodes], s.tenant, n)
				if err == nil {
					credit(s.operations)
				}

				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					res.failed++
					res.recovery = max(res.recovery, at-end)
				} else if c.work == workflows && s != other && float64(unfinished.Add(1))*c.work.operations > 45*c.store.capacity {
					res.abandoned = cmp.Or(res.abandoned, now())
					begins.Store(nil)
				}

				if at < 0 || at >= end {
					return
				}
				s.sent++
				if err != nil {
					s.failed++
				} else if s == large {
					durations = append(durations, now()-at)
				}
			})
		}
		offer := func(s *source, stream uint64, calm, loaded float64) {
			calls.Go(func() {
				for r := rand.New(rand.NewPCG(seed, stream)); now() < end+tail && begins.Load() != nil; send(s) {
					rate := calm
					if now() >= 0 && now() < end {
						rate = loaded
					}
					time.Sleep(time.Duration(r.ExpFloat64() / rate * float64(time.Second)))
				}
			})
		}
		capacity, quiet := c.store.capacity/c.work.operations, cmp.Or(c.quiet, 0.03)
		offer(large, 1, (min(c.load, 0.5)-0.08)*capacity, (c.load-0.08)*capacity)
		offer(small, 2, quiet*capacity, quiet*capacity)
		offer(other, 3, 0.05*c.store.capacity, 0.05*c.store.capacity)
		for time.Sleep(30 * time.Second); now() < end; time.Sleep(30 * time.Second) {
			for range c.burst {
				send(large)
			}
			for range c.otherBurst {
				send(other)
			}
		}

		calls.Wait()
		begins.Store(nil)
		time.Sleep(5 * time.Second)
	})

	var windows []float64
	for i := range seconds - 4 {
		windows = append(windows, mean(useful[i:i+5]))
	}
	split := min(onset, len(windows)-1)
	res.goodput = mean(useful)
	res.first = slices.Min(windows[:split])
	res.worst = slices.Min(windows[split:])
	res.otherType, res.smallTenant = other.failureRate(), small.failureRate()
	slices.Sort(durations)
	if len(durations) > 0 {
		res.median = durations[len(durations)/2]
	}
	if os.Getenv("TIMELINE") != "" {
		fmt.Printf("goodput in each second: %.0f\n", useful)
	}
	return res
}

func mean(values []float64) (m float64) {
	for _, v := range values {
		m += v / float64(len(values))
	}
	return m
}

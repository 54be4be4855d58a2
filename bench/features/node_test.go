//go:build unix

package features

import (
	"context"
	"database/sql"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

// nodeFeatures are the features of entities and of the cluster.
func nodeFeatures() []feature {
	return []feature{
		{"erase entities", 300, erase},
		{"build a view of events", 2000, buildView},
		{"catch up a reaction with events", 2000, catchUp},
		{"reminders of many entities", 300, func(w *world, n int) { remind(w, n, 1, 1, 1) }},
		{"reminders of one entity, with one event", 1000, func(w *world, n int) { remind(w, 1, n, n, n) }},
		{"reminders of one entity, one at a time", 500, func(w *world, n int) { remind(w, 1, n, n, 1) }},
		{"reminders of one entity, with the next ten pending", 500, func(w *world, n int) { remind(w, 1, n, 10, 1) }},
		{"idle schedules", 5, idleSchedules},
		{"50 transactions of entities", 10, transact},
		{"100 updates of a state with items", 1000, updateState},
		{"100 messages to subscribers on two nodes", 1000, publish},
		{"tells to one mailbox", 2000, tell},
		{"calls on three nodes", 2000, func(w *world, n int) { callRemotely(w, n, false) }},
		{"calls on three nodes, gRPC", 2000, func(w *world, n int) { callRemotely(w, n, true) }},
		{"transfer states to another node", 2000, transfer},
	}
}

func erase(w *world, n int) {
	b := newBank()
	forget := persistence.Erase(b.Type, "erase", func(int, struct{}) ([]int, error) { return []int{0}, nil }, same)
	node := w.host(b)
	b.fill(w, node, n, 5)
	w.measure(func() {
		w.each(n, func(ctx context.Context, id string) error { return errOf(forget.Ask(ctx, node, id, struct{}{})) })
	})
}

// project measures a projection that is added to a store with n events.
func project(w *world, n int, create func(b bank, handled *atomic.Int64) sharding.Entity) {
	b := newBank()
	node := w.host(b)
	b.fill(w, node, n/5, 5)
	w.stopCluster()

	var handled atomic.Int64
	added := create(b, &handled)
	w.measure(func() {
		w.host(b, added)
		w.await(&handled, n)
	})
}

func buildView(w *world, n int) {
	project(w, n, func(b bank, handled *atomic.Int64) sharding.Entity {
		db, err := open.View(w.store)
		w.check(err)
		w.Cleanup(func() { _ = db.Close() })
		return projection.New(projection.Config[int, *sql.Tx]{
			Name: "lines", Source: b.Type, View: projection.PostgreSQL(db), Schema: []string{"CREATE TABLE line (id TEXT, amount INT)"},
			Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[int]) error {
				handled.Add(1)
				return errOf(tx.ExecContext(ctx, "INSERT INTO line VALUES ($1, $2)", e.Entity, e.Event))
			},
		})
	})
}

func catchUp(w *world, n int) {
	project(w, n, func(b bank, handled *atomic.Int64) sharding.Entity {
		since := projection.From(time.Now().Add(-time.Hour))
		return projection.React("count", b.Type, since, func(context.Context, sharding.Router, projection.Envelope[int]) error {
			handled.Add(1)
			return nil
		})
	})
}

// remind releases the seats of some shows, each of which has an overdue reminder for each seat. A show lists at most
// the given number of reminders, and each one releases atOnce seats.
func remind(w *world, shows, seats, listed, atOnce int) {
	var released atomic.Int64
	t := persistence.NewType("show", func(held, change int) int { return held + change })
	t.Shards = 30
	hold := persistence.Handle(t, "hold", func(_, n int) ([]int, error) { return []int{n}, nil }, same)
	persistence.Remind(t, func(held int) []persistence.Reminder {
		all := make([]persistence.Reminder, min(held, listed))
		for i := range all {
			all[i] = persistence.Reminder{Name: "release", Due: time.Unix(int64(seats-held+i+1), 0)}
		}
		return all
	}, func(_ context.Context, r persistence.Result[int], _ persistence.Reminder) ([]int, error) {
		released.Add(int64(min(r.State, atOnce)))
		return []int{-min(r.State, atOnce)}, nil
	})

	node := w.host(t)
	w.measure(func() {
		w.each(shows, func(ctx context.Context, id string) error { return errOf(hold.Ask(ctx, node, id, seats)) })
		w.await(&released, shows*seats)
	})
}

func idleSchedules(w *world, n int) {
	var all []sharding.Entity
	for i := range n {
		all = append(all, schedule.New("job"+strconv.Itoa(i), "@yearly", "UTC", func(context.Context, sharding.Router, time.Time) error {
			return nil
		}))
	}
	w.measure(func() {
		w.host(all...)
		wait.Sleep(w.Context(), time.Second)
	})
}

func transact(w *world, n int) {
	b := newBank()
	node := w.host(b)
	var steps []sharding.Step
	for i := range n {
		steps = append(steps, b.post.On(strconv.Itoa(i), 1, nil))
	}
	b.fill(w, node, n, 1)
	w.measure(func() {
		for range 50 {
			w.check(persistence.Transact(w.Context(), node, steps...))
		}
	})
}

// newSeats returns a state with a map, and a command that adds a number of keys to it.
func newSeats() (*persistence.Type[map[string]bool, map[string]bool], sharding.Method[int, int]) {
	t := persistence.NewState[map[string]bool]("seats")
	t.Shards = 30
	return t, persistence.Update(t, "take", func(seats map[string]bool, n int) (map[string]bool, error) {
		if seats == nil {
			seats = map[string]bool{}
		}
		for range n {
			seats["seat-"+strconv.Itoa(len(seats))] = true
		}
		return seats, nil
	}, func(seats map[string]bool) int { return len(seats) })
}

func updateState(w *world, n int) {
	t, take := newSeats()
	node := w.host(t)
	w.check(errOf(take.Ask(w.Context(), node, "a", n)))
	w.measure(func() {
		for range 100 {
			w.check(errOf(take.Ask(w.Context(), node, "a", 1)))
		}
	})
}

func publish(w *world, n int) {
	const messages = 100
	topic, nodes := pubsub.NewTopic[int]("news"), []*holdfast.Node{w.start(holdfast.Config{}), w.start(holdfast.Config{})}
	var all []*pubsub.Subscription[int]
	for i := range n {
		s, err := topic.Subscribe(nodes[i%2].PubSub(), pubsub.Options{Buffer: 2 * messages})
		w.check(err)
		all = append(all, s)
	}
	for len(all[1].C()) == 0 { // the first node has not learned of the other's subscribers yet
		w.check(topic.Publish(w.Context(), nodes[0].PubSub(), -1))
		wait.Sleep(w.Context(), 100*time.Millisecond)
	}

	w.measure(func() {
		for i := range messages {
			w.check(topic.Publish(w.Context(), nodes[0].PubSub(), i))
		}
		for _, s := range all {
			for last := -1; last != messages-1; {
				last = <-s.C()
			}
		}
	})
}

// newCounters returns an in-memory type, and a command that increments both an entity and total.
func newCounters(total *atomic.Int64) (*sharding.Type[int], sharding.Method[int, int]) {
	t := sharding.NewType[int]("counter")
	t.Shards = 30
	return t, sharding.Handle(t, "add", func(sum *int, n int) (int, error) {
		total.Add(int64(n))
		*sum += n
		return *sum, nil
	})
}

func tell(w *world, n int) {
	var total atomic.Int64
	t, add := newCounters(&total)
	t.Mailbox = n
	node := w.host(t)
	w.measure(func() {
		w.each(n, func(ctx context.Context, _ string) error { return add.Tell(ctx, node, "a", 1) })
		w.await(&total, n)
	})
}

func callRemotely(w *world, n int, grpc bool) {
	t, add := newCounters(new(atomic.Int64))
	t.Role = "host"
	host := holdfast.Config{GRPC: grpc, Entities: []sharding.Entity{t}, Roles: []string{t.Role}}
	w.start(host)
	w.start(host)
	caller := w.start(holdfast.Config{GRPC: grpc, Entities: []sharding.Entity{sharding.Proxy(t)}})
	w.measure(func() {
		w.each(n, func(ctx context.Context, id string) error { return errOf(add.Ask(ctx, caller, id, 1)) })
	})
}

func transfer(w *world, n int) {
	t, add := newCounters(new(atomic.Int64))
	cfg := holdfast.Config{Entities: []sharding.Entity{t}}
	first := w.start(cfg)
	w.each(n, func(ctx context.Context, id string) error { return errOf(add.Ask(ctx, first, id, 1)) })
	w.measure(func() {
		second := w.start(cfg)
		w.check(first.Shutdown(w.Context()))
		if sum, err := add.Ask(w.Context(), second, "0", 1); sum != 2 {
			w.Errorf("got %d, %v, want the transferred state", sum, err)
		}
	})
}

package growth

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const shards = 4

type counters struct {
	*persistence.Type[int, int]
	add sharding.Method[int, int]
}

func newCounters(name string) counters {
	t := persistence.NewType(name, func(sum, n int) int { return sum + n })
	t.Shards = shards
	return counters{t, persistence.Handle(t, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })}
}

// addToEach sends a command to n entities.
func (c counters) addToEach(m *meter, n int) {
	for i := range n {
		_, err := c.add.Ask(m.Context(), m.node, strconv.Itoa(i), 1)
		m.check(err)
	}
}

// receive waits for n values.
func receive[T any](m *meter, c <-chan T, n int) {
	late := time.After(time.Minute)
	for i := range n {
		select {
		case <-c:
		case <-late:
			m.Fatalf("got %d values, want %d", i, n)
		}
	}
}

func entities(m *meter, n int) {
	c := newCounters("counter")
	m.start(c.Type)
	m.reset()
	c.addToEach(m, n)
}

func types(m *meter, n int) {
	all, hosted := make([]counters, n), make([]sharding.Entity, n)
	for i := range all {
		all[i] = newCounters(fmt.Sprint("counter", i))
		all[i].Shards, hosted[i] = 100, all[i].Type
	}
	m.start(hosted...)
	for _, c := range all {
		c.addToEach(m, 10)
	}
}

func reminders(m *meter, n int) {
	c, due, fired := newCounters("counter"), time.Now().Add(20*time.Second), make(chan struct{}, n)
	persistence.Remind(c.Type, func(sum int) []persistence.Reminder {
		return []persistence.Reminder{{Name: "reset", Due: due}}[:sum]
	}, func(context.Context, persistence.Result[int], persistence.Reminder) ([]int, error) {
		fired <- struct{}{}
		return []int{-1}, nil
	})
	m.start(c.Type)
	m.reset()
	c.addToEach(m, n)
	m.sample()
	receive(m, fired, n)
}

func followers(m *meter, n int) {
	c := newCounters("counter")
	m.start(c.Type)
	m.reset()
	var all []*pubsub.Subscription[persistence.Appended]
	for i := range n {
		s, err := m.node.Follow("counter", strconv.Itoa(i%2*i), pubsub.Options{}) // half of them follow one entity
		m.check(err)
		all = append(all, s)
	}
	c.addToEach(m, n)
	m.sample()
	for _, s := range all {
		receive(m, s.C(), 1)
		s.Close()
	}
}

func reactions(m *meter, n int) {
	const events = 50
	c, handled := newCounters("counter"), make(chan struct{}, n*events)
	all := []sharding.Entity{c.Type}
	for i := range n {
		all = append(all, projection.React(fmt.Sprint("reaction", i), c.Type, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[int]) error {
			handled <- struct{}{}
			return nil
		}))
	}
	m.start(all...)
	c.addToEach(m, events)
	receive(m, handled, n*events)
	time.Sleep(5 * time.Second)
}

func newWorkflows(name string, f func(context.Context, *workflow.Run, int) (int, error)) *workflow.Type[int, int] {
	t := workflow.New(name, f)
	t.Shards = shards
	return t
}

// finish starts the workflow with the ID and input n if necessary, and checks that it returns n.
func finish(m *meter, t *workflow.Type[int, int], n int) {
	ctx, cancel := context.WithTimeout(m.Context(), time.Hour)
	defer cancel()
	if got, err := t.Run(ctx, m.node, strconv.Itoa(n), n); got != n || err != nil {
		m.Fatalf("got %d, %v, want %d", got, err, n)
	}
}

// total returns the sum of n calls to f.
func total(n int, f func(i int) (int, error)) (sum int, _ error) {
	for i := range n {
		v, err := f(i)
		if err != nil {
			return 0, err
		}
		sum += v
	}
	return sum, nil
}

func signals(m *meter, n int) {
	bid := workflow.Signal[int]("bid")
	auctions := newWorkflows("auction", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		return total(n, func(int) (int, error) { return bid.Receive(ctx, w, time.Hour) })
	})
	m.start(auctions)
	m.reset()
	m.check(auctions.Start(m.Context(), m.node, strconv.Itoa(n), n))
	for range n {
		time.Sleep(20 * time.Millisecond)
		m.check(bid.Send(m.Context(), m.node, auctions, strconv.Itoa(n), 1))
	}
	finish(m, auctions, n)
}

// newChildren returns workflows that finish one after another, once their parent has left memory.
func newChildren() *workflow.Type[int, int] {
	return newWorkflows("child", func(ctx context.Context, w *workflow.Run, i int) (int, error) {
		return 1, w.Sleep(ctx, 10*time.Second+time.Duration(i)*100*time.Millisecond)
	})
}

func children(m *meter, n int) {
	child := newChildren()
	parents := newWorkflows("parent", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		if _, err := total(n, func(i int) (int, error) { return 0, child.Start(ctx, w, strconv.Itoa(i), i) }); err != nil {
			return 0, err
		}
		return total(n, func(i int) (int, error) { return child.Wait(ctx, w, strconv.Itoa(i)) })
	})
	m.start(parents, child)
	m.reset()
	finish(m, parents, n)
}

func branches(m *meter, n int) {
	child := newChildren()
	parents := newWorkflows("parent", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		all := make([]*workflow.Future[int], n)
		for i := range all {
			all[i] = workflow.Go(ctx, w, "part", func(ctx context.Context, w *workflow.Run) (int, error) { return child.Run(ctx, w, strconv.Itoa(i), i) })
		}
		return total(n, func(i int) (int, error) { return all[i].Get(ctx) })
	})
	m.start(parents, child)
	m.reset()
	finish(m, parents, n)
}

// retries suspends a workflow before each of n attempts.
func retries(m *meter, n int) {
	const delay = 2100 * time.Millisecond
	payments := newWorkflows("payment", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		return workflow.Step(ctx, w, "pay", func(ctx context.Context) (int, error) {
			if workflow.Attempt(ctx) < n {
				return 0, errors.New("the provider is down")
			}
			return n, nil
		}, workflow.FirstDelay(delay))
	})
	payments.Backoff = time.Second
	m.start(payments)
	services.Of(m.node).Gate.Memory().Force(admission.Evicting)
	m.reset()
	m.check(payments.Start(m.Context(), m.node, strconv.Itoa(n), n))
	time.Sleep(time.Duration(n) * delay) // a caller of Wait would keep the history in memory
	finish(m, payments, n)
}

func waiters(m *meter, n int) {
	limit := workflow.NewLimit("slots", func(string) int { return 0 })
	jobs := newWorkflows("job", func(ctx context.Context, w *workflow.Run, i int) (int, error) {
		return workflow.Step(ctx, w, "work", func(context.Context) (int, error) { time.Sleep(50 * time.Millisecond); return i, nil }, limit.For("all"))
	})
	m.start(jobs, limit)
	m.reset()
	for i := range n {
		m.check(jobs.Start(m.Context(), m.node, strconv.Itoa(i), i))
	}
	time.Sleep(time.Second)
	m.sample()
	m.check(limit.SetSize(m.Context(), m.node, "all", 2))
	for i := range n {
		finish(m, jobs, i)
	}
}

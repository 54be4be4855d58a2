package projection_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// list is an entity type that stores the numbers added to it, and rejects negative ones.
type list struct {
	*persistence.Type[int, int]

	add sharding.Method[int, int]
}

func newList(name string) list {
	t := persistence.NewType(name, func(count, _ int) int { return count + 1 })
	return list{t, persistence.Handle(t, "add", func(_, n int) ([]int, error) {
		if n < 0 {
			return nil, sharding.Reject("negative")
		}
		return []int{n}, nil
	}, func(count int) int { return count })}
}

func (l list) items(c *holdfasttest.Cluster, id string) (all []int) {
	for e, err := range l.History(c.Context(), c.Journal(), id, 0) {
		if err != nil {
			c.Fatal(err)
		}
		all = append(all, e.Event)
	}
	return all
}

func (l list) mustAdd(c *holdfasttest.Cluster, id string, n int) {
	if _, err := l.add.Ask(c.Context(), c, id, n); err != nil {
		c.Fatal(err)
	}
}

// eventually waits for up to five minutes of virtual time.
func eventually(c *holdfasttest.Cluster, what string, done func() bool) {
	for deadline := time.Now().Add(5 * time.Minute); !done(); pass(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.Fatalf("timed out waiting for %s", what)
		}
	}
}

// Commands, transactions and workflows take effect once, although nodes fail and the function ignores errors.
func TestReactionUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	from, to := newList("from"), newList("to")
	copier := workflow.New("copy", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		return to.add.Ask(ctx, w, "workflow", n)
	})
	var failed sync.Map
	reaction := projection.React("copying", from.Type, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
		_ = to.add.Tell(ctx, r, e.Entity, e.Event)
		_ = persistence.Transact(ctx, r, to.add.On(e.Entity+"/a", e.Event, nil), to.add.On(e.Entity+"/b", e.Event, nil))
		_ = copier.Start(ctx, r, sharding.Key(ctx), e.Event)
		if e.Seq == 2 {
			if _, again := failed.LoadOrStore(e.Entity, nil); !again {
				return errors.New("failed after the commands")
			}
		}
		return to.add.Tell(ctx, r, e.Entity, -1)
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 2), Entities: []sharding.Entity{from.Type, to.Type, copier, reaction}}, func(c *holdfasttest.Cluster) {
		failed.Clear()
		ids := []string{"0", "1", "2"}
		var callers sync.WaitGroup
		for _, id := range ids {
			callers.Add(1)
			c.Go(func(ctx context.Context) {
				defer callers.Done()
				for n := range 30 {
					_, _ = from.add.Ask(ctx, c, id, n) // the journal shows whether it has run
					pass(400 * time.Millisecond)
				}
			})
		}

		c.Hurt(12 * time.Second)
		c.Heal()
		callers.Wait()
		total := 0
		for _, id := range ids {
			from.mustAdd(c, id, 100)
			total += len(from.items(c, id))
		}

		eventually(c, "the workflows", func() bool { return len(to.items(c, "workflow")) >= total })
		pass(5 * time.Second)
		if got := len(to.items(c, "workflow")); got != total {
			c.Errorf("got %d workflows, want %d", got, total)
		}

		for _, id := range ids {
			for _, receiver := range []string{id, id + "/a", id + "/b"} {
				if got, want := to.items(c, receiver), from.items(c, id); !slices.Equal(got, want) {
					c.Errorf("%s: got %v, want %v", receiver, got, want)
				}
			}
		}
	})
}

// A function that changes its commands is reported, and one that calls the node instead of its router is
// protected too. No admin operation repeats an event.
func TestReactionAdminOperations(t *testing.T) {
	from, to := newList("from"), newList("to")
	var good, attempts atomic.Int64
	var node atomic.Pointer[holdfast.Node]
	reaction := projection.React("copying", from.Type, projection.From(time.Time{}), func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
		switch e.Event {
		case 1:
			return errors.Join(to.add.Tell(ctx, node.Load(), "bypassed", 1), errors.New("not yet"))
		case 2:
			_ = to.add.Tell(ctx, r, "changed", int(attempts.Add(1)))
			return errors.New("try again")
		}
		good.Add(1)
		return nil
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{from.Type, to.Type, reaction}}, func(c *holdfasttest.Cluster) {
		good.Store(0)
		node.Store(c.Node(0))
		m, _ := c.Node(0).Projections()[0].(projection.Managed)
		for n := range 4 {
			from.mustAdd(c, "anna", n)
		}

		for _, cause := range []string{"not yet", "must send the same commands"} {
			eventually(c, cause, func() bool {
				s, err := m.Status(c.Context())
				stuck := s.Stuck()
				return err == nil && len(stuck) == 1 && strings.Contains(stuck[0].Error(), cause) && m.Skip(c.Context(), stuck[0].Key.Slice, stuck[0].Stuck.ID()) == nil
			})
		}

		eventually(c, "the last event", func() bool { return good.Load() == 2 })
		pass(time.Second)
		if err := m.Rebuild(c.Context(), projection.AdminOptions{Router: c}); !errors.Is(err, projection.ErrRejected) {
			c.Errorf("Rebuild: got %v, want ErrRejected", err)
		}
		if err := m.Activate(c.Context(), projection.AdminOptions{Router: c}); err != nil {
			c.Error(err)
		}

		pass(5 * time.Second)
		if good.Load() != 2 || len(to.items(c, "bypassed")) != 1 || len(to.items(c, "changed")) != 1 {
			c.Errorf("got %d calls and commands %v, %v, want 2 calls and one command each", good.Load(), to.items(c, "bypassed"), to.items(c, "changed"))
		}
	})
}

// The projection would poll only after an hour. Notifications are merged under load, and stop when the cluster is idle.
func TestAppendWakesOtherNodes(t *testing.T) {
	slowtest.Skip(t)
	from := newList("from")
	var handled atomic.Int64
	view := projection.New(projection.Config[int, projection.NoTx]{
		Name: "count", Source: from.Type, View: projection.Idempotent(nil), PollFrom: time.Hour, PollTo: time.Hour,
		Handle: func(context.Context, projection.NoTx, projection.Envelope[int]) error { handled.Add(1); return nil },
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{from.Type, view}}, func(c *holdfasttest.Cluster) {
		handled.Store(0)
		published := func() (n uint64) {
			for i := range 3 {
				n += c.Node(i).PubSub().Stats().Published
			}
			return n
		}
		pass(20 * time.Second) // until the shards have stopped moving
		for n := range 20 {
			from.mustAdd(c, fmt.Sprint(n), n)
			pass(100 * time.Millisecond)
			if handled.Load() != int64(n+1) {
				c.Fatalf("event %d was not handled within 100ms", n)
			}
		}

		before, began := published(), time.Now()
		var callers sync.WaitGroup
		for caller := range 50 {
			callers.Go(func() {
				for n := range 20 {
					_, _ = from.add.Ask(c.Context(), c, fmt.Sprint(caller), n)
				}
			})
		}

		callers.Wait()
		limit := 3 * uint64(time.Since(began)/(10*time.Millisecond)+2)
		pass(time.Second)
		after := published()
		if handled.Load() != 1020 || after-before > limit {
			c.Errorf("got %d events and %d notifications, want 1020 and at most %d", handled.Load(), after-before, limit)
		}

		pass(10 * time.Second)
		if published() != after {
			c.Errorf("got %d notifications in an idle cluster, want none", published()-after)
		}
	})
}

package compat

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// These tests update a team's program on three nodes, one by one, as it changes from
// release to release.

type (
	purse struct{ Total int }
	paid  struct{ Amount int }
	back  struct{ Amount int } // an event that came later
)

// purses is an entity type as one release has it.
type purses struct {
	*persistence.Type[purse, any]
	pay, refund sharding.Method[int, int]
}

func newPurses(name string) purses {
	t := persistence.NewType(name, func(p purse, e any) purse {
		switch e := e.(type) {
		case paid:
			p.Total += e.Amount
		case back:
			p.Total -= e.Amount
		}
		return p
	})
	persistence.Event[paid](t, "paid")
	return purses{Type: t, pay: persistence.Handle(t, "pay", func(_ purse, n int) ([]any, error) { return []any{paid{n}}, nil }, purse.total)}
}

func (p purse) total() int { return p.Total }

// withRefunds is the next release, with a command and an event more.
func (p purses) withRefunds() purses {
	persistence.Event[back](p.Type, "back")
	p.refund = persistence.Handle(p.Type, "refund", func(_ purse, n int) ([]any, error) { return []any{back{n}}, nil }, purse.total)
	return p
}

// changing is a cluster whose program changes.
type changing struct{ *holdfasttest.Cluster }

func change(t *testing.T, release []sharding.Entity, f func(c changing)) {
	t.Helper()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: release}, func(c *holdfasttest.Cluster) { f(changing{c}) })
}

// update rolls a release out.
func (c changing) update(release ...sharding.Entity) {
	c.Helper()
	for i := range 3 {
		c.Replace(i, release...)
	}
}

// want calls a method through a node.
func (c changing) want(node int, m sharding.Method[int, int], id string, n, want int) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	if got, err := m.Ask(ctx, c.Node(node), id, n); err != nil || got != want {
		c.Errorf("%s: got %d, %v, want %d", id, got, err, want)
	}
}

// refuses wants an error that says that nothing was done, and why.
func (c changing) refuses(node int, m sharding.Method[int, int], id, why string) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
	defer cancel()
	if got, err := m.Ask(ctx, c.Node(node), id, 1); err == nil || sharding.MayHaveRun(err) || !strings.Contains(err.Error(), why) {
		c.Errorf("%s: got %d, %v, want an error with %q", id, got, err, why)
	}
}

func TestRemoveAndRestoreType(t *testing.T) {
	slowtest.Skip(t)
	kept, gone := newPurses("kept"), newPurses("gone")
	change(t, []sharding.Entity{kept, gone}, func(c changing) {
		c.want(0, gone.pay, "a", 1, 1)
		c.Replace(0, kept)
		c.want(1, gone.pay, "a", 1, 2)
		c.Replace(1, kept)
		c.Replace(2, kept)
		c.want(0, kept.pay, "a", 1, 1)
		c.Replace(1, kept, gone)
		c.want(1, gone.pay, "a", 1, 3)
		c.update(kept, gone)
		c.want(2, gone.pay, "a", 1, 4)
	})
}

func TestRollbackAfterNewEvents(t *testing.T) {
	slowtest.Skip(t)
	first, second := newPurses("purse"), newPurses("purse").withRefunds()
	change(t, []sharding.Entity{first}, func(c changing) {
		c.want(0, first.pay, "a", 5, 5)
		c.want(0, first.pay, "b", 5, 5)
		c.update(second)
		c.want(0, second.refund, "a", 1, 4)
		c.update(first)
		c.refuses(0, first.pay, "a", `"back", which this program does not know`)
		c.want(0, first.pay, "b", 1, 6)
		c.update(second)
		c.want(0, second.pay, "a", 1, 5)
	})
}

func TestThreeReleasesRunSideBySide(t *testing.T) {
	slowtest.Skip(t)
	first, second, third := newPurses("purse"), newPurses("purse").withRefunds(), newPurses("purse").withRefunds()
	orders := newPurses("order")
	change(t, []sharding.Entity{first}, func(c changing) {
		c.Replace(1, second)
		c.Replace(2, third, orders)
		for i := range 20 {
			id := fmt.Sprint(i)
			c.want(0, first.pay, id, 5, 5)
			c.want(2, orders.pay, id, 1, 1)
		}
		c.update(third, orders)
		for i := range 20 {
			c.want(1, third.refund, fmt.Sprint(i), 1, 4)
		}
	})
}

func TestIncompatibleEventChangeIsReported(t *testing.T) {
	slowtest.Skip(t)
	type paid struct{ Amount string }
	first := newPurses("purse")
	renamed := persistence.NewType("purse", func(p purse, _ paid) purse { return p })
	persistence.Event[paid](renamed, "payment")
	other := persistence.NewType("purse", func(p purse, _ paid) purse { return p })
	persistence.Event[paid](other, "paid")
	pay := func(t *persistence.Type[purse, paid]) sharding.Method[int, int] {
		return persistence.Handle(t, "pay", func(purse, int) ([]paid, error) { return []paid{{"1"}}, nil }, purse.total)
	}
	payRenamed, payOther := pay(renamed), pay(other)
	change(t, []sharding.Entity{first}, func(c changing) {
		c.want(0, first.pay, "a", 5, 5)
		c.update(renamed)
		c.refuses(0, payRenamed, "a", `event 1 is a "paid", which this program does not know`)
		c.update(other)
		c.refuses(0, payOther, "a", "Amount")
		c.update(first)
		c.want(0, first.pay, "a", 1, 6)
	})
}

// seen is what a view has, with the events that came twice or out of order.
type seen struct {
	sync.Mutex
	last  map[string]uint64
	wrong int
}

func (s *seen) view(of purses, processes int) sharding.Entity {
	return projection.New(projection.Config[any, projection.NoTx]{
		Name: "seen", Processes: processes, Source: of, View: projection.Idempotent(nil),
		Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[any]) error {
			s.Lock()
			defer s.Unlock()
			if e.Seq > s.last[e.Entity]+1 {
				s.wrong++
			}
			s.last[e.Entity] = max(s.last[e.Entity], e.Seq)
			return nil
		},
	})
}

func TestDropRestoreAndResliceView(t *testing.T) {
	slowtest.Long(t)
	t.Parallel()
	p, s := newPurses("purse"), &seen{last: map[string]uint64{}}
	change(t, []sharding.Entity{p, s.view(p, 4)}, func(c changing) {
		events := uint64(0)
		pay := func() {
			events++
			for i := range 20 {
				c.want(0, p.pay, fmt.Sprint(i), 1, int(events))
			}
		}
		pay()
		c.update(p)
		pay()
		for _, processes := range []int{2, 8, 1} {
			c.Replace(0, p, s.view(p, processes))
			pay()
			c.Replace(1, p, s.view(p, processes))
			c.Replace(2, p, s.view(p, processes))
			pay()
			time.Sleep(time.Minute) // virtual time
			s.Lock()
			for i := range 20 {
				if got := s.last[fmt.Sprint(i)]; got != events || s.wrong > 0 {
					c.Errorf("%d processes: the view is at event %d of %d, and missed some %d times", processes, got, events, s.wrong)
				}
			}
			s.Unlock()
		}
	})
}

func TestRenameSingleton(t *testing.T) {
	slowtest.Skip(t)
	var mu sync.Mutex
	running, most := map[string]int{}, 0
	clock := func(name string) sharding.Entity {
		return daemon.Singleton(daemon.Config{Name: name, Run: func(ctx context.Context, _ daemon.Process) error {
			add := func(n int) {
				mu.Lock()
				defer mu.Unlock()
				running[name] += n
				most = max(most, running[name])
			}
			add(1)
			defer add(-1)
			<-ctx.Done()
			return nil
		}})
	}
	change(t, []sharding.Entity{clock("clock")}, func(c changing) {
		time.Sleep(10 * time.Second) // virtual time
		c.update(clock("watch"))
		time.Sleep(10 * time.Second) // virtual time
		mu.Lock()
		defer mu.Unlock()
		if running["clock"] != 0 || running["watch"] != 1 || most != 1 {
			c.Errorf("got %v running, at most %d at once, want one watch", running, most)
		}
	})
}

func TestLimitsOfATypeChange(t *testing.T) {
	slowtest.Skip(t)
	first, second := newPurses("purse"), newPurses("purse")
	second.PassivateAfter, second.StopTimeout, second.Mailbox, second.SnapshotEvery = time.Second, 3*time.Second, 7, 2
	second.StuckAfter, second.AppendTimeout, second.Remember = time.Minute, time.Second, true
	change(t, []sharding.Entity{first}, func(c changing) {
		for i, p := range []purses{second, first, second} {
			c.Replace(0, p)
			c.want(0, p.pay, "a", 1, 2*i+1)
			c.Replace(1, p)
			c.Replace(2, p)
			c.want(1, p.pay, "a", 1, 2*i+2)
		}
	})
}

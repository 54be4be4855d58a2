package projection_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/logtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/encoding/shape"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

func addRenew(typ *persistence.Type[int, int]) sharding.Method[struct{}, int] {
	return persistence.Renew(typ, "renew", func(int, struct{}) ([]int, error) { return []int{-1}, nil }, func(n int) int { return n })
}

// Renew succeeds alongside a healthy reaction, even if that calls the entity or sends the Renew itself. No event is lost.
func TestReactionWithRenew(t *testing.T) {
	slowtest.Skip(t)
	for name, test := range map[string]struct {
		// each is how long the reaction needs for an event.
		each time.Duration
		// renewAt is the sequence number of the event for which the reaction sends the Renew, or 0 if a client sends it.
		renewAt              uint64
		callsBack, overtaken bool
	}{
		"healthy":          {each: 20 * time.Millisecond},
		"slow":             {each: 1500 * time.Millisecond},
		"calls the entity": {each: 20 * time.Millisecond, callsBack: true},
		"sent by reaction": {each: time.Second, renewAt: 3},
		"overtaken":        {each: time.Second, renewAt: 2, overtaken: true},
	} {
		t.Run(name, func(t *testing.T) {
			from := newList("from")
			renew := addRenew(from.Type)
			touch := persistence.Handle(from.Type, "touch", func(int, struct{}) ([]int, error) { return nil, nil }, func(n int) int { return n })

			var handled sync.Map
			reaction := projection.React("outbox", from.Type, projection.FromNow(), func(
				ctx context.Context, r sharding.Router, e projection.Envelope[int],
			) error {
				pass(test.each)
				handled.Store(e.Seq, true)
				switch {
				case e.Seq == test.renewAt:
					return renew.Tell(ctx, r, e.Entity, struct{}{})
				case test.callsBack:
					return touch.Tell(ctx, r, e.Entity, struct{}{})
				}
				return nil
			})

			cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{from.Type, reaction}}
			holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
				handled.Clear()
				pass(5 * time.Second)
				for n := range 3 {
					from.mustAdd(c, "till", n)
				}
				if test.renewAt == 0 {
					if _, err := renew.Ask(c.Context(), c, "till", struct{}{}); err != nil {
						c.Fatal(err)
					}
				}

				pass(2 * time.Minute)
				for seq := range uint64(4) { // the fourth event starts the new history
					if _, got := handled.Load(seq + 1); got != (seq < 3 || !test.overtaken) {
						c.Errorf("event %d: got handled = %t", seq+1, got)
					}
				}
				if open := c.Node(0).Problems(c.Context()).Problems; len(open) > 0 {
					c.Errorf("got problems %+v, want none", open)
				}
			})
		})
	}
}

// Renew fails while a view is stuck, except for the retry of a command that has already run.
func TestRenewWithStuckView(t *testing.T) {
	slowtest.Skip(t)
	t.Run("on the entity's node", func(t *testing.T) { renewWithStuckView(t, 1) })
	t.Run("on another node", func(t *testing.T) { renewWithStuckView(t, 2) })
}

// A deletion waits for a stopped view that has run on a node without its type, until that view has caught up or its removal
// is confirmed. The type's hosts remove their own view without a confirmation.
func TestRenewWithStoppedView(t *testing.T) {
	t.Run("proxy", func(t *testing.T) { renewWithStoppedView(t, false) })
	t.Run("role", func(t *testing.T) { renewWithStoppedView(t, true) })
}

func renewWithStoppedView(t *testing.T, withRole bool) {
	from := newList("from")
	renew := addRenew(from.Type)
	var handled atomic.Int64
	newView := func(name string, count *atomic.Int64) sharding.Entity {
		return projection.New(projection.Config[int, projection.NoTx]{
			Name: name, Source: from.Type, View: projection.Idempotent(nil),
			Handle: func(context.Context, projection.NoTx, projection.Envelope[int]) error {
				count.Add(1)
				return nil
			},
		})
	}
	caller, sales := sharding.Proxy(from.Type), newView("sales", &handled)
	if withRole {
		from.Role, caller = "core", from.Type
	}

	cfg := holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{from.Type}}
	cfg.Configure = func(node int, c *holdfast.Config) {
		if node == 0 {
			c.Roles = []string{"core"}
		}
	}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		send := func() error {
			pass(time.Minute)
			ctx, cancel := context.WithTimeout(c.Context(), 20*time.Second)
			defer cancel()
			_, err := renew.Ask(ctx, c, "till", struct{}{})
			return err
		}
		const confirmation = "from/outside-reader:sales=-"
		expectWait := func() {
			if err := send(); sharding.CodeOf(err) != sharding.Unavailable || !strings.Contains(err.Error(), confirmation) {
				c.Fatalf("got %v, want the code unavailable and %s", err, confirmation)
			}
		}
		confirm := func() {
			changes, err := shape.ParseChanges(confirmation)
			if err == nil {
				err = shapes.Update(c.Context(), c.Journal(), "from", func(r *shapes.Record) bool { return r.Confirm("from", changes) })
			}
			if err != nil {
				c.Fatal(err)
			}
		}
		handled.Store(0)

		c.Replace(1, caller)
		c.Replace(0, from.Type, newView("own", new(atomic.Int64)))
		c.Replace(0, from.Type)
		from.mustAdd(c, "till", 1)
		if err := send(); err != nil {
			c.Fatalf("after the removal of the host's own view: %v", err)
		}

		c.Replace(1, caller, sales)
		pass(time.Minute)
		confirm() // too early, because the view is still running
		pass(time.Minute)
		c.Replace(1, caller)
		before := handled.Load()
		from.mustAdd(c, "till", 2)
		expectWait()

		c.Replace(1, caller, sales)
		if err := send(); err != nil {
			c.Fatalf("after the view has returned: %v", err)
		}
		pass(time.Minute)
		if got := handled.Load() - before; got != 2 {
			c.Errorf("got %d further events in the view, want 2", got)
		}

		c.Replace(1, caller)
		expectWait()
		confirm()
		if err := send(); err != nil {
			c.Errorf("after the confirmation: %v", err)
		}
	})
}

// KeepEvents deletes nothing that a stopped view needs, and warns once a minute with the command that confirms its removal.
func TestKeepEventsWithStoppedView(t *testing.T) {
	from := newList("from")
	from.KeepEvents, from.SnapshotEvery = time.Second, 2
	var handled sync.Map
	caller := sharding.Proxy(from.Type)
	sales := projection.New(projection.Config[int, projection.NoTx]{
		Name: "sales", Source: from.Type, View: projection.Idempotent(nil),
		Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[int]) error {
			handled.Store(e.Seq, true)
			return nil
		},
	})

	var log logtest.Buffer
	cfg := holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{from.Type}, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		const events = 18
		addEvents := func() (warnings int) { // takes 90 s
			start := len(log.String())
			for range events {
				from.mustAdd(c, "till", 1)
				pass(5 * time.Second)
			}
			return strings.Count(log.String()[start:], "from/outside-reader:sales=-")
		}
		handled.Clear()

		c.Replace(1, caller, sales)
		if warnings := addEvents(); warnings != 0 {
			c.Errorf("got %d warnings while the view is running, want none", warnings)
		}

		c.Replace(1, caller)
		if warnings := addEvents(); warnings != 2 {
			c.Errorf("got %d warnings while the view is stopped, want 2", warnings)
		}

		c.Replace(1, caller, sales)
		pass(time.Minute)
		for seq := range uint64(2 * events) {
			if _, ok := handled.Load(seq + 1); !ok {
				c.Errorf("the view lacks event %d", seq+1)
			}
		}
	})
}

// renewWithStuckView runs the entity on the first node, and the view on the last.
func renewWithStuckView(t *testing.T, nodes int) {
	from := newList("from")
	renew := addRenew(from.Type)
	var stuck atomic.Bool
	var handled atomic.Int64
	view := projection.New(projection.Config[int, projection.NoTx]{
		Name: "sales", Source: from.Type, View: projection.Idempotent(nil),
		Handle: func(context.Context, projection.NoTx, projection.Envelope[int]) error {
			if stuck.Load() {
				return errors.New("the table is locked")
			}
			handled.Add(1)
			return nil
		},
	})

	cfg := holdfasttest.Config{Runs: 1, Nodes: nodes, Entities: []sharding.Entity{from.Type, view}}
	cfg.Configure = func(node int, c *holdfast.Config) {
		switch {
		case node > 0:
			c.Entities = []sharding.Entity{sharding.Proxy(from.Type), view}
		case nodes > 1:
			c.Entities = []sharding.Entity{from.Type}
		}
	}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		send := func(id string) error {
			ctx, cancel := context.WithTimeout(c.Context(), 20*time.Second)
			defer cancel()
			_, err := renew.Ask(sharding.CommandID(ctx, id), c, "till", struct{}{})
			return err
		}
		handled.Store(0)
		from.mustAdd(c, "till", 1)
		pass(10 * time.Second)

		stuck.Store(true)
		for range 2 {
			if err := send("first"); err != nil {
				c.Fatal(err)
			}
		}
		if err := send("second"); sharding.CodeOf(err) != sharding.Unavailable {
			c.Errorf("got %v, want the code unavailable", err)
		}

		stuck.Store(false)
		pass(2 * time.Minute)
		if err := send("second"); err != nil {
			c.Fatal(err)
		}
		pass(10 * time.Second)
		if got := handled.Load(); got != 3 {
			c.Errorf("got %d events in the view, want 3", got)
		}
	})
}

// An import stores one entity after another, so an unhandled event can be much older than its predecessor.
func TestKeepEventsAfterImport(t *testing.T) {
	slowtest.Skip(t)
	const entities, events = 150, 3
	from := newList("from")
	from.KeepEvents, from.SnapshotEvery = 90*24*time.Hour, 2

	var down atomic.Bool
	var handled sync.Map
	archive := projection.React("archive", from.Type, projection.From(time.Unix(1, 0)), func(
		_ context.Context, _ sharding.Router, e projection.Envelope[int],
	) error {
		if down.Load() {
			return errors.New("the archive is unavailable")
		}
		handled.Store(fmt.Sprint(e.Entity, "/", e.Seq), true)
		return nil
	})
	history := func(yield func(persistence.Imported[int], error) bool) {
		for i := range entities * events {
			age := []time.Duration{time.Hour, 365 * 24 * time.Hour}[i/events%2]
			record := persistence.Imported[int]{ID: fmt.Sprint(i / events), Seq: uint64(i%events + 1), Time: time.Now().Add(-age), Events: []int{1}}
			if !yield(record, nil) {
				return
			}
		}
	}

	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{from.Type, archive}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		handled.Clear()
		pass(30 * time.Second)
		down.Store(true)
		if _, err := persistence.Import(c.Context(), c.Node(0), from.Type, history); err != nil {
			c.Fatal(err)
		}
		for range 4 {
			for i := range entities {
				from.mustAdd(c, fmt.Sprint(i), 1)
			}
			pass(10 * time.Second)
		}

		down.Store(false)
		pass(5 * time.Minute)
		for i := range entities * events {
			if _, ok := handled.Load(fmt.Sprint(i/events, "/", i%events+1)); !ok {
				c.Fatalf("event %d of entity %d was deleted before the reaction had handled it", i%events+1, i/events)
			}
		}
	})
}

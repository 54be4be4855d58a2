package changes_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// ledgers is a type that keeps its events for a second.
type ledgers struct {
	cfg holdfast.Config
	add sharding.Method[int64, int64]
}

func newLedgers[S amount[S]](snapshotVersion int) ledgers {
	t := persistence.NewType("ledger", func(s S, n int64) S { return s.with(s.value() + n) })
	t.Shards = 4
	t.SnapshotEvery = 1
	t.SnapshotVersion = snapshotVersion
	t.KeepEvents = time.Second
	return ledgers{release(t), persistence.Handle(t, "add", func(_ S, n int64) ([]int64, error) { return []int64{n}, nil }, S.value)}
}

// expire returns a function that lets events of an entity expire, and checks whether they are deleted.
func (l ledgers) expire(w *world, id string, deleted bool) func(context.Context, *holdfast.Node) {
	return func(ctx context.Context, n *holdfast.Node) {
		w.Helper()
		must(l.add.Ask(ctx, n, id, 1))
		time.Sleep(2 * time.Second)
		must(l.add.Ask(ctx, n, id, 1))

		if page := must(w.store.Read(ctx, record.ForReading("ledger", id), 0, 1)); (page.Forgotten > 0) != deleted {
			w.Errorf("%s: got %d deleted events, want a deletion: %t", id, page.Forgotten, deleted)
		}
	}
}

func TestSnapshotVersionAfterDeletion(t *testing.T) {
	old, next := newLedgers[money](0), newLedgers[money](1)
	inWorld(t, func(w *world) {
		w.deploy(old.cfg, old.expire(w, "a", true))
		if keys, out := w.failures(w.Context(), next.cfg, holdfast.CheckOptions{}); !strings.Contains(keys, "ledger/startup/SnapshotVersion") {
			w.Errorf("got the output %q, want it to predict the rejection", out)
		}

		const confirmation = "ledger/SnapshotVersion:0=1"
		for range 2 {
			if err := w.try(next.cfg, nil); holdfast.ExitCode(err) != 13 || confirmationIn(err) != confirmation {
				w.Fatalf("got %v, want a rejection with %s", err, confirmation)
			}
		}
		w.deploy(old.cfg, old.expire(w, "a", true))

		w.deploy(confirmed(next.cfg, confirmation), nil)
		w.deploy(next.cfg, next.expire(w, "b", true))
		w.deploy(old.cfg, old.expire(w, "a", true))
	})
}

// The version can rise before the first deletion. A later rollback starts, and leaves all entities readable for the
// release that has deleted events.
func TestSnapshotVersionBeforeDeletion(t *testing.T) {
	old, next := newLedgers[money](0), newLedgers[money](1)
	inWorld(t, func(w *world) {
		w.deploy(old.cfg, func(ctx context.Context, n *holdfast.Node) {
			for range 2 {
				must(old.add.Ask(ctx, n, "a", 1))
			}
		})
		w.deploy(next.cfg, next.expire(w, "a", true))

		w.deploy(old.cfg, old.expire(w, "b", false))
		w.wantLog("expired events are kept")
		w.deploy(next.cfg, next.expire(w, "b", true))
	})
}

// During an update, an old node must not start to delete events, or the new nodes could not load their entities.
func TestFirstDeletionDuringUpdate(t *testing.T) {
	old, next := newLedgers[money](0), newLedgers[money](1)
	inWorld(t, func(w *world) {
		first := must(w.startMember(0, old.cfg))
		second := must(w.startMember(1, next.cfg))
		defer func() { check(second.Shutdown(w.Context())) }()

		addToAll := func() {
			for id := range 10 {
				must(next.add.Ask(w.Context(), second, fmt.Sprint(id), 1))
			}
		}
		addToAll()
		time.Sleep(2 * time.Second)
		addToAll()

		check(first.Shutdown(w.Context()))
		addToAll()
	})
}

func TestFirstDeletionAfterCanary(t *testing.T) {
	old := newLedgers[money](0)
	inWorld(t, func(w *world) {
		n := must(w.startMember(0, old.cfg))
		defer func() { check(n.Shutdown(w.Context())) }()

		must(w.join(1, newLedgers[money](1).cfg))()
		time.Sleep(10 * time.Second)
		old.expire(w, "a", true)(w.Context(), n)
	})
}

// A release that renames a field of the state keeps all events, so that its rollback can load every entity.
func TestStateFieldsAfterDeletion(t *testing.T) {
	old, renaming, adding := newLedgers[money](0), newLedgers[renamed](0), newLedgers[withChannel](0)
	inWorld(t, func(w *world) {
		w.deploy(old.cfg, old.expire(w, "a", true))
		w.deploy(renaming.cfg, renaming.expire(w, "b", false))
		w.wantLog("ledger/snapshot:amount=sum")

		w.deploy(old.cfg, old.expire(w, "b", true))
		w.deploy(adding.cfg, adding.expire(w, "c", true))
	})
}

func TestDeletionWaitsForRecord(t *testing.T) {
	l := newLedgers[money](0)
	inWorld(t, func(w *world) {
		store := &failingRecords{Journal: w.store}
		w.store = store
		w.deploy(l.cfg, func(ctx context.Context, n *holdfast.Node) {
			for _, down := range []bool{true, false} {
				store.down.Store(down)
				l.expire(w, "a", !down)(ctx, n)
			}
		})
	})
}

// A version that has run before starts again, although a lower one has deleted events since. It deletes none itself.
func TestRollbackToHigherSnapshotVersion(t *testing.T) {
	old, next := newLedgers[money](1), newLedgers[money](0)
	inWorld(t, func(w *world) {
		w.deploy(old.cfg, nil)
		w.deploy(next.cfg, next.expire(w, "a", true))

		w.deploy(old.cfg, old.expire(w, "b", false))
		w.wantLog("ledger/SnapshotVersion:0=1")
		w.deploy(next.cfg, next.expire(w, "b", true))
	})
}

// A node of the new release can restart after an old node has joined during the update and deleted events.
func TestRestartDuringSnapshotVersionUpdate(t *testing.T) {
	old, next := newLedgers[money](0), newLedgers[money](1)
	inWorld(t, func(w *world) {
		n := must(w.startMember(0, old.cfg))
		defer func() { check(n.Shutdown(w.Context())) }()
		stop := must(w.join(1, next.cfg))
		defer must(w.join(2, old.cfg))()

		stop()
		old.expire(w, "a", true)(w.Context(), n)

		stop, err := w.join(1, next.cfg)
		if err != nil {
			w.Fatalf("the restart has failed: %v", err)
		}
		stop()
	})
}

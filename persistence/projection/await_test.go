package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// listing is a node that lists projections without running them.
type listing []projection.Hosted

func (l listing) Projections() []projection.Hosted { return l }

func listingOf(p persistence.Bindable, store journal.Journal) listing {
	hosted, _ := p.BindStore(store, persistence.BindOptions{}).(projection.Hosted)
	return listing{hosted}
}

func TestAwaitOnSQLite(t *testing.T) {
	l, db := newLedger(t, openJournal(t, filepath.Join(t.TempDir(), "journal"))), openSQLite(t)
	execute(t, db, total)
	cfg := fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db)})
	defer start(t, bind(t, cfg, l.store, persistence.BindOptions{}), process(0, 1, 1)).end(t)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()

	p := projection.New(cfg)
	for i := range 6 {
		l.deposit(account(i%3), 1, 2)
		if err := p.Await(ctx, listingOf(p, l.store), account(i%3)); err != nil {
			t.Fatal(err)
		}
		l.wantTotals(db)
	}

	if err := p.Await(ctx, listing{}, "a"); err == nil {
		t.Error("got no error from a node without the projection")
	}
}

// Await does not wait for later events, and reports the event that blocks the view.
func TestAwaitBusyAndStuckView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, memory.New())
		var handled atomic.Uint64
		cfg := projection.Config[Deposited, projection.NoTx]{
			Name: "slow", Source: l.typ, View: projection.Idempotent(nil), Batch: 1,
			Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[Deposited]) error {
				if e.Event.Amount < 0 {
					return errors.New("negative")
				}
				time.Sleep(time.Second)
				if e.Seq < 20 {
					l.deposit("busy", 1) //nolint:contextcheck // it has the test's context
				}
				handled.Store(e.Seq)
				return nil
			},
		}
		l.deposit("busy", 1, 1, 1)
		l.deposit("stuck", -1)
		defer start(t, bind(t, cfg, l.store, persistence.BindOptions{}), process(0, 1, 1)).end(t)

		p := projection.New(cfg)
		n := listingOf(p, l.store)
		if err := errors.Join(p.Await(t.Context(), n, "unknown"), p.Await(t.Context(), n, "busy")); err != nil || handled.Load() != 3 {
			t.Errorf("got %v after event %d, want success after event 3", err, handled.Load())
		}

		err := p.Await(t.Context(), n, "stuck")
		if _, stuck := errors.AsType[*projection.StuckError](err); !stuck || sharding.CodeOf(err) != sharding.Timeout {
			t.Errorf("got %v, want a timeout with the stuck event", err)
		}
	})
}

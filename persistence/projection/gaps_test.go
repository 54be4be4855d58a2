package projection_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// expire deletes the events of an entity up to seq, as KeepEvents does.
func (l *ledger) expire(id string, seq uint64) {
	l.t.Helper()
	r := l.store.Append(l.t.Context(), []journal.Append{{
		Stream: journal.Stream{Shard: oneShard, ID: id}, Token: l.token, Expected: l.seqs[id],
		Forget: true, ForgetTo: seq, Snapshot: &journal.Snapshot{Seq: l.seqs[id], Payload: []byte{1}},
	}})
	if r[0].Err != nil {
		l.t.Fatal(r[0].Err)
	}
}

func ignoreEvent(context.Context, *sql.Tx, projection.Envelope[Deposited]) error { return nil }

// The gap is found whether KeepEvents is still set or was set only in an earlier release.
func TestVersionWithGapsIsNotActivated(t *testing.T) {
	slowtest.Skip(t)
	for _, c := range []struct {
		keep   time.Duration
		allow  bool
		defect projection.Defect
		active int
	}{{time.Hour, false, projection.Gaps, 1}, {0, false, projection.Gaps, 1}, {time.Hour, true, "", 2}} {
		l, db := memoryRig(t)
		l.typ.KeepEvents = c.keep
		l.depositAll(1, 2, 3)
		l.expire(account(7), 2)
		view := projection.SQLite(db)
		if _, err := view.Switch(t.Context(), "totals", 1); err != nil {
			t.Fatal(err)
		}

		cfg := fast(projection.Config[Deposited, *sql.Tx]{Version: 2, View: view, AllowGaps: c.allow, Handle: ignoreEvent})
		cfg.Source = l.typ
		logged := &records{}
		b := bind(t, cfg, l.store, persistence.BindOptions{Logger: logged.logger()})
		run := start(t, b, process(0, 1, 1))
		logged.await(t, "projection has caught up")
		run.end(t)
		if s := wantBehind(t, b, 0); s.Defect != c.defect || s.Active != c.active {
			t.Errorf("%+v: got defect %q and active version %d", c, s.Defect, s.Active)
		}
	}
}

// Erase and Renew delete events, too, but start a history that is complete in itself.
func TestRenewedEntityIsNoGap(t *testing.T) {
	l, db := memoryRig(t)
	l.typ.KeepEvents = time.Hour
	deposit := depositOn(l.typ)
	renew := persistence.Renew(l.typ, "renew", func(a Account, _ int) ([]Deposited, error) { return []Deposited{{a.Balance}}, nil }, func(a Account) int { return a.Balance })
	node := startNode(t, l.store, l.typ)
	for _, m := range []sharding.Method[int, int]{deposit, deposit, renew, deposit} {
		if _, err := m.Ask(t.Context(), node, "a", 1); err != nil {
			t.Fatal(err)
		}
	}

	cfg := fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db), Handle: ignoreEvent})
	cfg.Source = l.typ
	b := bind(t, cfg, l.store, persistence.BindOptions{})
	start(t, b, process(0, 1, 1))
	if s := awaitEvents(t, b, process(0, 1, 1), 2); s.Defect != "" {
		t.Errorf("got defect %q, want none", s.Defect)
	}
}

// A view that was not deployed for longer than KeepEvents could not prevent the deletion.
func TestAbsentViewHasGaps(t *testing.T) {
	l, db := memoryRig(t)
	l.typ.KeepEvents = time.Hour
	l.deposit("a", 1)
	cfg := fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db), Handle: ignoreEvent})
	cfg.Source = l.typ
	b := bind(t, cfg, l.store, persistence.BindOptions{})
	run := start(t, b, process(0, 1, 1))
	awaitEvents(t, b, process(0, 1, 1), 1)
	run.end(t)
	l.deposit("a", 2, 3)
	l.expire("a", 2)
	b = bind(t, cfg, l.store, persistence.BindOptions{Now: func() time.Time { return time.Now().Add(2 * time.Hour) }})
	start(t, b, process(0, 1, 1))
	if s := awaitEvents(t, b, process(0, 1, 1), 2); s.Defect != projection.Gaps {
		t.Errorf("got defect %q, want %q", s.Defect, projection.Gaps)
	}
}

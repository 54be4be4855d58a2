package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

func (r *records) logger() *slog.Logger { return slog.New(slog.NewTextHandler(r, nil)) }

func (r *records) await(t *testing.T, text string) {
	t.Helper()
	waittest.Until(t, text, func() bool { return r.count(text) > 0 })
}

func depositOn(typ *persistence.Type[Account, Deposited]) sharding.Method[int, int] {
	return persistence.Handle(typ, "deposit", func(_ Account, n int) ([]Deposited, error) { return []Deposited{{n}}, nil }, func(a Account) int { return a.Balance })
}

func startNode(t *testing.T, store journal.Journal, entities ...sharding.Entity) *holdfast.Node {
	t.Helper()
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "bank", Entities: entities, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	return node
}

func managed(node *holdfast.Node, i int) projection.Managed {
	m, _ := node.Projections()[i].(projection.Managed)
	return m
}

func hasProblem(ctx context.Context, node *holdfast.Node, kind problems.Kind) bool {
	for _, p := range node.Problems(ctx).Problems {
		if p.Kind == kind {
			return true
		}
	}
	return false
}

func TestRebuildInPlace(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	l.depositAll(1, 2)
	var paused atomic.Bool
	cfg := fast(projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db),
		Reset: func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "DELETE FROM total")
			return err
		},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			if paused.Load() && e.Entity == account(7) {
				return errors.New("paused")
			}
			return addTotal(ctx, tx, e)
		},
	})
	withoutReset := cfg
	withoutReset.Name, withoutReset.Reset, withoutReset.Handle = "mails", nil, ignoreEvent
	node := startNode(t, l.store, projection.New(cfg), projection.New(withoutReset))
	view, options := managed(node, 0), projection.AdminOptions{Router: node}
	waittest.Until(t, "version 1", func() bool { s, _ := view.Status(t.Context()); return s.Active == 1 })
	if err := managed(node, 1).Rebuild(t.Context(), options); !errors.Is(err, projection.ErrRejected) {
		t.Errorf("without Reset: got %v, want ErrRejected", err)
	}

	execute(t, db, "UPDATE total SET balance = -1")
	paused.Store(true)
	if err := view.Rebuild(t.Context(), options); err != nil {
		t.Fatal(err)
	}

	waittest.Until(t, "the problem", func() bool { return hasProblem(t.Context(), node, problems.ViewIncomplete) })
	if err := view.Activate(t.Context(), options); !errors.Is(err, projection.ErrRejected) {
		t.Errorf("Activate during the rebuild: got %v, want ErrRejected", err)
	}
	paused.Store(false)
	waittest.Until(t, "the end of the rebuild", func() bool {
		s, err := view.Status(t.Context())
		return err == nil && !s.Building() && s.Defect == "" && !hasProblem(t.Context(), node, problems.ViewIncomplete)
	})
	l.wantTotals(db)
}

func TestActivateAcceptsGapsAndHoldsHigherVersion(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	l.deposit("a", 1, 2)
	l.expire("a", 1)
	view := projection.SQLite(db)
	if err := view.SetActive(t.Context(), "totals", 1); err != nil {
		t.Fatal(err)
	}

	one := fast(projection.Config[Deposited, *sql.Tx]{View: view, AllowGaps: true, Handle: ignoreEvent})
	two := one
	two.Version, two.AllowGaps = 2, false
	node := startNode(t, l.store, projection.New(one), projection.New(two))
	waittest.Until(t, "the problem", func() bool { return hasProblem(t.Context(), node, problems.ViewIncomplete) })
	for _, version := range []int{2, 1} {
		waittest.Until(t, "the activation", func() bool {
			return managed(node, version-1).Activate(t.Context(), projection.AdminOptions{Router: node}) == nil
		})
		if got, err := view.Active(t.Context(), "totals"); got != version || err != nil {
			t.Fatalf("got active version %d, %v, want %d", got, err, version)
		}
		waittest.Until(t, "no problem", func() bool { return !hasProblem(t.Context(), node, problems.ViewIncomplete) })
	}

	if err := node.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	logged := &records{}
	p := process(0, 1, 1)
	p.Generation = 1 << 50
	start(t, bind(t, two, l.store, persistence.BindOptions{Logger: logged.logger()}), p)
	logged.await(t, "only an operator can activate it")
	if got := active(t, view); got != 1 {
		t.Errorf("after a restart of version 2: got active version %d, want 1", got)
	}
}

// interrupted is a store that calls a function before its first claim.
type interrupted struct {
	journal.Journal

	before func()
}

func (s *interrupted) Claim(ctx context.Context, sh journal.Shard, generation, epoch uint64, owner string) (journal.Token, error) {
	if before := s.before; before != nil {
		s.before = nil
		before()
	}
	return s.Journal.Claim(ctx, sh, generation, epoch, owner)
}

// Two versions may catch up at the same time. The lower one must not replace the higher one.
func TestConcurrentSwitch(t *testing.T) {
	store := &interrupted{Journal: memory.New()}
	view := projection.Idempotent(store)
	store.before = func() {
		if _, err := view.Switch(t.Context(), "totals", 2); err != nil {
			t.Error(err)
		}
	}
	got, err := view.Switch(t.Context(), "totals", 1)
	if stored, _ := view.Active(t.Context(), "totals"); got != 2 || stored != 2 || err != nil {
		t.Errorf("got version %d, %v, and %d in the store; want 2", got, err, stored)
	}
}

func TestActiveVersionAfterRollback(t *testing.T) {
	slowtest.Skip(t)
	typ := newAccounts()
	deposit := depositOn(typ)
	var broken atomic.Bool
	version := func(v int) sharding.Entity {
		return projection.New(projection.Config[Deposited, projection.NoTx]{
			Name: "totals", Version: v, Source: typ, View: projection.Idempotent(nil), Processes: 1,
			Handle: func(context.Context, projection.NoTx, projection.Envelope[Deposited]) error {
				if v == 1 && broken.Load() {
					return errors.New("broken")
				}
				return nil
			},
		})
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{typ, version(1), version(2)}}, func(c *holdfasttest.Cluster) {
		check := func(when string, active int, stale bool) {
			time.Sleep(2 * time.Minute)
			s, err := c.Node(0).Projections()[0].Status(c.Context())
			if got := hasProblem(c.Context(), c.Node(0), problems.ViewStale); err != nil || s.Active != active || got != stale {
				t.Errorf("%s: got active version %d, problem %v, %v; want %d, %v", when, s.Active, got, err, active, stale)
			}
		}
		deploy := func(entities ...sharding.Entity) {
			c.Replace(0, entities...)
			c.Replace(1, entities...)
		}
		check("with both versions", 2, false)
		broken.Store(true)
		if _, err := deposit.Ask(c.Context(), c, "a", 1); err != nil {
			c.Fatal(err)
		}

		deploy(typ, version(1))
		check("while version 1 is stuck", 2, true)
		broken.Store(false)
		check("when it has caught up", 1, false)
		deploy(typ, version(1), version(2))
		check("when version 2 is back", 2, false)
	})
}

func TestIndexAddedWithoutRebuild(t *testing.T) {
	l, db := memoryRig(t)
	l.depositAll(1)
	cfg := projection.Config[Deposited, *sql.Tx]{Schema: []string{total}}
	for _, index := range []string{"", "CREATE INDEX by_balance ON total (balance)"} {
		cfg.Indexes = strings.FieldsFunc(index, func(rune) bool { return false })
		b := l.totals(db, cfg)
		run := start(t, b, process(0, 1, 1))
		awaitEvents(t, b, process(0, 1, 1), 150)
		waittest.Until(t, "the index", func() bool {
			_, err := db.ExecContext(t.Context(), "SELECT * FROM total INDEXED BY by_balance WHERE balance = 1")
			return (err == nil) == (index != "")
		})
		run.end(t)
	}

	l.wantTotals(db)

	cfg.Indexes = append([]string{"CREATE INDEX wrong ON total (missing)"}, cfg.Indexes...)
	b := l.totals(db, cfg)
	start(t, b, process(0, 1, 1))
	waittest.Until(t, "the error", func() bool { return b.Health().IndexError != nil })
	if err := b.Health().IndexError; !strings.Contains(err.Error(), "missing") {
		t.Errorf("got %v, want the error of the new statement", err)
	}

	cfg.View, cfg.Indexes = projection.SQLite(db), []string{"DROP TABLE total"}
	if err := projection.New(fast(cfg)).Validate(); err == nil {
		t.Error("got no error for a statement that creates no index")
	}
}

func TestProgressEstimatesRemainingTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, memory.New())
		for range 20 { // 1,280 events at a constant rate
			for slice := range journal.Slices {
				l.deposit(inSlice(slice), 1)
			}
			time.Sleep(time.Hour)
		}

		b := bind(t, projection.Config[Deposited, projection.NoTx]{
			Name: "slow", Source: l.typ, View: projection.Idempotent(nil), Batch: 1, Parallel: 1,
			Handle: func(context.Context, projection.NoTx, projection.Envelope[Deposited]) error {
				time.Sleep(100 * time.Millisecond)
				return nil
			},
		}, l.store, persistence.BindOptions{})
		run := start(t, b, process(0, 1, 1))
		time.Sleep(64 * time.Second)
		p, err := b.Progress(t.Context())
		if err != nil || p.Total < 1100 || p.Total > 1500 || p.Remaining < 45*time.Second || p.Remaining > 90*time.Second {
			t.Errorf("got %+v, %v, want about 1,280 events and 63 s", p, err)
		}
		if h := b.Health(); h.Building != journal.Slices || h.Lag != 0 {
			t.Errorf("got %+v, want all slices building and no lag", h)
		}
		run.end(t)
	})
}

func TestProgressCountsEventsInSQLite(t *testing.T) {
	slowtest.Skip(t)
	l, db := newLedger(t, openJournal(t, filepath.Join(t.TempDir(), "journal.db"))), openSQLite(t)
	l.deposit(inSlice(0), 1, 2, 3)
	l.deposit(inSlice(63), 1, 2)
	b := l.totals(db, projection.Config[Deposited, *sql.Tx]{Schema: []string{total}})
	start(t, b, process(0, 2, 1))
	waittest.Until(t, "the first half", func() bool { s, _ := b.Status(t.Context()); return len(s.Slices) > 0 && s.Slices[0].Events == 3 })
	if p, err := b.Progress(t.Context()); err != nil || p.Handled != 3 || p.Total != 5 {
		t.Errorf("got %+v, %v, want 3 of 5 events", p, err)
	}
}

func TestLagGrowsWhileHandlerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, memory.New())
		resume := make(chan struct{})
		b := bind(t, projection.Config[Deposited, projection.NoTx]{
			Name: "slow", Source: l.typ, View: projection.Idempotent(nil),
			Handle: func(context.Context, projection.NoTx, projection.Envelope[Deposited]) error { <-resume; return nil },
		}, l.store, persistence.BindOptions{})
		run := start(t, b, process(0, 1, 1))
		synctest.Wait()
		l.deposit("a", 1)
		time.Sleep(20 * time.Second)
		if got := b.Health().Lag; got != 20*time.Second {
			t.Errorf("got lag %v, want 20s", got)
		}

		resume <- struct{}{}
		time.Sleep(5 * time.Second)
		if got := b.Health().Lag; got != 0 {
			t.Errorf("after the handler returned: got lag %v, want 0", got)
		}

		events, _ := l.typ.EncodeEvents(Deposited{1})
		skewed := journal.Append{Stream: journal.Stream{Shard: oneShard, ID: "b"}, Token: l.token, Events: events, Time: time.Now().Add(-time.Hour)}
		if err := l.store.Append(t.Context(), []journal.Append{skewed})[0].Err; err != nil {
			t.Fatal(err)
		}

		time.Sleep(20 * time.Second)
		if got := b.Health().Lag; got < 20*time.Second || got > 20*time.Second+2*projection.DefaultPollTo {
			t.Errorf("with a writer whose clock is an hour behind: got lag %v, want about 20s", got)
		}
		close(resume)
		run.end(t)
	})
}

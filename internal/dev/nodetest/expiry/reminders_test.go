package expiry_test

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace/noop"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/telemetry"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

func openSQLite(tb testing.TB) journal.Journal {
	tb.Helper()
	store, err := sqlite.Open(tb.Context(), sqlite.Config{Path: filepath.Join(tb.TempDir(), "journal.db")})
	check(tb, err)
	tb.Cleanup(func() { check(tb, store.Close()) })
	return store
}

// eraseAll creates erased sessions by copying the history of the session "model".
func eraseAll(t *testing.T, store journal.Journal, ids []string) {
	t.Helper()
	shard := journal.Shard{Type: "session", Index: shards}
	token, err := store.Claim(t.Context(), shard, 1, 1, "seed")
	check(t, err)
	snap, ok, err := store.Snapshot(t.Context(), journal.Stream{Shard: shard, ID: "model"})
	check(t, err)
	var batch []journal.Append
	for _, id := range ids {
		a := journal.Append{Stream: journal.Stream{Shard: shard, ID: id}, Token: token, Events: []journal.Event{{Type: "event", Version: 1, Payload: []byte("{}")}}}
		erasure := journal.Append{Stream: a.Stream, Token: token, Expected: 1, Forget: true}
		for _, e := range history(t, store, "session", "model") {
			erasure.Events = append(erasure.Events, e.Event)
		}
		if ok {
			erasure.Snapshot = &snap
		}
		batch = append(batch, a, erasure)
	}

	for _, r := range store.Append(t.Context(), batch) {
		check(t, r.Err)
	}
}

// Erased entities do not delay the reminders that a release adds to the others. An erased entity whose new state
// has a reminder gets it, too.
func TestReminderAfterManyErasures(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(5)
	for name, test := range slowtest.Sorted(map[string]struct {
		durable, sql bool
		last         []session
		erased       int
	}{
		"no event":             {erased: 20_000},
		"last event":           {last: []session{{"gone"}}, erased: 3000},
		"durable state":        {durable: true, last: []session{{"gone"}}, erased: 3000},
		"SQLite":               {sql: true, last: []session{{"gone"}}, erased: 3000},
		"SQLite durable state": {sql: true, durable: true, erased: 3000},
	}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			synctest.Test(t, func(t *testing.T) {
				store := journal.Journal(memory.New())
				if test.sql {
					tracing, err := observe.NewTracing(noop.NewTracerProvider())
					check(t, err)
					store = telemetry.Journal(openSQLite(t), nil, tracing) // a node wraps its store in the same way
				}

				old, set := newSessions[session](nil, test.durable)
				erase := persistence.Erase(old, "erase", func(_ session, last []session) ([]session, error) { return last, nil }, func(session) bool { return true })
				n := start(t, store, old)
				for _, id := range append(names("open", 20), "model", "marked-1", "marked-2") {
					ask(t, set, n, id, session{"anna"})
				}

				ask(t, erase, n, "model", test.last)
				ask(t, erase, n, "marked-1", []session{{"anna"}})
				ask(t, erase, n, "marked-2", []session{{"anna"}})
				n.End()
				eraseAll(t, store, names("erased", test.erased))
				reminded, checked := awaitReminders(t, store, test.durable)
				if reminded != 22 || (test.sql && checked > 200) {
					t.Errorf("got %d reminders within 45 s after %d loads, want 22 after few loads", reminded, checked)
				}
			})
		})
	}
}

// awaitReminders starts a release with reminders. It returns how many have fired and how many states were checked
// after a scan without erased entities would have finished.
func awaitReminders(t *testing.T, store journal.Journal, durable bool) (fired, checked int64) {
	t.Helper()
	next, _ := newSessions[session](nil, durable)
	var reminded, states atomic.Int64
	persistence.Remind(next, func(s session) []persistence.Reminder {
		states.Add(1)
		if s.User != "anna" {
			return nil
		}
		return []persistence.Reminder{{Name: "close", Due: time.Unix(1, 0)}}
	}, func(context.Context, persistence.Result[session], persistence.Reminder) ([]session, error) {
		reminded.Add(1)
		return []session{{}}, nil
	})
	start(t, store, polling{next})
	pass(45 * time.Second)
	return reminded.Load(), states.Load()
}

// polling is a type that looks for its shards as often as in production.
type polling struct{ persistence.Bindable }

func (p polling) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	o.Steady = false
	return p.Bindable.BindStore(store, o)
}

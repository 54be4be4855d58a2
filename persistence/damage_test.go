package persistence_test

import (
	"bytes"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

func openStore(t *testing.T, path string) *sqlite.Store {
	t.Helper()
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func closeStore(t *testing.T, store *sqlite.Store) {
	t.Helper()
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}

// TestDamagedRowInFileIsReported: what the disk did to one
// entity is a definite answer to its callers, and no matter of the others.
func TestDamagedRowInFileIsReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.sqlite")
	b := newBank()
	store := openStore(t, path)
	n := newNode(t, "node-1", b.accounts, store, 1)
	for want := 1; want <= 3; want++ {
		b.mustDeposit(t, n, "a", 1, want)
		b.mustDeposit(t, n, "b", 1, want)
	}

	closeStore(t, store)
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.ExecContext(t.Context(), `UPDATE events SET epoch = 'what?' WHERE pid = 'a' AND seq = 2`); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}

	store = openStore(t, path)
	defer closeStore(t, store)
	n = newNode(t, "node-2", b.accounts, store, 2)
	_, err = b.deposit.Ask(t.Context(), n, "a", Deposit{1})
	wantCode(t, err, sharding.Unreadable)
	if !contains(err, "account/a", "event 2") || sharding.MayHaveRun(err) {
		t.Errorf("got %v, want it to name the entity and event 2, and not run", err)
	}
	b.mustDeposit(t, n, "b", 1, 4)
}

// narrow is a store with a bound on appends.
type narrow struct {
	journal.Journal
	limit int
}

func (s narrow) MaxAppend() int { return s.limit }

type (
	noteState struct{ Text string }
	noted     struct{ Text string }
)

// notes are entities whose state is as large as the caller wants.
func notes() (*persistence.Type[noteState, noted], sharding.Method[string, int]) {
	typ := persistence.NewType("account", func(_ noteState, e noted) noteState { return noteState(e) })
	typ.SnapshotEvery, typ.SnapshotAtStop = 1, 1
	return typ, persistence.Handle(typ, "note", func(_ noteState, text string) ([]noted, error) { return []noted{{text}}, nil },
		func(s noteState) int { return len(s.Text) })
}

// A snapshot above the store's limit is omitted, and a warning is logged.
func TestOversizedSnapshotIsSkipped(t *testing.T) {
	typ, note := notes()
	store := narrow{memory.New(), 300}
	var log bytes.Buffer
	n := newNodeWith(t, "node-1", typ, store, 1, persistence.BindOptions{Logger: slog.New(slog.NewJSONHandler(&log, nil))})
	stream := journal.Stream{Shard: journal.Shard{Type: "account", Index: n.shard("a")}, ID: "a"}
	for _, tt := range []struct {
		text int
		snap uint64 // the event of the snapshot afterwards
	}{
		{50, 1},  // beside the event
		{200, 2}, // not beside it, so after it
		{400, 2}, // not at all
		{100, 4},
	} {
		if got, err := note.Ask(t.Context(), n, "a", strings.Repeat("x", tt.text)); err != nil || got != tt.text {
			t.Fatalf("%d bytes: got %d %v, want the command to succeed", tt.text, got, err)
		}
		snap, _, err := store.Snapshot(t.Context(), stream)
		if err != nil || snap.Seq != tt.snap {
			t.Errorf("%d bytes: got a snapshot of event %d %v, want of %d", tt.text, snap.Seq, err, tt.snap)
		}
	}

	if got := strings.Count(log.String(), `"storing a snapshot failed"`); got != 1 || !strings.Contains(log.String(), "the store takes at most 300") {
		t.Errorf("got log %s, want one warning that names the bound", &log)
	}
	n.passivate("a")
	if got, err := note.Ask(t.Context(), n, "a", "y"); err != nil || got != 1 {
		t.Errorf("after it was loaded again: got %d %v", got, err)
	}
}

// TestCommandRunsOnceAcrossOwnerFailures: many commands with ids, more
// than an entity keeps in memory, are repeated after the entity left memory, was
// handed over, failed over, and after everything was restarted. One of them is refused,
// and another one has no event.
func TestCommandRunsOnceAcrossOwnerFailures(t *testing.T) {
	slowtest.Skip(t)
	path := filepath.Join(t.TempDir(), "journal.sqlite")
	b := newBank()
	store := openStore(t, path)
	defer func() { closeStore(t, store) }()

	const commands = 40
	epoch := uint64(1)
	n := newNode(t, "node-1", b.accounts, store, epoch)
	run := func(after string) {
		t.Helper()
		_, err := b.withdraw.Ask(sharding.CommandID(t.Context(), "refused"), n, "a", Withdraw{5000})
		if refusal, ok := sharding.AsRefusal(err); !ok || !errors.Is(err, errShort) || refusal.Text != "short-balance: 5000 missing" {
			t.Errorf("after %s: got %v, want the first refusal", after, err)
		}

		for i := range commands {
			key := sharding.CommandID(t.Context(), fmt.Sprint("key-", i))
			for range 2 { // the second time from memory
				got, err := b.deposit.Ask(key, n, "a", Deposit{2 * i})
				if want := i * (i + 1); err != nil || got.Balance != want {
					t.Errorf("after %s, command %d: got %+v %v, want its first reply, %d", after, i, got, err, want)
				}
			}
			_, err = b.deposit.Ask(key, n, "a", Deposit{1000})
			wantCode(t, err, sharding.CommandReused)
		}
		b.wantBalance(t, n, "a", commands*(commands-1))
	}
	run("nothing")
	run("a first repeat")
	n.passivate("a")
	run("passivation")
	n.live["a"].Stop(t.Context()) // in order, as at a handoff
	epoch++
	n = newNode(t, "node-2", b.accounts, store, epoch)
	run("a handoff")
	epoch++
	n = newNode(t, "node-3", b.accounts, store, epoch) // node-2 was not told
	run("a failover")
	closeStore(t, store)
	store = openStore(t, path)
	epoch++
	n = newNode(t, "node-4", b.accounts, store, epoch)
	run("a restart of everything")
}

// TestRecordedReplyOverridesNewFailure: before it comes to the
// journal, where records are compared.
func TestRecordedReplyOverridesNewFailure(t *testing.T) {
	typ := persistence.NewType("account", func(s noteState, e noted) noteState { return noteState{s.Text + e.Text} })
	note := persistence.Handle(typ, "note", func(s noteState, text string) ([]noted, error) {
		return []noted{{text + strings.Repeat("x", len(s.Text)*len(s.Text))}}, nil // more each time
	}, func(s noteState) int { return len(s.Text) })
	store := memory.New()
	n := newNode(t, "node-1", typ, store, 1)
	key := sharding.CommandID(t.Context(), "key")
	if got, err := note.Ask(key, n, "a", strings.Repeat("y", 2000)); err != nil || got != 2000 {
		t.Fatalf("got %d %v, want 2000", got, err)
	}

	_, err := note.Ask(t.Context(), n, "a", "z")
	wantCode(t, err, sharding.TooLarge)
	n.passivate("a")
	if got, err := note.Ask(key, n, "a", strings.Repeat("y", 2000)); err != nil || got != 2000 {
		t.Errorf("repeat: got %d %v, want the first reply, 2000", got, err)
	}
}

// TestRemindersAreKeptInAFile: one fires on the node that is there when it is
// due, after another node noted it in the file.
func TestRemindersAreKeptInAFile(t *testing.T) {
	slowtest.Skip(t)
	path := filepath.Join(t.TempDir(), "journal.sqlite")
	o := newOrders()
	one, two := openStore(t, path), openStore(t, path)
	t.Cleanup(func() {
		closeStore(t, one)
		closeStore(t, two)
	})
	c, nodes := newCluster(t, o, one, two)
	c.assign(nodes[0])
	o.mustRemindIn(t, nodes[0], "a", 300*time.Millisecond)
	o.mustRemindIn(t, nodes[0], "b", time.Hour)
	o.mustRemindIn(t, nodes[0], "c", time.Millisecond)
	c.drop(nodes[0])
	c.assign(nodes[1])
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()

	for ctx := withinAMinute(t); len(o.stored(t, two, "a")) == 0 || len(o.stored(t, two, "c")) == 0; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatal("the reminders did not fire within a minute")
		}
	}

	for id, want := range map[string]string{"a": "[cancel]", "b": "[]", "c": "[cancel]"} {
		if got := fmt.Sprint(o.stored(t, one, id)); got != want {
			t.Errorf("entity %s has done %v, want %v", id, got, want)
		}
	}
}

package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gofrs/flock"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

var shard = journal.Shard{Type: "account"}

// openStore opens a journal, by default a new one, and closes it at the end of the test, or
// before.
func openStore(t *testing.T, cfg Config) *Store {
	t.Helper()
	if cfg.Path == "" {
		cfg.Path = filepath.Join(t.TempDir(), "journal.db")
	}
	s, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatalf("Open: %v", err)
	}
	t.Cleanup(func() { closed(t, s) })
	return s
}

func closed(tb testing.TB, c io.Closer) {
	tb.Helper()
	if err := c.Close(); err != nil {
		tb.Errorf("close: %v", err)
	}
}

// execSQL changes a file behind the store's back.
func execSQL(t *testing.T, path string, statements ...string) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer closed(t, db)
	for _, s := range statements {
		if _, err := db.ExecContext(t.Context(), s); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
}

func claim(t *testing.T, s *Store) journal.Token {
	t.Helper()
	tok, err := s.Claim(t.Context(), shard, 1, 1, "n")
	if err != nil {
		t.Fatal(err)
	}
	return tok
}

func newAppend(tok journal.Token, id string, expected uint64, events ...string) journal.Append {
	a := journal.Append{Stream: journal.Stream{Shard: shard, ID: id}, Token: tok, Expected: expected}
	for _, e := range events {
		a.Events = append(a.Events, journal.Event{Type: "noted", Payload: []byte(e)})
	}
	return a
}

func mustAppend(t *testing.T, s *Store, a journal.Append) {
	t.Helper()
	if r := s.Append(t.Context(), []journal.Append{a}); r[0].Err != nil {
		t.Fatalf("append to %s at %d: %v", a.Stream.ID, a.Expected, r[0].Err)
	}
}

// startAppend appends while the test goes on, which finds the outcome in the channel.
func startAppend(ctx context.Context, s *Store, a journal.Append) <-chan error {
	out := make(chan error, 1)
	go func() { out <- s.Append(ctx, []journal.Append{a})[0].Err }()
	return out
}

// idle opens a store whose writer goroutine does not run, so that the test can
// be the writer.
func idle(t *testing.T) (*Store, journal.Token) {
	t.Helper()
	s := openStore(t, Config{})
	tok := claim(t, s)
	if err := s.writer.close(); err != nil {
		t.Fatal(err)
	}
	s.writer = anotherWriter(t, s)
	t.Cleanup(func() { // before the store is closed
		s.writer.stopOnce.Do(func() { close(s.writer.stopping) })
		s.writer.err = s.writer.shutdown()
		close(s.writer.done)
	})
	return s, tok
}

// anotherWriter returns one as another process has it.
func anotherWriter(t *testing.T, s *Store) *writer {
	t.Helper()
	w, err := newWriter(t.Context(), s.cfg, newGate(s.cfg.Path+".gate", s.cfg.BusyTimeout))
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// commit runs appends as one group and returns their results.
func commit(ctx context.Context, w *writer, appends ...journal.Append) []journal.Result {
	var group []*job
	var works []*appendWork
	for _, a := range appends {
		work := &appendWork{batch: []journal.Append{a}, now: time.Now()}
		works = append(works, work)
		group = append(group, &job{work: work, done: make(chan struct{})})
	}
	w.commit(ctx, group)
	var out []journal.Result
	for i, work := range works {
		<-group[i].done
		out = append(out, work.results...)
	}
	return out
}

func mustCommit(t *testing.T, s *Store, appends ...journal.Append) {
	t.Helper()
	for i, r := range commit(t.Context(), s.writer, appends...) {
		if r.Err != nil {
			t.Fatalf("append %d of the group: %v", i, r.Err)
		}
	}
}

func length(t *testing.T, s *Store, id string) int {
	t.Helper()
	page, err := s.Read(t.Context(), journal.Stream{Shard: shard, ID: id}, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	return len(page.Events)
}

func TestRejectedAppendLeavesItsGroupAlone(t *testing.T) {
	s, tok := idle(t)
	stale := tok
	stale.Epoch--
	withCommand := func(a journal.Append) journal.Append {
		a.Command = &journal.Command{ID: "c"}
		return a
	}
	got := commit(t.Context(), s.writer,
		newAppend(tok, "a", 0, "1"),
		newAppend(stale, "a", 1, "no"),
		newAppend(tok, "a", 0, "no"),
		withCommand(newAppend(tok, "b", 0, "1")),
		withCommand(newAppend(tok, "b", 1, "no")),
		newAppend(tok, "a", 1, "2"),
	)
	for i, ok := range []bool{true, false, false, true, false, true} {
		if (got[i].Err == nil) != ok {
			t.Errorf("append %d: got %v", i, got[i].Err)
		}
	}

	if a, b := length(t, s, "a"), length(t, s, "b"); a != 2 || b != 1 {
		t.Errorf("got %d and %d events, want 2 and 1", a, b)
	}
}

// The result of a failed commit is reported as unknown.
func TestFailedCommitReplacesConnection(t *testing.T) {
	s, tok := idle(t)
	broken, err := s.writer.conn.PrepareContext(t.Context(), "SELECT abs(-9223372036854775807 - 1)")
	if err != nil {
		t.Fatal(err)
	}

	s.writer.stmts.commit = broken
	before := s.writer.conn
	for i, r := range commit(t.Context(), s.writer, newAppend(tok, "a", 0, "1"), newAppend(tok, "b", 7, "conflict")) {
		if !errors.Is(r.Err, journal.ErrUnknown) || errors.Is(r.Err, journal.ErrUnavailable) {
			t.Errorf("append %d: got %v, want ErrUnknown", i, r.Err)
		}
	}

	mustCommit(t, s, newAppend(tok, "a", uint64(length(t, s, "a")), "2"))
	if s.writer.conn == before {
		t.Error("the connection is the old one")
	}
}

func TestFullFileIsTemporarilyUnavailable(t *testing.T) {
	for _, tt := range []struct {
		name, pragma string
		undo         string // empty: the failure replaces the connection, for which the pragma holds
		refused      bool
	}{
		{"a full disk", "PRAGMA max_page_count=20", "", false},
		{"a file that cannot be written", "PRAGMA query_only=1", "PRAGMA query_only=0", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, tok := idle(t)
			set := func(pragma string) {
				t.Helper()
				if _, err := s.writer.conn.ExecContext(t.Context(), pragma); err != nil {
					t.Fatal(err)
				}
			}
			mustCommit(t, s, newAppend(tok, "a", 0, "1"))
			set(tt.pragma)
			group := []journal.Append{newAppend(tok, "a", 1, "2"), newAppend(tok, "big", 0, strings.Repeat("x", 1<<19))}
			for i, r := range commit(t.Context(), s.writer, group...) {
				if !errors.Is(r.Err, journal.ErrUnavailable) || errors.Is(r.Err, journal.ErrUnknown) || errors.Is(r.Err, journal.ErrRefused) != tt.refused {
					t.Errorf("append %d: got %v, want ErrUnavailable, and ErrRefused: %v", i, r.Err, tt.refused)
				}
			}

			if a, big := length(t, s, "a"), length(t, s, "big"); a != 1 || big != 0 {
				t.Errorf("got %d and %d events, want the one that was acknowledged", a, big)
			}
			if tt.undo != "" {
				set(tt.undo)
			}
			mustCommit(t, s, group...)
		})
	}
}

// block holds the gate like a process that is stuck in its transaction.
func block(t *testing.T, s *Store) (release func()) {
	t.Helper()
	other := flock.New(s.cfg.Path + ".gate")
	if err := other.Lock(); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := other.Unlock(); err != nil {
			t.Fatal(err)
		}
	}
}

// lock holds SQLite's own lock, which the gate does not know of.
func lock(t *testing.T, s *Store) (release func()) {
	t.Helper()
	db, err := sql.Open("sqlite", dsn(s.cfg.Path, busyPragma(s.cfg)))
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxOpenConns(1)
	if _, err := db.ExecContext(t.Context(), "BEGIN IMMEDIATE"); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := db.Close(); err != nil { // rolls back
			t.Fatal(err)
		}
	}
}

// awaitAtGate returns when the writer has something to write and waits at the gate.
func awaitAtGate(w *writer) {
	for {
		w.gate.mu.Lock()
		there := w.gate.attempt != nil
		w.gate.mu.Unlock()
		if there {
			return
		}
		runtime.Gosched()
	}
}

func TestCancellationReportsWhetherWriteStarted(t *testing.T) {
	s := openStore(t, Config{})
	tok := claim(t, s)
	release := lock(t, s)
	ctx, cancel := context.WithCancel(t.Context())
	first := startAppend(ctx, s, newAppend(tok, "first", 0, "1"))
	for s.Groups().Commits == 0 { // until it is taken
		runtime.Gosched()
	}

	second := startAppend(ctx, s, newAppend(tok, "second", 0, "1"))
	for len(s.writer.queue) == 0 {
		runtime.Gosched()
	}
	cancel()
	if err := <-first; !errors.Is(err, journal.ErrUnknown) || !errors.Is(err, context.Canceled) {
		t.Errorf("in flight: got %v, want ErrUnknown", err)
	}
	if err := <-second; !errors.Is(err, journal.ErrUnavailable) || errors.Is(err, journal.ErrUnknown) {
		t.Errorf("still queued: got %v, want ErrUnavailable", err)
	}

	release()
	mustAppend(t, s, newAppend(tok, "third", 0, "1"))
	if a, b := length(t, s, "first"), length(t, s, "second"); a != 1 || b != 0 {
		t.Errorf("got %d and %d events, want 1 and 0", a, b)
	}
}

func TestAppendsGroupDuringForeignWrite(t *testing.T) {
	s := openStore(t, Config{})
	tok := claim(t, s)
	release := block(t, s)
	hasty, giveUp := context.WithCancel(t.Context())
	given := startAppend(hasty, s, newAppend(tok, "given up", 0, "1"))
	awaitAtGate(s.writer)
	var kept []<-chan error
	for _, id := range []string{"a", "b", "c"} {
		kept = append(kept, startAppend(t.Context(), s, newAppend(tok, id, 0, "1")))
	}

	for len(s.writer.queue) < len(kept) {
		runtime.Gosched()
	}
	giveUp()
	if err := <-given; !errors.Is(err, journal.ErrUnavailable) || errors.Is(err, journal.ErrUnknown) {
		t.Errorf("given up before the gate opened: got %v, want ErrUnavailable", err)
	}

	release()
	for i, done := range kept {
		if err := <-done; err != nil {
			t.Errorf("append %d: %v", i, err)
		}
	}

	if got, want := s.Groups(), (journal.Groups{Commits: 1, Appends: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if n := length(t, s, "given up"); n != 0 {
		t.Errorf("got %d events of who gave up, want none", n)
	}
}

func TestStuckProcessMakesStoreUnavailableNotStuck(t *testing.T) {
	slowtest.Skip(t)
	s := openStore(t, Config{BusyTimeout: 50 * time.Millisecond})
	tok := claim(t, s)
	release := block(t, s)
	for range 2 {
		r := s.Append(t.Context(), []journal.Append{newAppend(tok, "a", 0, "1")})
		if !errors.Is(r[0].Err, journal.ErrUnavailable) || !errors.Is(r[0].Err, errGateTimeout) {
			t.Fatalf("got %v, want ErrUnavailable because of the gate", r[0].Err)
		}
	}

	if length(t, s, "a") != 0 {
		t.Error("reads wait for nobody: got events, want none")
	}
	other, err := Open(t.Context(), s.cfg)
	if !errors.Is(err, journal.ErrUnavailable) {
		t.Fatalf("Open: got %v %v, want ErrUnavailable", other, err)
	}

	release()
	// The attempts given up let the gate go as soon as they get it.
	other = openStore(t, Config{Path: s.cfg.Path})
	for i, store := range []*Store{s, other, s} {
		mustAppend(t, store, newAppend(tok, "a", uint64(i), "1"))
	}
}

// The cluster's lease must not wait for entity loads, nor for a full queue of appends.
func TestArbiterWhileReadersAndQueueAreBusy(t *testing.T) {
	s := openStore(t, Config{Readers: 1})
	tok := claim(t, s)
	reader, err := s.readers.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer closed(t, reader)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := s.ReadClaim(ctx, "bank"); err != nil {
		t.Fatalf("ReadClaim while all readers are busy: %v", err)
	}

	w := anotherWriter(t, s) // is not running, so its jobs stay queued
	for len(w.queue) < cap(w.queue) {
		w.queue <- &job{work: &appendWork{batch: []journal.Append{newAppend(tok, "a", 0, "1")}}, count: maxGroup, done: make(chan struct{})}
	}
	swap, swapped := &swapWork{cluster: "bank", next: journal.Claim{Generation: 1}}, make(chan error, 1)
	go func() { swapped <- w.submit(ctx, swap, 1, 0) }()
	for len(w.urgent) == 0 && ctx.Err() == nil {
		runtime.Gosched()
	}

	w.collectAndCommit(ctx, nil, <-w.queue)
	if err := <-swapped; err != nil || !swap.swapped {
		t.Errorf("got %v, %v, want the swap in the first transaction", swap.swapped, err)
	}
	if err := w.shutdown(); err != nil {
		t.Error(err)
	}
}

package sqlite

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// pass simulates minutes in which the file is open without writes.
func pass(t *testing.T, w *writer, minutes int) {
	t.Helper()
	for range minutes {
		w.countedAt = time.Now().Add(-pruneEvery)
		w.prune(t.Context())
	}
}

// restarted is the writer as another process would have it.
func restarted(w *writer) { w.counted, w.countedAt, w.keptUpTo = -1, time.Time{}, 0 }

func recorded(t *testing.T, s *Store, name string) (n int) {
	t.Helper()
	if err := s.readers.QueryRowContext(t.Context(), "SELECT count(*) FROM command WHERE pid GLOB ?", name+"*").Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// A day without calls drops all records but the newest. Those that come after it live as
// long as any, in this process and in the next, and a repeat gets the first reply.
func TestRecordsAfterAQuietDayLiveForTheRetention(t *testing.T) {
	s, tok := idle(t)
	w := s.writer
	w.cfg.Retention = time.Hour
	w.prune(t.Context())
	records(t, s, tok, "friday", 50, time.Now())
	pass(t, w, 65)
	if got := recorded(t, s, "friday"); got != 1 {
		t.Errorf("after a quiet day: got %d records, want only the newest", got)
	}

	records(t, s, tok, "monday", 10, time.Now())
	for _, process := range []string{"the same process", "the next process"} {
		pass(t, w, 25)
		if friday, monday := recorded(t, s, "friday"), recorded(t, s, "monday"); friday != 0 || monday != 10 {
			t.Errorf("%s: got %d old records and %d new ones, want 0 and 10", process, friday, monday)
		}
		restarted(w)
	}

	a := newAppend(tok, "monday3", 0, "paid again")
	a.Command = &journal.Command{ID: "c"}
	var dup *journal.DuplicateError
	if err := commit(t.Context(), w, a)[0].Err; !errors.As(err, &dup) || string(dup.Recorded.Reply) != "r" {
		t.Errorf("a repeated command: got %v, want the first reply", err)
	}
}

// A program of an earlier release has given numbers again, and the marks say that new
// records are old. It may also go on to use the file.
func TestRenumberedRecordsAreRepaired(t *testing.T) {
	s := openStore(t, Config{})
	tok := claim(t, s)
	add := func(s *Store, id string) {
		t.Helper()
		a := newAppend(tok, id, 0)
		a.Command = &journal.Command{ID: "c"}
		mustAppend(t, s, a)
	}
	add(s, "monday")
	path := s.cfg.Path
	closed(t, s)
	execSQL(t, path, "DROP TRIGGER command_newest",
		`INSERT OR REPLACE INTO meta VALUES ('marks', '{"minutes":3000,"marks":[{"minutes":1,"ord":50},{"minutes":2999,"ord":0}],"kept":[{"minutes":1,"ord":50}]}')`)
	s = openStore(t, Config{Path: path})
	s.writer.submit(t.Context(), &pruneWork{retention: s.cfg.Retention}, 1, 0) //nolint:errcheck // the records tell
	if got := recorded(t, s, "monday"); got != 1 {
		t.Fatalf("got %d records, want that of monday", got)
	}

	execSQL(t, path, "DELETE FROM command") // as release 3 does when all are old
	add(s, "tuesday")
	var ord int
	if err := s.readers.QueryRowContext(t.Context(), "SELECT max(ord) FROM command").Scan(&ord); err != nil || ord != 2 {
		t.Errorf("the next record: got number %d, %v, want 2", ord, err)
	}
}

// records appends n commands to streams of a name.
func records(t *testing.T, s *Store, tok journal.Token, name string, n int, at time.Time) {
	t.Helper()
	var group []journal.Append
	for i := range n {
		a := newAppend(tok, fmt.Sprint(name, i), 0)
		a.Command, a.Time = &journal.Command{ID: "c", Reply: []byte("r")}, at
		group = append(group, a)
	}
	mustCommit(t, s, group...)
}

// A record goes by how long the file was open since, whatever the clocks of those who
// wrote it said, and however often it was opened anew.
func TestOldCommandRecordsArePruned(t *testing.T) {
	slowtest.Skip(t)
	s, tok := idle(t)
	w := s.writer
	hours := int(s.cfg.Retention / time.Hour)
	const old, fresh = pruneBatch + 100, 50
	w.prune(t.Context())
	records(t, s, tok, "old", old, time.Now().Add(48*time.Hour))
	pass(t, w, 60*hours/2)
	restarted(w)
	w.prune(t.Context())
	records(t, s, tok, "fresh", fresh, time.Now().Add(-48*time.Hour))
	pass(t, w, 60*hours/2-1)
	if got := recorded(t, s, ""); got != old+fresh {
		t.Fatalf("just before the retention: got %d records, want all %d", got, old+fresh)
	}

	pass(t, w, 61)
	if got := recorded(t, s, ""); got != fresh {
		t.Errorf("an hour after it: got %d records, want the %d fresh ones", got, fresh)
	}
	pass(t, w, 60*hours/2)
	if got := recorded(t, s, ""); got != 1 {
		t.Errorf("after both: got %d records, want the newest one, which keeps the number", got)
	}

	var text string
	if err := s.readers.QueryRowContext(t.Context(), "SELECT value FROM meta WHERE key='marks'").Scan(&text); err != nil || len(text) > 2000 {
		t.Errorf("got marks of %d bytes, %v, want a bounded number", len(text), err)
	}
}

func TestLongLivedRecordsArePrunedLater(t *testing.T) {
	s, tok := idle(t)
	w := s.writer
	skip := func(d time.Duration) { // as if the file had been open for so long
		t.Helper()
		pass(t, w, 1)
		_, err := w.conn.ExecContext(t.Context(), "UPDATE meta SET value=json_set(value, '$.minutes', json_extract(value, '$.minutes')+?) WHERE key='marks'", int64(d/time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		pass(t, w, 2)
	}
	for i, id := range []string{"plain", journal.KeepPrefix + "long"} {
		a := newAppend(tok, fmt.Sprint(i), 0)
		a.Command = &journal.Command{ID: id, Reply: []byte("r")}
		mustCommit(t, s, a)
	}

	for _, tt := range []struct {
		after time.Duration
		want  string
	}{{0, "keep30d-long plain"}, {s.cfg.Retention, "keep30d-long"}, {journal.KeepFor, "last"}} {
		skip(tt.after)
		if tt.after == journal.KeepFor { // the newest one stays
			a := newAppend(tok, "2", 0)
			a.Command = &journal.Command{ID: "last"}
			mustCommit(t, s, a)
			s.writer.prune(t.Context())
		}
		var got string
		if err := s.readers.QueryRowContext(t.Context(), "SELECT coalesce(group_concat(id, ' '), '') FROM (SELECT id FROM command ORDER BY id)").Scan(&got); err != nil || got != tt.want {
			t.Errorf("%v later: got records %q, %v, want %q", tt.after, got, err, tt.want)
		}
	}
}

func TestTwoProcessesCountAMinuteOnce(t *testing.T) {
	s, _ := idle(t)
	other := anotherWriter(t, s)
	for range 5 {
		for _, w := range []*writer{s.writer, other} {
			w.countedAt = time.Now().Add(-pruneEvery)
		}
		s.writer.prune(t.Context())
		other.prune(t.Context())
	}
	if err := other.shutdown(); err != nil {
		t.Fatal(err)
	}
	if s.writer.counted > 5 || other.counted > 5 {
		t.Errorf("got %d and %d minutes, want at most 5", s.writer.counted, other.counted)
	}
}

// All writes wait for pruning, so one round reads a limited number of records, and none of them twice.
func TestPruningWithManyKeptRecords(t *testing.T) {
	slowtest.Skip(t)
	s, tok := idle(t)
	w := s.writer
	w.cfg.Retention = time.Minute
	records(t, s, tok, "first", 1, time.Now())
	_, err := w.conn.ExecContext(t.Context(), `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i < ?)
		INSERT INTO command (type, pid, id, hash, reply, seq, ts) SELECT type, 'kept', ? || i, hash, reply, seq, ts FROM n, (SELECT * FROM command LIMIT 1)`,
		2*pruneSpan, journal.KeepPrefix)
	if err != nil {
		t.Fatal(err)
	}

	records(t, s, tok, "old", 2*pruneBatch, time.Now())
	for rounds := 0; recorded(t, s, "old") > 1; rounds++ {
		before := w.keptUpTo
		pass(t, w, 1)
		if step := w.keptUpTo - before; step > pruneSpan+1 || (before > 0 && step == 0) || rounds > 10 {
			t.Fatalf("round %d: the position moved by %d records, want 1 to %d", rounds, step, pruneSpan+1)
		}
	}

	if got := recorded(t, s, "kept"); got != 2*pruneSpan {
		t.Errorf("got %d kept records, want %d", got, 2*pruneSpan)
	}
}

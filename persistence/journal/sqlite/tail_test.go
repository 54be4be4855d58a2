package sqlite

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// follow reads all slices of the type and returns what it saw of each stream.
func follow(t *testing.T, s *Store, typ string) map[string]string {
	t.Helper()
	got := map[string]string{}
	for n := range journal.Slices {
		next := journal.Offset("")
		for more := true; more; {
			page, err := s.Tail(t.Context(), journal.Slice{Type: typ, Index: n}, next, 0)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range page.Events {
				got[e.ID] += string(e.Payload)
			}
			next, more = page.Next, page.More
		}
	}
	return got
}

func TestMigrationAddsSlices(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.db")
	s := openStore(t, Config{Path: path})
	tok := claim(t, s)
	want := map[string]string{}
	for n := range 50 {
		id := fmt.Sprint("stream ", n)
		mustAppend(t, s, newAppend(tok, id, 0, "1", "2", "3"))
		want[id] = "123"
	}

	closed(t, s)
	execSQL(t, path, // back to version 1
		"CREATE TABLE old AS SELECT ord, type, shard, pid, seq, generation, epoch, activation, ts, event, version, payload FROM events",
		"DROP TABLE events",
		`CREATE TABLE events (ord INTEGER PRIMARY KEY, type TEXT NOT NULL, shard INTEGER NOT NULL, pid TEXT NOT NULL, seq INTEGER NOT NULL,
			generation INTEGER NOT NULL, epoch INTEGER NOT NULL, activation INTEGER NOT NULL, ts INTEGER NOT NULL,
			event TEXT NOT NULL, version INTEGER NOT NULL, payload BLOB NOT NULL, UNIQUE (type, pid, seq))`,
		"INSERT INTO events SELECT * FROM old",
		"DROP TABLE old",
		"UPDATE meta SET value='1' WHERE key='schema'")
	for range 2 { // the second time there is nothing to do
		s = openStore(t, Config{Path: path})
		if got := follow(t, s, shard.Type); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %v, want %v", got, want)
		}
		mustAppend(t, s, newAppend(tok, "stream 0", uint64(len(want["stream 0"])), "+"))
		want["stream 0"] += "+"
		closed(t, s)
	}
}

func TestTailSkipsOtherSlices(t *testing.T) {
	slowtest.Skip(t)
	t.Run("whose place is not known", func(t *testing.T) { passesOthers(t, defaultStretch) })
	t.Run("whose place is known", func(t *testing.T) { passesOthers(t, 8) })
}

func passesOthers(t *testing.T, stretch int64) {
	t.Helper()
	s, tok := idle(t)
	s.tailSpan, s.stretches.size = 7, stretch
	want := 0
	for range 3 {
		var batch []journal.Append
		for n := range 10 {
			batch = append(batch, newAppend(tok, fmt.Sprint("stream ", n), uint64(want), "x", "x", "x", "x", "x"))
		}
		mustCommit(t, s, batch...)
		want += 5
	}

	mustCommit(t, s, newAppend(tok, "last", 0, "x"))
	got := follow(t, s, shard.Type)
	for n := range 10 {
		if id := fmt.Sprint("stream ", n); len(got[id]) != want {
			t.Errorf("%s: got %d events, want %d", id, len(got[id]), want)
		}
	}

	if got["last"] != "x" {
		t.Errorf("got %q of the last event, want x", got["last"])
	}
}

// The places of events are remembered, so what is deleted later must not come back, and what comes later must not be
// missed.
func TestRememberedPlacesAreThoseOfTheFile(t *testing.T) {
	slowtest.Long(t)
	s := openStore(t, Config{})
	s.stretches.size = 16
	tok := claim(t, s)
	other := journal.Shard{Type: "other"}
	otherTok, err := s.Claim(t.Context(), other, 1, 1, "n")
	if err != nil {
		t.Fatal(err)
	}

	seqs, rounds := make([]uint64, 20), uint64(0)
	add := func() {
		for n := range seqs {
			id := fmt.Sprint("stream ", n)
			mustAppend(t, s, newAppend(tok, id, seqs[n], "x"))
			a := newAppend(otherTok, id, rounds, "-")
			a.Stream.Shard = other
			mustAppend(t, s, a)
			seqs[n]++
		}
		rounds++
	}
	wantAll := func(what string, of func(n int) int) {
		t.Helper()
		for _, limit := range []int{1, 3, 0} {
			got := map[string]int{}
			for slice := range journal.Slices {
				for next, more := journal.Offset(""), true; more; {
					page, err := s.Tail(t.Context(), journal.Slice{Type: shard.Type, Index: slice}, next, limit)
					if err != nil {
						t.Fatal(err)
					}
					for _, e := range page.Events {
						got[e.ID]++
						if string(e.Payload) != "x" {
							t.Errorf("got an event %q of another type", e.Payload)
						}
					}
					next, more = page.Next, page.More
				}
			}

			for n := range seqs {
				if id := fmt.Sprint("stream ", n); got[id] != of(n) {
					t.Errorf("%s, limit %d: got %d events of %s, want %d", what, limit, got[id], id, of(n))
				}
			}
		}
	}
	for range 5 {
		add()
	}

	wantAll("at first", func(int) int { return 5 })
	forget := newAppend(tok, "stream 3", seqs[3], "x")
	forget.Forget = true
	mustAppend(t, s, forget)
	seqs[3]++
	wantAll("after a stream has begun anew", func(n int) int {
		if n == 3 {
			return 1
		}
		return 5
	})
	for range 40 { // more stretches than are remembered
		add()
	}

	wantAll("later", func(n int) int {
		if n == 3 {
			return 41
		}
		return 45
	})
	if n := len(s.stretches.all); n != maxStretches {
		t.Errorf("got %d stretches in memory, want %d", n, maxStretches)
	}
}

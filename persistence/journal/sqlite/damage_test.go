package sqlite

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// names reports that err is about the stream and event.
func names(err error, id string, seq uint64) bool {
	e, ok := errors.AsType[*journal.CorruptError](err)
	return ok && e.Stream.ID == id && e.Seq == seq && errors.Is(err, journal.ErrCorrupt) && !errors.Is(err, journal.ErrUnavailable)
}

func TestDamagedRowFailsItsStreamAndNoOther(t *testing.T) {
	slowtest.Skip(t)
	read := func(s *Store, _ journal.Token) error {
		st := journal.Stream{Shard: shard, ID: "a"}
		page, err := s.Read(t.Context(), st, 0, 0)
		if err == nil {
			err = page.Check(st, 0)
		}
		return err
	}
	add := func(s *Store, tok journal.Token, command string) error {
		bad, good := newAppend(tok, "a", 3, "4"), newAppend(tok, "b", 3, "4")
		bad.Command = &journal.Command{ID: command}
		r := commit(t.Context(), s.writer, bad, good)
		if r[1].Err != nil {
			t.Errorf("beside it in the group: %v", r[1].Err)
		}
		batch := &appendWork{batch: []journal.Append{bad, newAppend(tok, "b", 4, "5")}}
		s.writer.commit(t.Context(), []*job{{work: batch, done: make(chan struct{})}})
		if batch.results[1].Err != nil || fmt.Sprint(batch.results[0].Err) != fmt.Sprint(r[0].Err) {
			t.Errorf("beside it in a batch: %+v", batch.results)
		}
		return r[0].Err
	}
	for _, tt := range []struct {
		name, statement string
		do              func(*Store, journal.Token) error
		seq             uint64
	}{
		{"a version that is none", "UPDATE events SET version='?' WHERE pid='a' AND seq=2", read, 2},
		{"a version out of its range", "UPDATE events SET version=70000 WHERE pid='a' AND seq=2", read, 2},
		{"a token that is none", "UPDATE events SET activation=-1 WHERE pid='a' AND seq=3", read, 3},
		{"an event that is gone", "DELETE FROM events WHERE pid='a' AND seq=2", read, 2},
		{"a number that is none", "UPDATE events SET seq='?' WHERE pid='a' AND seq=3", read, 3},
		{"an end that is none", "UPDATE events SET seq='?' WHERE pid='a' AND seq=3", func(s *Store, tok journal.Token) error { return add(s, tok, "new") }, 0},
		{"a record that is torn", "UPDATE command SET hash=x'00' WHERE pid='a'", func(s *Store, tok journal.Token) error { return add(s, tok, "c") }, 0},
		{"a record that is torn, read", "UPDATE command SET hash=x'00' WHERE pid='a'", func(s *Store, _ journal.Token) error {
			_, _, err := s.Command(t.Context(), journal.Stream{Shard: shard, ID: "a"}, "c")
			return err
		}, 0},
		{"a snapshot of no event", "UPDATE snapshot SET seq='?' WHERE pid='a'", func(s *Store, _ journal.Token) error {
			_, _, err := s.Snapshot(t.Context(), journal.Stream{Shard: shard, ID: "a"})
			return err
		}, 0},
		{"a tail over it", "UPDATE events SET version='?' WHERE pid='a' AND seq=2", func(s *Store, _ journal.Token) error {
			_, err := s.Tail(t.Context(), journal.SliceOf("account", "a"), "", 0)
			return err
		}, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, tok := idle(t)
			first := newAppend(tok, "a", 0, "1", "2", "3")
			first.Command, first.Snapshot = &journal.Command{ID: "c"}, &journal.Snapshot{Seq: 1, Payload: []byte("s")}
			mustCommit(t, s, first, newAppend(tok, "b", 0, "1", "2", "3"))
			execSQL(t, s.cfg.Path, tt.statement)
			if err := tt.do(s, tok); !names(err, "a", tt.seq) {
				t.Errorf("got %v, want that account/a is damaged at %d", err, tt.seq)
			}
			if n := length(t, s, "b"); n < 3 {
				t.Errorf("the other stream: got %d events, want 3 and more", n)
			}
		})
	}
}

// TestDamagedPageAffectsOnlyItsRows: a piece of the file that the
// disk lost.
func TestDamagedPageAffectsOnlyItsRows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.db")
	s := openStore(t, Config{Path: path})
	tok := claim(t, s)
	const streams = 50
	id := func(n int) string { return fmt.Sprint("entity-", n) }
	for n := range streams {
		mustAppend(t, s, newAppend(tok, id(n), 0, "payload-of-"+id(n)+strings.Repeat("x", 1500)))
	}

	closed(t, s)
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	const page = 4096
	at := bytes.Index(content, []byte("payload-of-"+id(25)))
	if at < 0 {
		t.Fatal("the payload is not in the file")
	}

	clear(content[at/page*page : at/page*page+page])
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, Config{Path: path})
	lost := 0
	for n := range streams {
		_, err := s.Read(t.Context(), journal.Stream{Shard: shard, ID: id(n)}, 0, 0)
		switch {
		case names(err, id(n), 1):
			lost++
		case err != nil:
			t.Errorf("%s: %v", id(n), err)
		default:
			mustAppend(t, s, newAppend(tok, id(n), 1, "more"))
		}
	}

	if lost == 0 || lost > 4 {
		t.Errorf("got %d streams that are damaged, want those of one page", lost)
	}
}

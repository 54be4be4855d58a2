//go:build postgres

package postgres_test

import (
	"errors"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

func TestDamagedRowFailsItsStreamAndNoOther(t *testing.T) {
	read := func(s *postgres.Store, _ journal.Token) error {
		_, err := s.Read(t.Context(), journal.Stream{Shard: account, ID: "a"}, 0, 0)
		return err
	}
	for _, tt := range []struct {
		name, table, change string
		do                  func(*postgres.Store, journal.Token) error
		seq                 uint64
	}{
		{"a version out of its range", "events", "SET version = 70000 WHERE pid = 'a' AND seq = 2", read, 2},
		{"a token that is none", "events", "SET activation = -1 WHERE pid = 'a' AND seq = 3", read, 3},
		{"a tail over it", "events", "SET version = -1 WHERE pid = 'a' AND seq = 2", func(s *postgres.Store, _ journal.Token) error {
			_, err := s.Tail(t.Context(), journal.SliceOf("account", "a"), "", 0)
			return err
		}, 2},
		{"a snapshot of no event", "snapshot", "SET seq = -1 WHERE pid = 'a'", func(s *postgres.Store, _ journal.Token) error {
			_, _, err := s.Snapshot(t.Context(), journal.Stream{Shard: account, ID: "a"})
			return err
		}, 0},
		{"a record that is torn", "command", "SET hash = '' WHERE pid = 'a'", func(s *postgres.Store, _ journal.Token) error {
			_, _, err := s.Command(t.Context(), journal.Stream{Shard: account, ID: "a"}, "c")
			return err
		}, 0},
		{"a record that is torn, at the next command", "command", "SET hash = '' WHERE pid = 'a'", func(s *postgres.Store, tok journal.Token) error {
			bad := adding(tok, "a", 3, "4")
			bad.Command = &journal.Command{ID: "c"}
			r := s.Append(t.Context(), []journal.Append{bad, adding(tok, "b", 3, "4"), adding(tok, "c", 7, "a gap")})
			if _, conflict := errors.AsType[*journal.ConflictError](r[2].Err); r[1].Err != nil || !conflict {
				t.Errorf("beside it: %v and %v, want none and a conflict", r[1].Err, r[2].Err)
			}
			return r[0].Err
		}, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			schema := freshSchema(t)
			s := closing(t, open(t, postgres.Config{Schema: schema}))
			tok := claimed(t, s, 1)
			first := adding(tok, "a", 0, "1", "2", "3")
			first.Command, first.Snapshot = &journal.Command{ID: "c"}, &journal.Snapshot{Seq: 1, Payload: []byte("s")}
			for _, a := range []journal.Append{first, adding(tok, "b", 0, "1", "2", "3")} {
				mustAppend(t, s, a)
			}

			execSQL(t, "UPDATE "+quoted(schema, tt.table)+" "+tt.change)
			err := tt.do(s, tok)
			if e, ok := errors.AsType[*journal.CorruptError](err); !ok || e.Stream.ID != "a" || e.Seq != tt.seq || errors.Is(err, journal.ErrUnavailable) {
				t.Errorf("got %v, want that account/a is damaged at %d", err, tt.seq)
			}
			if got := textsOf(t, s, "b"); len(got) < 3 {
				t.Errorf("the other stream: got %v, want 3 events and more", got)
			}
		})
	}
}

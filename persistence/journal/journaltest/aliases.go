package journaltest

import (
	"errors"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func wantRecord(t *testing.T, j journal.Streams, a journal.Append, want *journal.Command) {
	t.Helper()
	got, found, err := j.Command(t.Context(), a.Stream, want.ID)
	if !found || err != nil || got.Hash != want.Hash || string(got.Reply) != string(want.Reply) {
		t.Fatalf("got %+v, %t, %v, want the record %+v", got, found, err, want)
	}
}

func wantTaken(t *testing.T, err error, id string) {
	t.Helper()
	if d := (*journal.DuplicateError)(nil); !errors.As(err, &d) || d.Recorded.ID != id {
		t.Fatalf("got %v, want a DuplicateError for %q", err, id)
	}
}

func checkAlias(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	for _, prefix := range []string{"", journal.KeepPrefix} {
		id := "stream-" + prefix
		aliased := func(expected uint64, commandID, alias string) journal.Append {
			a := newAppend(tok, id, expected, commandID)
			a.Command, a.Alias = command(commandID, "reply"), command(prefix+alias, "of "+commandID)
			return a
		}

		// Stores may have special statements for a known stream and for a durable state.
		for n, name := range []string{"a", "b", "c"} {
			a := aliased(uint64(n), name, "key-"+name)
			a.Forget = name == "c"
			mustAppend(t, j, a)
			wantRecord(t, j, a, a.Command)
			wantRecord(t, j, a, a.Alias)
		}

		refused := aliased(3, "d", "key-a")
		results := j.Append(t.Context(), []journal.Append{refused, aliased(3, "e", "key-e"), aliased(4, "f", "key-e"), aliased(4, "a", "key-g")})
		wantTaken(t, results[0].Err, prefix+"key-a")
		wantTaken(t, results[2].Err, prefix+"key-e")
		wantTaken(t, results[3].Err, "a")
		if results[1].Err != nil || results[1].Seq != 4 {
			t.Errorf("got %+v for an append with new IDs, want seq 4", results[1])
		}
		if _, found, err := j.Command(t.Context(), refused.Stream, "d"); found || err != nil {
			t.Errorf("got %t, %v for a command whose alias is taken, want no record", found, err)
		}
		if _, found, err := j.Command(t.Context(), refused.Stream, journal.KeepPrefix+"key-g"); found || err != nil {
			t.Errorf("got %t, %v for the long-lived alias of a duplicate, want no record", found, err)
		}
	}
}

func checkRenewal(t *testing.T, open Open) {
	j := openHandle(t, open)
	a := newAppend(claim(t, j, shard(0), 1, 1), "a", 0, "1")
	a.Command = command("c", "reply")
	mustAppend(t, j, a)

	for _, id := range []string{"c", "c", "missing"} {
		if err := j.RenewCommand(t.Context(), a.Stream, id); err != nil {
			t.Fatalf("renewing %q: %v", id, err)
		}
	}
	wantRecord(t, j, a, a.Command)
	if _, found, err := j.Command(t.Context(), a.Stream, "missing"); found || err != nil {
		t.Errorf("got %t, %v for a missing record that was renewed, want none", found, err)
	}
}

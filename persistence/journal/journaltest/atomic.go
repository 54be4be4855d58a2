package journaltest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func openTransactor(t *testing.T, open Open) journal.Journal {
	t.Helper()
	j := openHandle(t, open)
	condition := journal.Append{Stream: journal.Stream{Shard: shard(2), ID: "probe"}, Token: claim(t, j, shard(2), 1, 1)}
	if err := journal.AppendAtomic(t.Context(), j, []journal.Append{condition}); errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err) // transactions are optional
	} else if err != nil {
		t.Fatal(err)
	}
	return j
}

func isError[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

func checkAtomicWrite(t *testing.T, open Open) {
	owner, writer := openTransactor(t, open), openTransactor(t, open)
	here, there := claim(t, owner, shard(0), 1, 1), claim(t, writer, shard(1), 1, 1)
	other := func(expected uint64, events ...string) journal.Append {
		a := newAppend(there, "b", expected, events...)
		a.Stream.Shard = shard(1)
		return a
	}
	want := func(what string, fits func(error) bool, a, b []string, batch ...journal.Append) {
		t.Helper()
		if err := journal.AppendAtomic(t.Context(), writer, batch); !fits(err) {
			t.Fatalf("%s: got %v", what, err)
		}
		page, err := writer.Read(t.Context(), other(0).Stream, 0, 0)
		if got := readTexts(t, owner, "a"); err != nil || !slices.Equal(got, a) || len(page.Events) != len(b) {
			t.Fatalf("%s: got %q and %d events (%v), want %q and %q", what, got, len(page.Events), err, a, b)
		}
	}
	stored, one := func(err error) bool { return err == nil }, []string{"1"}
	first := newAppend(here, "a", 0, "1")
	first.Command = &journal.Command{ID: "k", Reply: []byte("done")}
	want("with the token of another node", stored, one, one, first, other(0, "1"))
	want("the last is misplaced", isError[*journal.ConflictError], one, one, newAppend(here, "a", 1, "2"), other(0, "2"))
	want("the first is misplaced", isError[*journal.ConflictError], one, one, newAppend(here, "a", 0, "2"), other(1, "2"))
	first.Expected = 1
	want("a recorded command", isError[*journal.DuplicateError], one, one, first, other(1, "2"))
	want("a condition that fails", isError[*journal.ConflictError], one, one, newAppend(here, "a", 0), other(1, "2"))
	want("one stream twice", isError[*journal.InvalidError], one, one, other(1, "2"), other(2, "3"))
	two := []string{"1", "2"}
	want("a condition that holds", stored, one, two, newAppend(here, "a", 1), other(1, "2"))
	mustAppend(t, owner, newAppend(here, "a", 1, "2"))
	state := other(2, "3")
	state.Forget = true
	want("a state is not replaced alone", isError[*journal.ConflictError], two, two, newAppend(here, "a", 1, "3"), state)
	three := []string{"1", "2", "3"}
	want("a state is replaced", stored, three, one, newAppend(here, "a", 2, "3"), state)
	mustAppend(t, owner, newAppend(here, "a", 3, "4")) // the owner continues after the other handle's write
	four := []string{"1", "2", "3", "4"}
	claim(t, owner, shard(0), 1, 1)
	want("one token is stale", isError[*journal.FencedError], four, one, newAppend(here, "a", 4, "5"), other(3, "4"))
	want("the token of a condition is stale", isError[*journal.FencedError], four, one, newAppend(here, "a", 4), other(3, "4"))
}

// checkAtomicCommands writes command records before the events of the same stream.
func checkAtomicCommands(t *testing.T, open Open) {
	j := openTransactor(t, open)
	token := claim(t, j, shard(0), 1, 1)
	record := func(id string, expected uint64, events ...string) journal.Append {
		a := newAppend(token, "a", expected, events...)
		a.Command = &journal.Command{ID: id, Reply: []byte(id)}
		return a
	}
	write := func(batch ...journal.Append) error { return journal.AppendAtomic(t.Context(), j, batch) }
	if err := write(newAppend(token, "b", 0, "1"), record("k1", 0), record("k2", 0), record("k3", 0, "1", "2")); err != nil {
		t.Fatal(err)
	}
	if err := write(record("k4", 2), record("k2", 2), newAppend(token, "a", 2, "3")); !isError[*journal.DuplicateError](err) {
		t.Errorf("a recorded command after a new one: got %v, want a DuplicateError", err)
	}
	if err := write(record("k4", 2), record("k4", 2, "3")); !isError[*journal.InvalidError](err) {
		t.Errorf("one command twice: got %v, want an InvalidError", err)
	}

	replacing := newAppend(token, "a", 2, "3")
	replacing.Forget = true
	if err := write(record("k5", 2), replacing); err != nil {
		t.Fatal(err)
	}

	for id, want := range map[string]bool{"k1": true, "k2": true, "k3": true, "k4": false, "k5": true} {
		if cmd, ok, err := j.Command(t.Context(), replacing.Stream, id); err != nil || ok != want || (ok && string(cmd.Reply) != id) {
			t.Errorf("command %s: got %q, %v, %v; want found to be %v", id, cmd.Reply, ok, err, want)
		}
	}

	if page, err := j.Read(t.Context(), replacing.Stream, 0, 0); err != nil || page.Forgotten != 2 || len(page.Events) != 1 {
		t.Errorf("got %+v, %v; want one event after two forgotten ones", page, err)
	}
}

// checkAtomicRace lets two writers compete for each pair of streams, in opposite orders. The writes of a third
// always fail.
func checkAtomicRace(t *testing.T, open Open) {
	handles := []journal.Journal{openTransactor(t, open), openTransactor(t, open)}
	token := claim(t, handles[0], shard(0), 1, 1)
	const pairs, rounds = 4, 5
	for round := range uint64(rounds) {
		var wg sync.WaitGroup
		for n := range 3 * pairs {
			wg.Go(func() {
				text, j := fmt.Sprint(n), handles[n%2]
				batch := []journal.Append{newAppend(token, fmt.Sprint("a", n/3), round, text), newAppend(token, fmt.Sprint("b", n/3), round, text)}
				switch n % 3 {
				case 1:
					slices.Reverse(batch)
				case 2:
					batch[1].Expected += 7
				}
				if err := journal.AppendAtomic(t.Context(), j, batch); err != nil && !isError[*journal.ConflictError](err) {
					t.Errorf("writer %d: %v", n, err)
				}
			})
		}
		wg.Wait()
	}

	for n := range pairs {
		if a, b := readTexts(t, handles[0], fmt.Sprint("a", n)), readTexts(t, handles[0], fmt.Sprint("b", n)); len(a) != rounds || !slices.Equal(a, b) {
			t.Errorf("pair %d: got %q and %q, want %d equal events", n, a, b, rounds)
		}
	}
}

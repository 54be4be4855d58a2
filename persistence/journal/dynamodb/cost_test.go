package dynamodb

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

const costPage = "../../../docs/internals/store-operations.md"

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestCostOfOperations checks the manual's table of operations.
func TestCostOfOperations(t *testing.T) {
	f := newFake()
	open := func(change func(*Config)) *Store {
		return f.open(t, func(c *Config) {
			c.pieces = 0
			if change != nil {
				change(c)
			}
		})
	}
	s, reader, plain := open(nil), open(nil), open(func(c *Config) { c.NoTail = true })
	tok := claim(t, s, 1)
	cost := func(operation func()) units {
		f.billed()
		operation()
		return f.billed()
	}
	seqs := map[string]uint64{}
	next := func(id string) journal.Append {
		seqs[id] += 3
		return adds(tok, id, seqs[id]-3, "one", "two", "three")
	}
	// appended returns the cost of the last of three appends.
	appended := func(s *Store, id string, change func(*journal.Append)) (u units) {
		for range 3 {
			a := next(id)
			change(&a)
			u = cost(func() { must(t, s, a) })
		}
		return u
	}
	offsets := map[*Store]journal.Offset{}
	tail := func(s *Store, want int) units {
		return cost(func() {
			page, err := s.Tail(t.Context(), stream("a").Slice(), offsets[s], 0)
			offsets[s] = page.Next
			if err != nil || len(page.Events) != want || page.More {
				t.Fatalf("Tail: got %d events, more: %v (%v); want %d and the end", len(page.Events), page.More, err, want)
			}
		})
	}
	base := appended(plain, "plain", func(*journal.Append) {})
	got := map[string]units{"Appending any number of events, including a snapshot": base}
	got["Extra for a command ID"] = appended(plain, "keyed", func(a *journal.Append) { a.Command = &journal.Command{ID: fmt.Sprint(a.Expected)} }).minus(base)
	got["Extra for replacing a snapshot or durable state, per KB of the old one"] = appended(plain, "state", func(a *journal.Append) { a.Forget = true }).minus(base)
	got["Extra if projections are enabled"] = appended(s, "a", func(*journal.Append) {}).minus(base)
	got["Extra in a transaction, per entity"] = cost(func() {
		if err := plain.AppendAtomic(t.Context(), []journal.Append{next("plain"), next("keyed")}); err != nil {
			t.Fatal(err)
		}
	}).times(0.5).minus(base)
	tail(s, 9)
	tail(reader, 9)
	must(t, s, next("a"))
	got["First projection that reads an append"] = tail(s, 3)
	got["Each further projection"] = tail(reader, 3)
	got["Poll that finds no event"] = tail(reader, 0)
	position := overwrites(tok, 0, "position")
	position.Stream.ID = "position"
	mustOverwrite(t, s, position, 1)
	position.Expected, position.Forget = 1, true
	got["Storing the position of a projection in the journal, per batch"] = cost(func() { mustOverwrite(t, s, position, 1) })
	claim(t, s, 2)
	load := func() {
		if _, err := s.Load(t.Context(), stream("a")); err != nil {
			t.Fatal(err)
		}
	}
	first := cost(load)
	got["Loading an entity with up to 4 KB of events and no snapshot"] = cost(load)
	got["Extra for the first load by a new owner, even without a history"] = first.minus(cost(load))

	page := readText(t, costPage)
	for operation, u := range got {
		row := fmt.Sprintf("| %s | %v | %v |", operation, u.write, u.read)
		if !strings.Contains(page, "\n"+row+"\n") {
			t.Errorf("the manual lacks the row\n%s", row)
		}
	}

	_, table, _ := strings.Cut(page, "| Operation | Write units | Read units |\n|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	if rows := strings.Count(table, "\n") + 1; rows != len(got) {
		t.Errorf("the manual has %d operations, and the test counts %d", rows, len(got))
	}
}

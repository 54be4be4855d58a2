package journaltest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkListIDs tests journal.ListIDs.
func checkListIDs(t *testing.T, open Open) {
	j := openHandle(t, open)
	ids := []string{"a", "a b", "a%", "a/1", "a/2", "a/é", "a/😀", "a0", "a_", "B", "é"}
	for _, typ := range []string{"orde", "order", "order#reminders"} {
		sh := journal.Shard{Type: typ}
		tok := claim(t, j, sh, 1, 1)
		for _, id := range ids {
			if typ != "order" {
				id += " of " + typ
			}
			a := newAppend(tok, id, 0, "1", "2")
			a.Stream = journal.Stream{Shard: sh, ID: id}
			mustAppend(t, j, a)
		}
		if typ == "order" { // a stream is listed even if all its events were deleted
			mustAppend(t, j, journal.Append{Stream: journal.Stream{Shard: sh, ID: "a0"}, Token: tok, Expected: 2, Forget: true})
		}
	}

	slices.Sort(ids)
	for _, prefix := range []string{"", "a/", "a%", "a_", "b", "é", "😀"} {
		want := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !strings.HasPrefix(id, prefix) })
		for _, limit := range []int{3, 0} {
			if got, err := allIDs(t, j, prefix, limit); err != nil || !slices.Equal(got, want) {
				t.Errorf("prefix %q, limit %d: got %q, %v; want %q", prefix, limit, got, err, want)
			}
		}
	}
}

// allIDs reads all pages. It sorts the IDs only if the store returns them unordered.
func allIDs(t *testing.T, j journal.Journal, prefix string, limit int) (ids []string, err error) {
	for next := journal.Cursor(""); ; {
		page, err := journal.ListIDs(t.Context(), j, "order", prefix, next, limit)
		if err != nil {
			return nil, err
		}
		if limit > 0 && len(page.IDs) > limit {
			return nil, fmt.Errorf("a page has %d IDs", len(page.IDs))
		}
		ids = append(ids, page.IDs...)
		if page.Scanned {
			slices.Sort(ids)
		}
		next = page.Next
		if next == "" {
			return ids, nil
		}
	}
}

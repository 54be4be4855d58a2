package journaltest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkLister tests the methods of journal.Lister.
func checkLister(t *testing.T, open Open) {
	j := openHandle(t, open)
	if got := listStreams(t, j, 1); len(got) != 0 {
		t.Fatalf("an empty store lists %v", got)
	}

	// The names contain characters that a store may have to escape in its keys.
	var want []string
	for _, typ := range []string{"account", "other/%25", "%zzz"} {
		sh := journal.Shard{Type: typ}
		tok := claim(t, j, sh, 1, 1)
		for n := range 3 {
			st := journal.Stream{Shard: sh, ID: fmt.Sprint("a/", n)}
			want = append(want, typ+" "+st.ID)
			a := newAppend(tok, st.ID, 0, "1", "2")
			a.Stream = st
			mustAppend(t, j, a)
			mustAppend(t, j, journal.Append{Stream: st, Token: tok, Expected: 2, Forget: true})
		}

		quiet := journal.Stream{Shard: sh, ID: "only commands"}
		want = append(want, typ+" "+quiet.ID)
		for _, id := range []string{"b", "a"} {
			mustAppend(t, j, journal.Append{Stream: quiet, Token: tok, Command: &journal.Command{ID: id, Hash: [16]byte{1, 15: 2}, Reply: []byte("none " + id)}})
		}

		a := newAppend(tok, quiet.ID, 0, "1", "2", "3")
		a.Stream, a.Command = quiet, &journal.Command{ID: "c", Reply: []byte("at 3")}
		mustAppend(t, j, a)
	}

	slices.Sort(want)
	for _, limit := range []int{1, 2, 0} {
		if got := listStreams(t, j, limit); !slices.Equal(got, want) {
			t.Errorf("limit %d: got streams %q, want %q", limit, got, want)
		}

		records := map[string]journal.Command{}
		last := uint64(0)
		next := journal.Cursor("")
		for more := true; more; {
			page, err := j.ListCommands(t.Context(), stream("only commands"), next, limit)
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range page.Commands {
				kept, ok, err := j.Command(t.Context(), stream("only commands"), c.ID)
				if err != nil || !ok || formatCommand(kept) != formatCommand(c) || c.Seq < last {
					t.Errorf("limit %d: got %s after %d, the store has %s, %v, %v", limit, formatCommand(c), last, formatCommand(kept), ok, err)
				}
				if _, again := records[c.ID]; again {
					t.Errorf("limit %d: command %s is listed twice", limit, c.ID)
				}
				records[c.ID], last = c, c.Seq
			}
			next, more = page.Next, page.More
		}

		if got := slices.Sorted(maps.Keys(records)); !slices.Equal(got, []string{"a", "b", "c"}) {
			t.Errorf("limit %d: got commands %q, want a, b and c", limit, got)
		}
	}

	if page, err := j.ListCommands(t.Context(), stream("nobody"), "", 0); err != nil || len(page.Commands) > 0 || page.More {
		t.Errorf("commands of a stream that is not there: got %v, %v", page, err)
	}

	checkListClaims(t.Context(), t, j)
	for _, err := range []error{
		second(j.ListStreams(t.Context(), "nonsense", 0)),
		second(j.ListCommands(t.Context(), stream("x"), "nonsense", 0)),
	} {
		if _, ok := errors.AsType[*journal.InvalidError](err); !ok {
			t.Errorf("a cursor from nowhere: got %v, want an InvalidError", err)
		}
	}
}

func second[T any](_ T, err error) error { return err }

func listStreams(t *testing.T, j journal.Journal, limit int) (out []string) {
	t.Helper()
	next := journal.Cursor("")
	for more := true; more; {
		page, err := j.ListStreams(t.Context(), next, limit)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range page.Streams {
			out = append(out, s.Type+" "+s.ID)
		}
		next, more = page.Next, page.More
	}
	slices.Sort(out)
	return out
}

func checkListClaims(ctx context.Context, t *testing.T, j journal.Journal) {
	t.Helper()
	for _, name := range []string{"b", "a"} {
		if _, swapped, err := j.SwapClaim(ctx, name, 0, journal.Claim{Generation: 1, Owner: "n"}); err != nil || !swapped {
			t.Fatalf("SwapClaim: got %v, %v", swapped, err)
		}
	}

	_, listsRows := journal.As[journal.RowLister](j)
	if listsRows { // other stores may list all rows as claims
		if err := journal.RecordOwner(ctx, j, "a", map[string]int{"account": 8}); err != nil {
			t.Fatal(err)
		}
	}

	if got, err := j.ListClaims(ctx); err != nil || !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("got claims %q, %v, want those of the clusters a and b", got, err)
	}
	if !listsRows {
		return
	}
	if got, err := journal.ListRows(ctx, j); err != nil || !slices.Equal(got, []string{"a", "b", journal.TypeRow("account")}) {
		t.Errorf("got arbiter rows %q, %v, want those of the clusters, and whose the accounts are", got, err)
	}
}

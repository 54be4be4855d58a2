package journaltest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// ownTypes calls journal.RecordOwner and returns the types that were refused.
func ownTypes(t *testing.T, j journal.Journal, cluster string, shards map[string]int) (refused []string) {
	t.Helper()
	err := journal.RecordOwner(t.Context(), j, cluster, shards)
	if err == nil {
		return nil
	}

	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		t.Fatalf("cluster %s: %v", cluster, err)
	}
	for _, one := range joined.Unwrap() {
		foreign, ok := errors.AsType[*journal.ForeignError](one)
		if !ok {
			t.Fatalf("cluster %s: %v", cluster, one)
		}
		if text := one.Error(); !strings.Contains(text, foreign.Type+" belongs to cluster "+foreign.Owners[0]) || !strings.Contains(text, "rename-cluster "+foreign.Owners[0]+" "+cluster) {
			t.Errorf("got %q, want the owner and the remedy in it", text)
		}
		refused = append(refused, foreign.Type)
	}
	return refused
}

func checkTypeOwnership(t *testing.T, open Open) {
	j := openHandle(t, open)
	long := strings.Repeat("ä", journal.MaxName/2)
	if got := ownTypes(t, j, "production", map[string]int{"account": 64, "a b/%": 8, long: 1}); got != nil {
		t.Fatalf("an empty store: got %q refused", got)
	}
	if got := ownTypes(t, j, "staging", map[string]int{"account": 64, "new": 8, long: 1}); !slices.Equal(got, []string{"account", long}) {
		t.Errorf("another cluster: got %q refused, want account and the long one", got)
	}
	// The refused cluster has written nothing.
	if got := ownTypes(t, j, "production", map[string]int{"account": 16, "new": 8}); got != nil {
		t.Errorf("the first cluster with a new type: got %q refused", got)
	}
	if got := ownTypes(t, j, "staging", map[string]int{"order": 64}); got != nil {
		t.Errorf("another cluster with a type of its own: got %q refused", got)
	}
	if o, err := journal.ReadOwnership(t.Context(), openHandle(t, open), "account"); err != nil || o.Cluster != "production" || o.Shards != 64 {
		t.Errorf("got %+v, %v, want production with the most shards there were, 64", o, err)
	}
}

// A store of the first release has events and claims, but no owners of types.
func checkTypesWithoutOwner(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 3, 1)
	mustAppend(t, j, newAppend(tok, "a", 0, "1"))
	if err := newFollower(j, 0).readUntil(t, 1); err != nil { // an event may appear a little later
		t.Fatal(err)
	}

	if _, swapped, err := j.SwapClaim(t.Context(), "production", 0, journal.Claim{Generation: 3, Owner: "a@a:1"}); err != nil || !swapped {
		t.Fatalf("claim: %v", err)
	}
	if got := ownTypes(t, j, "staging", map[string]int{"account": 64, "order": 64}); !slices.Equal(got, []string{"account"}) {
		t.Errorf("a cluster that never formed here: got %q refused, want account", got)
	}

	if got := ownTypes(t, j, "production", map[string]int{"account": 64}); got != nil {
		t.Errorf("the cluster that formed here: got %q refused", got)
	}
	// A tool from the first release mistakes the row for a cluster's row.
	o, err := journal.ReadOwnership(t.Context(), j, "account")
	if err != nil {
		t.Fatal(err)
	}
	if _, swapped, err := j.SwapClaim(t.Context(), journal.TypeRow("account"), o.Version, journal.Claim{Generation: 4, Owner: "holdfast journal copy"}); err != nil || !swapped {
		t.Fatal(err)
	}
	if got := ownTypes(t, j, "production", map[string]int{"account": 64}); got != nil {
		t.Errorf("after a copy by an old tool: got %q refused", got)
	}
}

// A program has renamed a type without declaring it.
func checkRenamedType(t *testing.T, open Open) {
	j := openHandle(t, open)
	if got := ownTypes(t, j, "production", map[string]int{"account": 8, "order": 8}); got != nil {
		t.Fatalf("an empty store: got %q refused", got)
	}
	mustAppend(t, j, newAppend(claim(t, j, shard(0), 3, 1), "a", 0, "1")) // event of an account
	var fresh, left []string
	if _, ok := journal.As[journal.Holder](j); ok {
		fresh, left = []string{"konto", "order"}, []string{"account"}
	}

	for _, tt := range []struct {
		cluster     string
		types       map[string]int
		fresh, left []string
	}{
		{"production", map[string]int{"konto": 8, "order": 8}, fresh, left},
		{"production", map[string]int{"account": 8, "konto": 8}, nil, nil},
		{"staging", map[string]int{"konto": 8}, nil, nil},
	} {
		gotFresh, gotLeft, err := journal.Renamed(t.Context(), j, tt.cluster, tt.types)
		if err != nil || !slices.Equal(gotFresh, tt.fresh) || !slices.Equal(gotLeft, tt.left) {
			t.Errorf("%s with %v: got %q without events and %q left, %v, want %q and %q", tt.cluster, tt.types, gotFresh, gotLeft, err, tt.fresh, tt.left)
		}
	}
}

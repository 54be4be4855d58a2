package archive_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func TestRenamedClusterKeepsItsTypes(t *testing.T) {
	s := filled(t)
	before, err := s.ReadClaim(t.Context(), "bank")
	if err != nil {
		t.Fatal(err)
	}

	types := map[string]int{"account": 64, "order": 8}
	if err := journal.RecordOwner(t.Context(), s, "bank", types); err != nil {
		t.Fatal(err)
	}
	if _, err := archive.RenameCluster(t.Context(), s, "bnak", "house", archive.Options{}); !errors.Is(err, archive.ErrNoCluster) {
		t.Errorf("a name with a slip: got %v, want ErrNoCluster", err)
	}

	moved, err := archive.RenameCluster(t.Context(), s, "bank", "house", archive.Options{})
	if err != nil || !slices.Equal(moved, []string{"account", "order"}) {
		t.Fatalf("got %q, %v, want both types", moved, err)
	}
	if err := journal.RecordOwner(t.Context(), s, "bank", types); err == nil {
		t.Error("the old name may still use the types")
	}
	if err := journal.RecordOwner(t.Context(), s, "bank", map[string]int{"old": 8}); err != nil {
		t.Errorf("the old name with another type: %v", err)
	}
	if err := journal.RecordOwner(t.Context(), s, "house", types); err != nil {
		t.Errorf("the new name: %v", err)
	}

	after, err := s.ReadClaim(t.Context(), "house")
	if err != nil || after.Generation < before.Generation || len(after.Voters) > 0 {
		t.Errorf("got row %+v, %v, want one after which generations are newer than %d", after, err, before.Generation)
	}
	if rows, err := archive.Clusters(t.Context(), s); err != nil || len(rows) != 1 || rows[0].Name != "house" {
		t.Errorf("got clusters %+v, %v, want house", rows, err)
	}
}

// A store of the first release says of no type whose it is.
func TestRenameIncludesTypesWithoutOwner(t *testing.T) {
	s := filled(t)
	if _, err := archive.RenameCluster(t.Context(), s, "bank", "house", archive.Options{}); err != nil {
		t.Fatal(err)
	}
	types := map[string]int{"account": 64}
	if err := journal.RecordOwner(t.Context(), s, "bank", types); err == nil {
		t.Error("the old name may still use the type")
	}
	if err := journal.RecordOwner(t.Context(), s, "house", types); err != nil {
		t.Errorf("the new name: %v", err)
	}
}

func TestRenamingLiveClusterRequiresForce(t *testing.T) {
	s := filled(t)
	row, err := s.ReadClaim(t.Context(), "bank")
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.SwapClaim(t.Context(), "bank", row.Version, journal.Claim{Generation: 9, Voters: []string{"a@a:1"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := archive.RenameCluster(t.Context(), s, "bank", "house", archive.Options{}); !errors.Is(err, archive.ErrAlive) {
		t.Errorf("got %v, want ErrAlive", err)
	}
	if _, err := archive.RenameCluster(t.Context(), s, "bank", "house", archive.Options{Force: true}); err != nil {
		t.Errorf("by force: %v", err)
	}
}

func TestCopyKeepsOwningCluster(t *testing.T) {
	from, to := filled(t), memory.New()
	types := map[string]int{"account": 64}
	if err := journal.RecordOwner(t.Context(), from, "bank", types); err != nil {
		t.Fatal(err)
	}
	if _, err := archive.Copy(t.Context(), from, to, archive.Options{}); err != nil {
		t.Fatal(err)
	}
	if _, err := archive.Resume(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	if err := journal.RecordOwner(t.Context(), to, "staging", types); err == nil {
		t.Error("staging may use production's copy without a word")
	}
	if o, err := journal.ReadOwnership(t.Context(), to, "account"); err != nil || o.Cluster != "bank" || o.Shards != 64 {
		t.Errorf("got %+v, %v, want bank's with 64 shards", o, err)
	}
}

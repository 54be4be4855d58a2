package persistence

import (
	"log/slog"
	"reflect"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// The keys of a map are data, so the messages about a snapshot's fields must not have them.
func TestSnapshotMessagesMaskKeys(t *testing.T) {
	type members map[string]struct{ Rank string }
	stored, written := `{"eve@example.com":{"Role":"admin"}}`, `{"eve@example.com":{"Rank":""}}`
	d, ok := jsondiff.Compare([]byte(stored), []byte(written), reflect.TypeFor[members]())
	if !ok {
		t.Fatal("the texts cannot be compared")
	}

	var unusable, newer strings.Builder
	(&hostedType{log: slog.New(slog.NewTextHandler(&unusable, nil))}).logUnusableSnapshot(t.Context(), journal.Stream{}, d, nil)
	(&hostedType{log: slog.New(slog.NewTextHandler(&newer, nil))}).logNewerSnapshot(t.Context(), journal.Stream{}, d)
	for _, got := range []string{unusable.String(), newer.String(), snapshotMismatchError(d).Error()} {
		if strings.Contains(got, "eve@") || !strings.Contains(got, "*.Role") {
			t.Errorf("got %q, want *.Role without the key", got)
		}
	}
}

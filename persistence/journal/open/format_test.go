package open_test

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/record/release"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// Tools reject a store that requires a newer release, even if its schema is unchanged.
func TestOpenRejectsNewerFormat(t *testing.T) {
	url := "sqlite://" + filepath.ToSlash(filepath.Join(t.TempDir(), "journal.sqlite"))
	s, err := open.Open(t.Context(), url, open.Config{Create: true})
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = s.SwapClaim(t.Context(), mark.FormatRow, 0, journal.Claim{Generation: release.Number + 1})
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}

	if _, err := open.Wait(t.Context(), url, open.Config{}); !errors.Is(err, mark.ErrNewerFormat) {
		t.Errorf("Wait: got %v, want ErrNewerFormat", err)
	}
	if _, err := open.ForReading(t.Context(), url); !errors.Is(err, mark.ErrNewerFormat) {
		t.Errorf("ForReading: got %v, want ErrNewerFormat", err)
	}
}

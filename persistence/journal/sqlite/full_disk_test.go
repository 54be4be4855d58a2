//go:build fulldisk

package sqlite

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// TestRealFullDiskKeepsCommits fills the file system at
// HOLDFAST_SMALL_DISK, which .ci/run mounts with a few megabytes, and frees some
// of it again.
func TestRealFullDiskKeepsCommits(t *testing.T) {
	dir := os.Getenv("HOLDFAST_SMALL_DISK")
	if dir == "" {
		t.Fatal("set HOLDFAST_SMALL_DISK to a directory on an empty file system of 8 MB; '.ci/run stores' does")
	}
	filler := filepath.Join(dir, "filler")
	if err := os.WriteFile(filler, make([]byte, 4<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(dir, "journal.db")
	s := openStore(t, Config{Path: path})
	tok := claim(t, s)
	var acked uint64
	body := strings.Repeat("x", 10_000)
	add := func() error {
		r := s.Append(t.Context(), []journal.Append{newAppend(tok, "a", acked, fmt.Sprint(acked)+body)})[0]
		if r.Err == nil {
			acked = r.Seq
		}
		return r.Err
	}
	const most = 8 << 20 / 10_000
	for err := add(); err == nil && acked < most; {
		err = add()
	}

	before := acked
	for range 5 {
		if err := add(); !errors.Is(err, journal.ErrUnavailable) || errors.Is(err, journal.ErrUnknown) {
			t.Fatalf("after %d appends: got %v, want ErrUnavailable", acked, err)
		}
	}

	if n := length(t, s, "a"); uint64(n) != before {
		t.Errorf("while it is full: got %d events, acknowledged were %d", n, before)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}

	for range 20 {
		if err := add(); err != nil {
			t.Fatalf("with room again: %v", err)
		}
	}

	closed(t, s)
	s = openStore(t, Config{Path: path})
	page, err := s.Read(t.Context(), journal.Stream{Shard: shard, ID: "a"}, 0, 0)
	if err == nil {
		err = page.Check(journal.Stream{Shard: shard, ID: "a"}, 0)
	}
	if err != nil || uint64(len(page.Events)) != acked {
		t.Errorf("opened again: got %d events %v, acknowledged were %d", len(page.Events), err, acked)
	}
	t.Logf("full disk: %d appends acknowledged before, %d after, none lost", before, acked-before)
}

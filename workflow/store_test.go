package workflow_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

func TestMoneyIsMovedOnAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "bank.db")
	bubble(t, func(t *testing.T) {
		store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := store.Close(); err != nil {
				t.Error(err)
			}
		})
		transfers := newType("transfer", move)
		w := newWorld(t, 2, store, accounts, transfers)
		fund(t, w.client, "alice", "bob")
		if got, err := transfers.Run(within(t, time.Minute), w.client, "1", transfer{"alice", "bob", 100}); got != 900 || err != nil {
			t.Errorf("got %d, %v, want 900", got, err)
		}

		last := w.Nodes[1]
		w.add(accounts, transfers)
		w.Kill(last)
		if got, err := transfers.Run(within(t, time.Minute), w.client, "2", transfer{"bob", "alice", 100}); got != 1000 || err != nil {
			t.Errorf("after a crash: got %d, %v, want 1000", got, err)
		}
	})
}

package persistence_test

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// narrowStore discards the snapshots of a bulkyState.
type narrowStore struct{ *memory.Store }

func (narrowStore) MaxAppend() int { return 30_000 }

// bulkyState has an encoding of 300 kB, and counts how often it is encoded.
type bulkyState struct{ encodings *atomic.Int32 }

func (s bulkyState) MarshalJSON() ([]byte, error) {
	if s.encodings != nil {
		s.encodings.Add(1)
	}
	return strconv.AppendQuote(nil, strings.Repeat("x", 300_000)), nil
}

func (*bulkyState) UnmarshalJSON([]byte) error { return nil }

// The interval between attempts depends on the size of the state, not on the store's limit.
func TestDiscardedSnapshotsAreSpaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var encodings atomic.Int32
		typ := persistence.NewType("account", func(bulkyState, int) bulkyState { return bulkyState{&encodings} })
		add := persistence.Handle(typ, "add", func(_ bulkyState, n int) ([]int, error) { return make([]int, n), nil }, func(bulkyState) int { return 0 })
		n := newNodeWith(t, "node-1", typ, narrowStore{memory.New()}, 1, persistence.BindOptions{})

		attempts := 0
		for range 20 {
			if _, err := add.Ask(withinAMinute(t), n, "a", 100); err != nil {
				t.Fatal(err)
			}
			if encodings.Swap(0) > 0 {
				attempts++
			}
		}

		if attempts != 2 {
			t.Errorf("got %d attempts in 2,000 events, want 2", attempts)
		}
	})
}

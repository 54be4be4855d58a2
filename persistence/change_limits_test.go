package persistence_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// An oversized command is rejected before any of its events is applied.
func TestOversizedCommandIsRejectedEarly(t *testing.T) {
	slowtest.Skip(t)
	type request struct{ Events, Bytes int }
	applied := 0
	lists := persistence.NewType("list", func(n int, _ string) int { applied++; return n + 1 })
	add := persistence.Handle(lists, "add", func(_ int, q request) ([]string, error) {
		return slices.Repeat([]string{strings.Repeat("x", q.Bytes)}, q.Events), nil
	}, func(n int) int { return n })
	n := newNode(t, "node-1", lists, memory.New(), 1)

	for want, q := range map[string]request{"1000 events; got 1001": {1001, 1}, "256 MiB": {1000, 1_000_000}} {
		_, err := add.Ask(t.Context(), n, "a", q)
		wantCode(t, err, sharding.TooLarge)
		if !contains(err, want) || applied > 0 {
			t.Errorf("got %v after %d events, want %q before any", err, applied, want)
		}
	}

	if got, err := add.Ask(t.Context(), n, "a", request{1000, 1}); got != 1000 {
		t.Errorf("at the limit: got %d, %v", got, err)
	}
}

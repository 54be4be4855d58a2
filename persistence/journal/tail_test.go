package journal_test

import (
	"hash/fnv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Offsets that are stored belong to these slices for ever.
func TestEntitySliceIsStable(t *testing.T) {
	for _, id := range []string{"", "a", "account-4711", "zürich", "\x00\xff", strings.Repeat("long", 64)} {
		h := fnv.New64a()
		_, _ = h.Write([]byte(id)) // cannot fail
		sum := h.Sum64()
		if got, want := journal.SliceOf("t", id).Index, int((sum^sum>>32)%64); got != want {
			t.Errorf("%q: got slice %d, want %d", id, got, want)
		}
	}
}

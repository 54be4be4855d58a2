//go:build system

package docs_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// The loop reports a rejection and an entity that does not exist, and repairs the others once, also in a second run.
func TestRepairLoopContinuesAfterRejection(t *testing.T) {
	typ, state := persistence.NewState[int]("order"), func(n int) int { return n }
	add := persistence.Update(typ, "add", func(n, by int) (int, error) { return n + by, nil }, state)
	persistence.Update(typ, "recalculate", func(n int, _ struct{}) (int, error) {
		if n < 0 {
			return 0, sharding.Reject("order-closed")
		}
		return n + 1, nil
	}, state)
	typ.Shards = 2

	d := &drill{T: t, dir: t.TempDir(), entities: []sharding.Entity{typ}}
	d.must(os.Symlink(buildtest.Program(t, "cmd/holdfast"), filepath.Join(d.dir, "holdfast")))
	d.env = append(os.Environ(), "PATH="+d.dir+":"+os.Getenv("PATH"))
	node := d.start("shop.db")
	for id, n := range map[string]int{"closed": -1, "open": 1} {
		_, err := add.Ask(t.Context(), node, id, n)
		d.must(err)
	}

	blocks, _ := fences(t, "how-to/operate-a-cluster.md", "sh")
	loop := blocks[slices.IndexFunc(blocks, func(b string) bool { return strings.Contains(b, "changed.txt") })]
	_, loop, _ = strings.Cut(loop, "> changed.txt\n")
	for range 2 {
		d.run(`printf 'closed\nmissing\nopen\n' > changed.txt`+"\n"+loop, "order-closed")
		if got := d.run("cat failed.txt"); got != "closed\nmissing\n" {
			t.Errorf("got the failed IDs %q, want closed and missing", got)
		}
		if n, err := add.Ask(t.Context(), node, "open", 0); err != nil || n != 2 {
			t.Errorf("got the count %d and %v, want 2", n, err)
		}
	}
}

//go:build system

package yeartest_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/internal/yeartest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

// lasting is a store that outlives its processes.
type lasting struct{ *memory.Store }

func (lasting) Close() error { return nil }

// seed is that of the quick tests, which are to find what a change breaks. Other seeds come with
// the stores that have a server.
const seed = 1

func TestMemoryStoreLastsForYears(t *testing.T) {
	slowtest.Skip(t)
	s := lasting{memory.New()}
	yeartest.Run(t, yeartest.Store{Seed: seed, Open: func(*testing.T) journal.Journal { return s }})
}

// With this seed, an account's interest becomes due two minutes before the account is checked.
func TestInterestDueJustBeforeCheck(t *testing.T) {
	s := lasting{memory.New()}
	yeartest.Run(t, yeartest.Store{Seed: 736606212321280929, Days: 120, Open: func(*testing.T) journal.Journal { return s }})
}

func TestFileLastsForYears(t *testing.T) {
	slowtest.Skip(t)
	dir, err := os.MkdirTemp("/dev/shm", "holdfast") //nolint:usetesting // it writes once a minute, for years
	if err != nil {
		dir = t.TempDir() // no Linux
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	yeartest.Run(t, yeartest.Store{Seed: seed, Open: func(t *testing.T) journal.Journal {
		s, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(dir, "journal.db")})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}})
}

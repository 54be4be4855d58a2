package yeartest

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Store is the store under test.
type Store struct {
	// Open opens the store, as a newly started process would. Every call must give access
	// to the same data. Open is called in a synctest bubble.
	Open func(t *testing.T) journal.Journal
	// SetClock sets the clock of the database server to the simulated time. Provide it if
	// the store uses the server's clock to expire recorded commands. If SetClock is nil,
	// the simulation instead sets the clocks of some nodes wrong by a few days.
	SetClock func(t *testing.T, now time.Time)
	// Move moves the store's data to another place, for example with a dump and restore. It
	// is called once, halfway through the simulation, while the store is closed. The test
	// then checks that the bank's view neither misses nor repeats events. Optional.
	Move func(t *testing.T)
	// Days to simulate. Defaults to two years.
	Days int
	// Seed of the random events. By default each run has another one.
	Seed uint64
}

// Retention is the time within which a command may be repeated. It is the default of all stores.
const Retention = 24 * time.Hour

// seedEnv is the variable with the seed of a run to repeat.
const seedEnv = "HOLDFAST_TEST_YEARS_SEED"

// Run simulates the years.
func Run(t *testing.T, s Store) {
	t.Helper()
	seed := s.Seed
	if seed == 0 {
		seed = rand.Uint64()
	}

	if text := os.Getenv(seedEnv); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s: %v", seedEnv, err)
		}
	}

	t.Logf("seed: %s=%d", seedEnv, seed)
	if s.Days == 0 {
		s.Days = 2 * 365
	}
	synctest.Test(t, func(t *testing.T) {
		l := &life{t: t, s: s, rng: rand.New(rand.NewPCG(seed, 0)), bank: newBank(), model: newModel()}
		l.run()
		t.Logf("%d processes, %d commands, %d repeated in time, %d later, %d transfers, %d months of interest",
			l.processes, len(l.model.commands), l.repeated, l.late, len(l.model.transfers), l.interest)
		if handled, again := l.bank.handled, l.bank.handledAgain; again > handled/20 {
			t.Errorf("the view got %d of %d events again, want only the few around a crash", again, handled)
		}
		if l.repeated == 0 || l.interest == 0 || len(l.model.transfers) == 0 {
			t.Error("too little has happened")
		}
	})
}

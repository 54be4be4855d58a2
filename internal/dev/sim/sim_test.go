package sim_test

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/sim"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

var (
	seed      = flag.Uint64("seed", 0, "run only the history of this seed")
	histories = flag.Int("histories", envInt("HOLDFAST_SIM_HISTORIES", 0), "number of histories; without it those of a few chosen seeds")
	slow      = flag.Duration("slow", time.Hour, "show histories that took longer than this to recover")
	first     = flag.Uint64("first", uint64(envInt("HOLDFAST_FIRST_SEED", 1)), "seed of the first history, with -histories")
)

// chosen seeds are played by default. Of eight planted bugs that were tried, the first twelve
// seeds catch seven, and so do these.
var chosen = []uint64{1, 3, 4, 5, 10}

func envInt(name string, def int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return def
}

func logger() *slog.Logger {
	if os.Getenv("HOLDFAST_TEST_LOG") == "" {
		return nil
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func TestInvariantsHoldUnderRandomFaults(t *testing.T) {
	slowtest.Skip(t)
	seeds := chosen[:slowtest.Size(1, len(chosen))]
	if *histories != 0 {
		seeds = nil
		for i := range uint64(*histories) {
			seeds = append(seeds, *first+i)
		}
	}

	if *seed != 0 {
		seeds = []uint64{*seed}
	}
	// Nodes come and go, and leave much behind.
	defer debug.SetGCPercent(debug.SetGCPercent(800))

	var total sim.Stats
	for _, s := range seeds {
		t.Run(fmt.Sprintf("seed=%d", s), func(t *testing.T) {
			r := sim.Run(t, sim.Options{Seed: s, Log: logger()})
			total.Add(r.Stats)
			if len(r.Violations) == 0 && *seed == 0 && r.Stats.SlowestHeal < *slow {
				return
			}
			for _, line := range r.Timeline {
				t.Log(line)
			}
			t.Logf("%+v", r.Stats)
			for _, v := range r.Violations {
				t.Error(v)
			}
			if t.Failed() {
				t.Logf("replay: go test ./internal/dev/sim -run TestInvariantsHoldUnderRandomFaults -seed %d", s)
			}
		})
	}

	t.Logf("%s", total)
	if len(seeds) < len(chosen) || total.Histories < len(seeds) { // a few histories need not reach every path
		return
	}
	for path, n := range map[string]int{
		"a batch of commands": total.CommandBatches, "a batch of transactions": total.TransactionBatches, "a failed batch": total.FailedBatches,
		"a transferred state": total.Transferred, "a write that the store rejects": total.Refused, "a call with an unknown outcome": total.Unknown,
	} {
		if n == 0 {
			t.Errorf("no history had %s", path)
		}
	}
}

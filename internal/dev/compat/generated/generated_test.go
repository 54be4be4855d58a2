//go:build system

package generated_test

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"runtime/debug"
	"strings"
	"testing"
)

var (
	seeds         = flag.String("seeds", "1-20", "the seeds to run, such as 1-100,250")
	shards        = flag.Int("shards", 1000, "the number of shards of each type, or 0 for a small, generated number")
	without       = flag.String("without", "", "features to leave out, separated by commas")
	explain       = flag.Bool("explain", false, "print each difference, and the nodes' warnings")
	timerPrograms = flag.Uint64("timer-programs", 20, "the number of programs in TestTimersInPlannedChanges")
	report        = flag.Bool("report", false, "print each program's differences as JSON instead of checking them")
)

// A planned change affects a program only in the documented ways.
func TestPlannedChanges(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	for part := range strings.SplitSeq(*seeds, ",") {
		var first, last uint64
		if n, _ := fmt.Sscanf(part, "%d-%d", &first, &last); n == 0 || first == 0 {
			t.Fatalf("invalid seeds %q", part)
		}

		for seed := first; seed <= max(first, last); seed++ {
			p := generate(seed, strings.Split(*without, ","), false)
			p.shards = cmp.Or(*shards, p.shards)
			checkProgram(t, p)
		}
	}
}

// If a type transfers its timers, by default or with TransferTimers, each one fires exactly once and never early. No
// exception applies.
func TestTimersInPlannedChanges(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	timers := 0
	for i := range *timerPrograms {
		p := generate(i+1, []string{"rearm"}, true)
		p.shards = cmp.Or(*shards, p.shards)
		t.Run(fmt.Sprint(p.seed), func(t *testing.T) {
			w := run(t, p, true)
			for _, m := range p.messages {
				got := w.traces[m.n]
				if m.how != "timer" || got.order == 0 || !p.transfersTimers(m.to.typ) {
					continue
				}

				timers++
				if got.starts != 1 || got.handlerErr != nil || got.started < got.sent {
					t.Errorf("%v: got timer %d of %v %v, want one run when it is due", p, m.n, m.to, got)
				}
			}
		})
	}

	t.Logf("checked %d timers", timers)
	if timers == 0 {
		t.Error("no program has started a timer")
	}
}

func checkProgram(t *testing.T, p *program) {
	counts := map[string]int{}
	if !t.Run(fmt.Sprint(p.seed), func(t *testing.T) { counts = findDifferences(t, p) }) {
		counts["failed-run/"+broken]++
	}

	if *report {
		line, err := json.Marshal(map[string]any{"Seed": p.seed, "Program": p.String(), "Differences": counts})
		if err != nil {
			t.Fatal(err)
		}
		fmt.Printf("%s\n", line)
		return
	}

	for key, n := range counts {
		if strings.HasSuffix(key, "/"+broken) {
			t.Errorf("seed %d (%v): got %s %d times, want only documented differences", p.seed, p, key, n)
		}
	}
}

// findDifferences runs a program on a single node, and then with its planned change.
func findDifferences(t *testing.T, p *program) map[string]int {
	steady := run(t, p, false)
	counts := map[string]int{}
	for key, n := range steady.differences(steady) {
		what, _, _ := strings.Cut(key, "/")
		counts[what+"/steady"] += n
	}

	w := run(t, p, true)
	if *explain {
		fmt.Println("#", strings.Join(w.warnings, "\n# "))
	}
	maps.Copy(counts, w.differences(steady))
	maps.DeleteFunc(counts, func(key string, _ int) bool { return strings.HasSuffix(key, "/policy") })
	return counts
}

package holdfasttest

import (
	"fmt"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStallByGoroutineStates(t *testing.T) {
	for states, want := range map[string]string{
		"select (durable)|sync.Mutex.Lock":         "",
		"semacquire|select (durable)":              "",
		"GC assist wait":                           "",
		"wait for GC cycle|chan receive":           "",
		"chan receive|stopping the world":          "",
		"IO wait|runnable":                         "",
		"a reason of a future runtime":             "",
		"chan receive|sync.RWMutex.RLock":          "outside of the run",
		"select|sleep (durable)":                   "outside of the run",
		"sync.WaitGroup.Wait, 2 minutes":           "outside of the run",
		"syscall":                                  "operating system",
		"IO wait|semacquire@internal/poll.runtime": "operating system",
	} {
		var text strings.Builder
		text.WriteString("goroutine 1 [running]:\nmain\n\ngoroutine 2 [running, synctest bubble 71]:\nother\n\n")
		for g := range strings.SplitSeq(states, "|") {
			state, function, _ := strings.Cut(g, "@")
			fmt.Fprintf(&text, "goroutine 3 [%s, synctest bubble 7]:\n%s()\n\n", state, function)
		}

		got := describeStall(parseStacks(text.String())["7"])
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", states, got, want)
		}
	}
}

// slowDumper returns a dumper whose dumps take a second, and their count.
func slowDumper(runs int64) (*dumper, *int) {
	count := new(int)
	d := &dumper{write: func([]byte) int {
		*count++
		time.Sleep(time.Second)
		return 0
	}}
	d.working.Store(runs)
	return d, count
}

// Eight slow runs all see every dump, and together spend a tenth of the time on them.
func TestSlowRunsShareDumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen [8]time.Time
		d, count := slowDumper(int64(len(seen)))

		received := 0
		for start := time.Now(); time.Since(start) < 100*time.Second; time.Sleep(lookEvery) {
			for run := range seen {
				if all, ok := d.tryDump(seen[run]); ok {
					seen[run] = all.started
					received++
				}
			}
		}

		if *count != 10 || received != 80 {
			t.Errorf("got %d dumps that were used %d times, want 10 and 80", *count, received)
		}
	})
}

func TestLeakCheckYieldsToOtherRuns(t *testing.T) {
	for runs, want := range map[int64]time.Duration{1: 2 * time.Second, 2: 11 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			d, count := slowDumper(runs)
			start := time.Now()
			d.awaitDump()
			d.awaitDump()

			if got := time.Since(start); got != want || *count != 2 {
				t.Errorf("%d runs: got %d dumps in %v, want 2 in %v", runs, *count, got, want)
			}
		})
	}
}

func TestConcurrentTestsShareGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(150))

	var c collector
	for _, step := range []struct{ add, want int }{{1, 800}, {1, 400}, {14, 100}, {-15, 800}, {-1, 150}} {
		c.addTests(step.add)
		if got := debug.SetGCPercent(step.want); got != step.want {
			t.Errorf("%d tests: got %d%%, want %d%%", c.tests, got, step.want)
		}
	}
}

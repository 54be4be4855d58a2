package stacks

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockerByGoroutineStates(t *testing.T) {
	for _, tt := range []struct{ other, states, want string }{
		{"running", "select (durable)|sync.Mutex.Lock", ""},
		{"select", "select (durable)|sync.Mutex.Lock", "sync.Mutex.Lock"},
		{"select", "semacquire|select (durable)", ""},
		{"select", "GC assist wait", ""},
		{"select", "wait for GC cycle|chan receive", ""},
		{"select", "chan receive|stopping the world", ""},
		{"select", "IO wait|runnable", ""},
		{"select", "a reason of a future runtime", ""},
		{"running", "chan receive|sync.RWMutex.RLock", "chan receive"},
		{"running", "select|sleep (durable)", "select"},
		{"running", "sync.WaitGroup.Wait, 2 minutes", "sync.WaitGroup.Wait"},
		{"running", "syscall", "syscall"},
		{"running", "IO wait|semacquire@internal/poll.runtime", "semacquire"},
	} {
		var text strings.Builder
		fmt.Fprintf(&text, "goroutine 1 [running]:\nmain\n\ngoroutine 2 [%s, synctest bubble 71]:\nother\n\n", tt.other)
		for g := range strings.SplitSeq(tt.states, "|") {
			state, function, _ := strings.Cut(g, "@")
			fmt.Fprintf(&text, "goroutine 3 [%s, synctest bubble 7]:\n%s()\n\n", state, function)
		}

		got := ""
		if g := parse(text.String()).Blocker("7"); g != nil {
			got = g.State
		}
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

// slowDumper returns a dumper whose dumps take a second, and their count.
func slowDumper(runs int64) (*Dumper, *int) {
	count := new(int)
	d := &Dumper{write: func([]byte) int {
		*count++
		time.Sleep(time.Second)
		return 0
	}}
	d.Working.Store(runs)
	return d, count
}

// Eight slow runs all see every dump, and together spend a tenth of the time on them.
func TestSlowRunsShareDumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen [8]time.Time
		d, count := slowDumper(int64(len(seen)))

		received := 0
		for start := time.Now(); time.Since(start) < 100*time.Second; time.Sleep(500 * time.Millisecond) {
			for run := range seen {
				if all, ok := d.TryDump(seen[run]); ok {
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
			d.AwaitDump()
			d.AwaitDump()

			if got := time.Since(start); got != want || *count != 2 {
				t.Errorf("%d runs: got %d dumps in %v, want 2 in %v", runs, *count, got, want)
			}
		})
	}
}

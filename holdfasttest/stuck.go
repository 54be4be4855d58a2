package holdfasttest

import (
	"fmt"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/stacks"
)

// watch detects a stalled run. It runs outside the bubble, because virtual time
// stalls with the run.
type watch struct {
	bubble  string
	began   atomic.Bool
	beats   atomic.Uint64
	history atomic.Pointer[history]
	left    string // describes leaked goroutines; read after the bubble exits

	// The bubble requests a list of its goroutines on wantsDump, and receives it on dumped.
	wantsDump chan struct{}
	dumped    chan []stacks.Goroutine
}

// beatEvery is virtual time, lookEvery real time.
const (
	beatEvery = 100 * time.Millisecond
	lookEvery = 500 * time.Millisecond
	// looks is the number of consecutive checks after which a run counts as stalled.
	looks = 4
)

func (w *watch) beat(done <-chan struct{}) {
	tick := time.NewTicker(beatEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			w.beats.Add(1)
		case <-done:
			return
		}
	}
}

// await returns the result of the run, or the reason why it is stalled. A slow
// machine cannot cause a false alarm: a run is stalled only if none of its
// goroutines is runnable and one is waiting for a lock or for something outside the bubble.
func (w *watch) await(ended <-chan string) string {
	stacks.Process.Working.Add(1)
	defer stacks.Process.Working.Add(-1)
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()

	var last uint64
	still := 0
	looked := time.Now() // an earlier dump is outdated, or has already been counted
	for {
		select {
		case failure := <-ended:
			return failure
		case <-w.wantsDump:
			w.dumped <- stacks.Process.AwaitDump().Bubbles[w.bubble]
			w.beats.Add(1) // waiting for the watch is not a stall
			continue
		case <-tick.C:
		}

		beats := w.beats.Load()
		if beats != last || !w.began.Load() {
			last = beats
			still = 0
			looked = time.Now()
			continue
		}

		all, ok := stacks.Process.TryDump(looked)
		if !ok {
			continue
		}
		looked = time.Now()

		why := describeStall(all.Blocker(w.bubble))
		still++
		if why == "" {
			still = 0
		}
		if still >= looks {
			return why + "\n" + w.history.Load().String()
		}
	}
}

// branchRemedy is added to the description of a goroutine that may be a branch.
const branchRemedy = "The branches of a workflow must wait for each other with Run.Await."

// describeStall describes the goroutine that keeps virtual time from advancing. It returns "" if g is nil.
func describeStall(g *stacks.Goroutine) string {
	var cause string
	switch {
	case g == nil:
		return ""
	case g.WaitsForSystem():
		cause = "waits for the operating system, for example for a socket: reach the application through Cluster.Client, " +
			"and replace other servers by functions in memory."
	case g.WaitsForLock():
		cause = "waits for a lock whose holder cannot continue, because such a wait stops virtual time. " + branchRemedy
	default:
		cause = fmt.Sprintf("waits for something that was made outside of the run (%s): make channels, timers and wait groups "+
			"inside the function that Run calls, or when the node starts. %s", g.State, branchRemedy)
	}
	return fmt.Sprintf("The run stands still. A goroutine %s It is here:\n\n%s\n", cause, g.Stack)
}

// endWithin is how long the program's goroutines may outlive their node.
const endWithin = 40 * time.Second

// awaitGoroutines waits for the other goroutines in the bubble to exit. It describes one that did not, or returns "".
func (w *watch) awaitGoroutines() string {
	for began := time.Now(); ; time.Sleep(time.Second) {
		synctest.Wait()
		w.wantsDump <- struct{}{}

		var left *stacks.Goroutine
		for _, g := range <-w.dumped {
			if g.IsDurable() { // after Wait, this excludes only the caller
				left = &g
			}
		}
		if left == nil {
			return ""
		}
		if time.Since(began) >= endWithin {
			return fmt.Sprintf("A goroutine started by the program or the test is still running %v after all nodes stopped. "+
				"It must exit when its node stops or its context is done. %s It is here:\n\n%s\n", endWithin, branchRemedy, left.Stack)
		}
	}
}

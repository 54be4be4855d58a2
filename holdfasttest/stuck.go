package holdfasttest

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"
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
	dumped    chan []goroutine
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
// goroutines is runnable and one is waiting for something outside the bubble.
func (w *watch) await(ended <-chan string) string {
	processDumper.working.Add(1)
	defer processDumper.working.Add(-1)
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
			w.dumped <- processDumper.awaitDump().bubbles[w.bubble]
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

		all, ok := processDumper.tryDump(looked)
		if !ok {
			continue
		}
		looked = time.Now()

		why := describeStall(all.bubbles[w.bubble])
		still++
		if why == "" {
			still = 0
		}
		if still >= looks {
			return why + "\n" + w.history.Load().String()
		}
	}
}

// describeStall describes the goroutine that keeps virtual time from advancing. It
// returns "" if there is none, or if any goroutine can continue, because the run
// may then just be slow.
func describeStall(bubble []goroutine) string {
	var waits *goroutine
	for _, g := range bubble {
		switch {
		case strings.Contains(g.state, "(durable)"), strings.Contains(g.state, "Mutex."):
			// It waits for another one of the bubble.
		case g.waitsForSystem(), strings.HasPrefix(g.state, "chan "), strings.HasPrefix(g.state, "select"), strings.HasPrefix(g.state, "sync."):
			waits = &g
		default:
			// It is runnable, or waits inside the runtime, for example for the garbage collector or a stack dump.
			return ""
		}
	}

	if waits == nil {
		return ""
	}
	cause := fmt.Sprintf("waits for something that was made outside of the run (%s): make channels, timers and wait groups inside the function that Run calls, or when the node starts", waits.state)
	if waits.waitsForSystem() {
		cause = "waits for the operating system, for example for a socket: reach the application through Cluster.Client, and replace other servers by functions in memory"
	}
	return fmt.Sprintf("The run stands still. A goroutine %s. It is here:\n\n%s\n", cause, waits.stack)
}

// waitsForSystem reports whether g waits for the operating system, or for a descriptor that another goroutine is using.
func (g goroutine) waitsForSystem() bool {
	return g.state == "IO wait" || g.state == "syscall" || (g.state == "semacquire" && strings.Contains(g.stack, "internal/poll."))
}

// endWithin is how long the program's goroutines may outlive their node.
const endWithin = 40 * time.Second

// awaitGoroutines waits for the other goroutines in the bubble to exit. It describes one that did not, or returns "".
func (w *watch) awaitGoroutines() string {
	for began := time.Now(); ; time.Sleep(time.Second) {
		synctest.Wait()
		w.wantsDump <- struct{}{}

		var left *goroutine
		for _, g := range <-w.dumped {
			if strings.Contains(g.state, "(durable)") { // after Wait, this excludes only the caller
				left = &g
			}
		}
		if left == nil {
			return ""
		}
		if time.Since(began) >= endWithin {
			return fmt.Sprintf("A goroutine started by the program or the test is still running %v after all nodes stopped. It must exit when its node stops or its context is done. It is here:\n\n%s\n", endWithin, left.stack)
		}
	}
}

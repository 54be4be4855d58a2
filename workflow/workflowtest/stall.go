package workflowtest

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/stacks"
)

// A branch that waits for a channel blocks its workflow after a virtual minute. Virtual time stops, however, while a goroutine
// waits for a lock or for a channel from outside the bubble. Only a goroutine outside the bubble can report that.

const (
	// lookEvery is real time. looks is the number of consecutive checks after which a branch counts as stalled.
	lookEvery = 500 * time.Millisecond
	looks     = 6
)

// stallWatch detects a branch that has stopped virtual time.
type stallWatch struct {
	// bubble is the number of the kit's bubble.
	bubble string
	// turns is the number of workflows with branches that are executing their own code.
	turns atomic.Int64
	// escape starts the watch of a kit that runs in its caller's bubble, and closed stops it.
	escape sync.Once
	closed atomic.Bool
}

// TurnHeld is called by package workflow when the turn of a branch starts or finishes.
func (p *process) TurnHeld(held bool) {
	w := &p.k.stalls
	if !held {
		w.turns.Add(-1)
		return
	}
	w.turns.Add(1)
	if p.k.calls == nil {
		w.escape.Do(w.startOutside)
	}
}

// startOutside starts a watch from inside the bubble. A cleanup is the only function that the runtime then runs outside of it.
func (w *stallWatch) startOutside() {
	runtime.AddCleanup(new([64]byte), func(w *stallWatch) {
		go func() {
			if stall := w.await(nil); stall != "" {
				panic(stall) // the test is inside the bubble, and can never return
			}
		}()
	}, w)
	runtime.GC()
}

// await blocks until done or the watch is closed, and returns "". If a branch stalls first, it returns a description. A slow
// machine cannot cause that, because no goroutine of the bubble may be runnable.
func (w *stallWatch) await(done <-chan struct{}) string {
	stacks.Process.Working.Add(1)
	defer stacks.Process.Working.Add(-1)
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()

	for still, looked := 0, time.Now(); !w.closed.Load(); {
		select {
		case <-done:
			return ""
		case <-tick.C:
		}
		if w.turns.Load() == 0 {
			still = 0
			continue
		}

		dump, ok := stacks.Process.TryDump(looked)
		if !ok {
			continue
		}
		looked = time.Now()
		still++

		if g := dump.Blocker(w.bubble); g == nil || g.WaitsForSystem() {
			still = 0
		} else if still >= looks {
			return fmt.Sprintf("workflowtest: a branch of a workflow keeps the others waiting outside of a step: "+
				"replace a wait for a channel or a lock with Run.Await. This goroutine has stopped virtual time:\n\n%s\n", g.Stack)
		}
	}
	return ""
}

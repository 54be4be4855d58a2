package holdfasttest

import (
	"fmt"
	"runtime"
	"strings"
	"testing/synctest"
	"time"
)

// ownStack returns the stack of the goroutine that calls it.
func ownStack() string {
	b := make([]byte, 4<<10)
	return string(b[:runtime.Stack(b, false)])
}

// bubbleOf returns the bubble's label in a stack trace, such as "synctest bubble
// 7]".
func bubbleOf(stack string) string {
	head, _, _ := strings.Cut(stack, "\n")
	if at := strings.Index(head, "synctest bubble "); at >= 0 {
		return strings.TrimSuffix(head[at:], ":")
	}
	return "no bubble"
}

// goroutine is one of a bubble.
type goroutine struct {
	// state is a scheduler state such as "running", "select (durable)" or "IO wait".
	state, stack string
}

// goroutines returns the goroutines in a bubble.
func goroutines(bubble string) (out []goroutine) {
	b := make([]byte, 1<<20)
	for {
		n := runtime.Stack(b, true)
		if n < len(b) || n >= maxStacks {
			b = b[:n]
			break
		}
		b = make([]byte, 2*len(b))
	}

	for stack := range strings.SplitSeq(string(b), "\n\n") {
		head, rest, _ := strings.Cut(stack, "\n")
		if !strings.Contains(head, bubble) || strings.HasPrefix(rest, "testing/synctest.") || strings.HasPrefix(rest, "internal/synctest.") {
			continue // the latter two are the bubble itself
		}
		_, state, _ := strings.Cut(head, "[")
		state, _, _ = strings.Cut(state, ",")
		out = append(out, goroutine{state, rest})
	}
	return out
}

// maxStacks bounds the text of all stacks.
const maxStacks = 64 << 20

// describeStall describes the goroutine that keeps virtual time from advancing. It
// returns "" if there is none, or if any goroutine is runnable, because the run
// may then just be slow.
func describeStall(bubble string) string {
	var waits *goroutine
	for _, g := range goroutines(bubble) {
		switch {
		case strings.HasPrefix(g.state, "run"), g.state == "copystack", g.state == "preempted":
			return ""
		case strings.Contains(g.state, "(durable)"), g.state == "sync.Mutex.Lock", g.state == "sync.RWMutex.Lock", g.state == "sync.RWMutex.RLock":
			// It waits for another one of the bubble.
		default:
			waits = &g
		}
	}

	if waits == nil {
		return ""
	}
	cause := fmt.Sprintf("waits for something that was made outside of the run (%s): make channels, timers and wait groups inside the function that Run calls, or when the node starts", waits.state)
	if waits.state == "IO wait" || waits.state == "syscall" {
		cause = "waits for the operating system, for example for a socket: reach the application through Cluster.Client, and replace other servers by functions in memory"
	}
	return fmt.Sprintf("The run stands still. A goroutine %s. It is here:\n\n%s\n", cause, waits.stack)
}

// endWithin is how long the program's goroutines may outlive their node.
const endWithin = 40 * time.Second

// awaitGoroutines waits for the other goroutines in the bubble to exit. It describes one that did not, or returns "".
func awaitGoroutines(bubble string) string {
	for began := time.Now(); ; time.Sleep(time.Second) {
		synctest.Wait()
		var left *goroutine
		for _, g := range goroutines(bubble) {
			if g.state != "running" {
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

package stacks

import "strings"

// Goroutine is an entry of a dump.
type Goroutine struct {
	// State is a scheduler state such as "running", "select (durable)" or "IO wait".
	State string
	// Stack is the stack trace, without its first line.
	Stack string
}

// IsDurable reports whether g lets virtual time advance.
func (g *Goroutine) IsDurable() bool { return strings.Contains(g.State, "(durable)") }

// WaitsForLock reports whether g waits for a mutex.
func (g *Goroutine) WaitsForLock() bool { return strings.Contains(g.State, "Mutex.") }

// WaitsForSystem reports whether g waits for the operating system, or for a descriptor that another goroutine is using.
func (g *Goroutine) WaitsForSystem() bool {
	return g.State == "IO wait" || g.State == "syscall" || (g.State == "semacquire" && strings.Contains(g.Stack, "internal/poll."))
}

// Blocker returns the goroutine that keeps the virtual time of a bubble from advancing. It returns nil if there is
// none, or if any goroutine can continue, because the test may then just be slow.
func (d Dump) Blocker(bubble string) *Goroutine {
	var outside, locked *Goroutine
	for _, g := range d.Bubbles[bubble] {
		switch {
		case g.IsDurable():
		case g.WaitsForLock():
			locked = &g
		case g.WaitsForSystem(), strings.HasPrefix(g.State, "chan "), strings.HasPrefix(g.State, "select"), strings.HasPrefix(g.State, "sync."):
			outside = &g
		default:
			// It is runnable, or waits inside the runtime, for example for the garbage collector or a stack dump.
			return nil
		}
	}

	// The holder of a lock may be the goroutine that waits for something outside, or may belong to another test.
	if outside == nil && d.idle {
		return locked
	}
	return outside
}

package holdfasttest

import (
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// restPerDump is the minimum time between two dumps, as a multiple of the first one's duration.
	restPerDump = 9
	// pollDumpEvery is how often a finished run asks for a dump during that time.
	pollDumpEvery = 2 * time.Millisecond
	// minStacks and maxStacks limit the size of the buffer for a dump.
	minStacks = 1 << 20
	maxStacks = 64 << 20
)

// dumper shares dumps of all stacks among concurrent runs. A dump stops the whole process, which makes other runs
// look stalled, so dumps may take only a tenth of the time. Its methods need real time, and must be called outside
// of any bubble.
type dumper struct {
	// write fills a buffer with all stacks, and returns their length.
	write func([]byte) int
	// working is the number of runs that are not waiting for a dump.
	working atomic.Int64

	mu      sync.Mutex
	latest  dump
	size    int       // of the latest dump, in bytes
	allowed time.Time // the earliest time for the next dump
}

//nolint:gochecknoglobals // a dump affects the whole process
var processDumper = &dumper{write: func(b []byte) int { return runtime.Stack(b, true) }}

// dump holds the goroutines of each bubble.
type dump struct {
	started time.Time
	bubbles map[string][]goroutine
}

// goroutine is an entry of a dump.
type goroutine struct {
	// state is a scheduler state such as "running", "select (durable)" or "IO wait".
	state string
	stack string
}

// tryDump returns a dump that was started after t. It returns false if there is none, and it is too early for another.
func (d *dumper) tryDump(t time.Time) (dump, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.latest.started.After(t) {
		return d.latest, true
	}
	started := time.Now()
	if started.Before(d.allowed) && d.working.Load() > 0 {
		return dump{}, false
	}

	// The runtime walks all stacks even if the buffer is too small, so the buffer grows in large steps.
	for room := max(2*d.size, minStacks); ; room *= 8 {
		b := make([]byte, min(room, maxStacks))
		d.size = d.write(b)
		if d.size < len(b) || len(b) == maxStacks {
			d.latest = dump{started, parseStacks(string(b[:d.size]))}
			break
		}
	}

	d.allowed = time.Now().Add(restPerDump * time.Since(started))
	return d.latest, true
}

// awaitDump blocks a run until there is a new dump. It does not wait if no other run could use that time.
func (d *dumper) awaitDump() dump {
	d.working.Add(-1)
	defer d.working.Add(1)

	for asked := time.Now(); ; time.Sleep(pollDumpEvery) {
		if all, ok := d.tryDump(asked); ok {
			return all
		}
	}
}

// parseStacks groups the goroutines in the output of runtime.Stack by their bubble.
func parseStacks(text string) map[string][]goroutine {
	bubbles := map[string][]goroutine{}
	for stack := range strings.SplitSeq(text, "\n\n") {
		head, rest, _ := strings.Cut(stack, "\n")
		bubble := bubbleOf(head)
		if bubble == "" || strings.HasPrefix(rest, "testing/synctest.") || strings.HasPrefix(rest, "internal/synctest.") {
			continue // the latter two are the bubble itself
		}

		_, state, _ := strings.Cut(head, "[")
		state, _, _ = strings.Cut(state, ",")
		bubbles[bubble] = append(bubbles[bubble], goroutine{state, rest})
	}
	return bubbles
}

// ownStack returns the stack of the goroutine that calls it.
func ownStack() string {
	b := make([]byte, 4<<10)
	return string(b[:runtime.Stack(b, false)])
}

// bubbleOf returns the number of the bubble in a stack trace, or "" if the goroutine is in none.
func bubbleOf(stack string) string {
	head, _, _ := strings.Cut(stack, "\n")
	_, rest, _ := strings.Cut(head, "synctest bubble ")
	return rest[:max(strings.IndexAny(rest, " ,]"), 0)]
}

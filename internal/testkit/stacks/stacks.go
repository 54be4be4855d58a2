// Package stacks lets the test kits see why the virtual time of a synctest bubble has stopped.
package stacks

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

// Dumper shares dumps of all stacks among concurrent runs. A dump stops the whole process, which makes other runs
// look stalled, so dumps may take only a tenth of the time. Its methods need real time, and must be called outside
// of any bubble.
type Dumper struct {
	// write fills a buffer with all stacks, and returns their length.
	write func([]byte) int
	// Working is the number of runs that are not waiting for a dump.
	Working atomic.Int64

	mu      sync.Mutex
	latest  Dump
	size    int       // of the latest dump, in bytes
	allowed time.Time // the earliest time for the next dump
}

// Process is the Dumper that all tests must share.
//
//nolint:gochecknoglobals // a dump affects the whole process
var Process = &Dumper{write: func(b []byte) int { return runtime.Stack(b, true) }}

// Dump holds the goroutines of each bubble.
type Dump struct {
	started time.Time
	// Bubbles has the goroutines by the number of their bubble.
	Bubbles map[string][]Goroutine
	// idle is set if no goroutine of the process could run, except the one that has taken the dump.
	idle bool
}

// TryDump returns a dump that was started after t. It returns false if there is none, and it is too early for another.
func (d *Dumper) TryDump(t time.Time) (Dump, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.latest.started.After(t) {
		return d.latest, true
	}
	started := time.Now()
	if started.Before(d.allowed) && d.Working.Load() > 0 {
		return Dump{}, false
	}

	// The runtime walks all stacks even if the buffer is too small, so the buffer grows in large steps.
	for room := max(2*d.size, minStacks); ; room *= 8 {
		b := make([]byte, min(room, maxStacks))
		d.size = d.write(b)
		if d.size < len(b) || len(b) == maxStacks {
			d.latest = parse(string(b[:d.size]))
			d.latest.started = started
			break
		}
	}

	d.allowed = time.Now().Add(restPerDump * time.Since(started))
	return d.latest, true
}

// AwaitDump blocks a run until there is a new dump. It does not wait if no other run could use that time.
func (d *Dumper) AwaitDump() Dump {
	d.Working.Add(-1)
	defer d.Working.Add(1)

	for asked := time.Now(); ; time.Sleep(pollDumpEvery) { //nolint:forbidigo // it polls in real time
		if all, ok := d.TryDump(asked); ok {
			return all
		}
	}
}

// parse reads the output of runtime.Stack.
func parse(text string) Dump {
	d := Dump{Bubbles: map[string][]Goroutine{}, idle: true}
	for i, stack := range strings.Split(text, "\n\n") {
		head, rest, _ := strings.Cut(stack, "\n")
		_, state, _ := strings.Cut(head, "[")
		state = state[:max(strings.IndexAny(state, ",]"), 0)]
		if i > 0 && (state == "running" || state == "runnable") { // the first one has taken the dump
			d.idle = false
		}

		bubble := bubbleOf(head)
		if bubble == "" || strings.HasPrefix(rest, "testing/synctest.") || strings.HasPrefix(rest, "internal/synctest.") {
			continue // the latter two are the bubble itself
		}
		d.Bubbles[bubble] = append(d.Bubbles[bubble], Goroutine{state, rest})
	}
	return d
}

// Bubble returns the number of the caller's bubble, or "" if it is in none.
func Bubble() string {
	b := make([]byte, 4<<10)
	return bubbleOf(string(b[:runtime.Stack(b, false)]))
}

// bubbleOf returns the number of the bubble in a stack trace, or "" if the goroutine is in none.
func bubbleOf(stack string) string {
	head, _, _ := strings.Cut(stack, "\n")
	_, rest, _ := strings.Cut(head, "synctest bubble ")
	return rest[:max(strings.IndexAny(rest, " ,]"), 0)]
}

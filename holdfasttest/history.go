package holdfasttest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/clip"
	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// keptCalls is the number of recent calls that a run keeps.
	keptCalls = 2000
	// shownCalls is how many of them a failure prints.
	shownCalls = 150
	// shownValue is how much of a request or a reply a line shows.
	shownValue = 200
)

// history records the faults, log lines and calls of a run.
type history struct {
	began time.Time

	mu     sync.Mutex
	events []event // faults and log lines
	calls  []seen  // ring buffer of recent calls
	total  int     // calls
	failed bool
	// failedStarts is keyed by the text without its attemptDetails.
	failedStarts map[string]*failedStart
}

type failedStart struct {
	first event
	times int
	last  time.Duration
}

type event struct {
	at   time.Duration
	text string
}

// seen is a call and its result. Values are formatted only when printed.
type seen struct {
	began, took    time.Duration
	caller         int
	typ, id, verb  string
	request, reply any
	err            error
	via            string
}

func (h *history) note(text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{time.Since(h.began), text})
}

// attemptDetails matches the node IDs and durations that differ between attempts to start a node.
var attemptDetails = regexp.MustCompile(`node-\d+\.\d+|\b[\d.]+[mµn]?s\b`)

// noteOfRig is like note, but only counts the repeated errors of a node that keeps failing to start.
func (h *history) noteOfRig(text string) {
	if !strings.Contains(text, rig.StartFailed) {
		h.note(text)
		return
	}
	key := attemptDetails.ReplaceAllString(text, "")
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failedStarts == nil {
		h.failedStarts = map[string]*failedStart{}
	}

	f := h.failedStarts[key]
	if f == nil {
		f = &failedStart{first: event{time.Since(h.began), text}}
		h.failedStarts[key] = f
	}
	f.times, f.last = f.times+1, time.Since(h.began)
}

// fail notes an error of the test.
func (h *history) fail(text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failed = true
	if text != "" {
		h.events = append(h.events, event{time.Since(h.began), "FAILED: " + text})
	}
}

func (h *history) hasFailed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failed
}

func (h *history) recordCall(s seen) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.calls) < keptCalls {
		h.calls = append(h.calls, s)
	} else {
		h.calls[h.total%keptCalls] = s
	}
	h.total++
}

// String returns all events and the last calls in their order, one per line.
func (h *history) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	calls := slices.Clone(h.calls)
	slices.SortStableFunc(calls, func(a, b seen) int { return int((a.began + a.took) - (b.began + b.took)) })
	left := h.total - min(len(calls), shownCalls)
	calls = calls[len(calls)-min(len(calls), shownCalls):]
	lines := slices.Clone(h.events)
	for _, f := range h.failedStarts {
		e := f.first
		if f.times > 1 {
			e.text += fmt.Sprintf(" (%d times until %v)", f.times, f.last.Round(time.Millisecond))
		}
		lines = append(lines, e)
	}

	for _, c := range calls {
		lines = append(lines, event{c.began + c.took, c.String()})
	}
	slices.SortStableFunc(lines, func(a, b event) int { return int(a.at - b.at) })
	var b strings.Builder
	if left > 0 {
		fmt.Fprintf(&b, "%10s  (%d earlier calls are left out)\n", "", left)
	}

	for _, l := range lines {
		fmt.Fprintf(&b, "%10v  %s\n", l.at.Round(time.Millisecond), l.text)
	}
	return b.String()
}

// String describes the call on one line.
func (s seen) String() string {
	who := "test"
	if s.caller > 0 {
		who = fmt.Sprintf("caller %d", s.caller)
	}
	outcome := "sent"
	switch {
	case s.err != nil && sharding.MayHaveRun(s.err):
		outcome = "may have run: " + s.err.Error()
	case s.err != nil:
		outcome = s.err.Error()
	case s.reply != nil:
		outcome = abbreviate(s.reply)
	}
	return fmt.Sprintf("%s: %s/%s %s %s through %s after %v: %s", who, s.typ, s.id, s.verb, abbreviate(s.request), s.via, s.took.Round(time.Millisecond), outcome)
}

func abbreviate(v any) string { return clip.End(valuediff.Text(v), shownValue) }

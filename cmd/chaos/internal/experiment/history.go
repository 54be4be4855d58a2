package experiment

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
)

// maxAttemptsShown limits the attempts that a history keeps of one request. The last one is always among them.
const maxAttemptsShown = 4

// history lists the attempts of a session, without their bodies. The run's mutex guards it.
type history struct{ attempts []attempt }

type attempt struct {
	// number counts the attempts of the request in line, from 1.
	line, number int
	sent, done   time.Duration
	text         string
}

func (h *history) addAttempt(e *exchange) {
	q := e.request
	a := attempt{line: q.Line, number: 1, sent: e.Sent, done: e.Done}
	a.text = fmt.Sprintf("%s %s to %s: %s", q.Method, q.Path, cmp.Or(e.By, "no node"), cmp.Or(e.Error, fmt.Sprint("status ", e.Status)))

	last := len(h.attempts) - 1
	if last >= 0 && h.attempts[last].line == a.line {
		a.number = h.attempts[last].number + 1
	}
	if a.number > maxAttemptsShown {
		h.attempts = h.attempts[:last]
	}
	h.attempts = append(h.attempts, a)
}

// formatHistory returns one line for each attempt. The times of day match those in the nodes' logs.
func (r *run) formatHistory(h *history) (lines []string) {
	for _, a := range h.attempts {
		request := fmt.Sprint("line ", a.line)
		if a.number > 1 {
			request += fmt.Sprint(", attempt ", a.number)
		}
		lines = append(lines, fmt.Sprintf("%s %s, %s after %v (%s)", r.started.Add(a.sent).Format("15:04:05.000Z07:00"),
			request, a.text, (a.done-a.sent).Round(time.Millisecond), r.describeFaults(a.sent, a.done)))
	}
	return lines
}

// describeFaults returns the faults that were active in a period, or else the preceding one.
func (r *run) describeFaults(from, to time.Duration) string {
	var active []string
	idle := "before the faults"
	for _, f := range r.result.Faults {
		if overlapsFault(f, from, to) {
			active = append(active, "during "+r.describeFault(f.Done))
		} else if f.From < from {
			idle = fmt.Sprint("after fault ", f.N)
		}
	}
	return cmp.Or(strings.Join(active, "; "), idle)
}

// overlapsFault reports whether a period overlaps with a fault or with the recovery from it.
func overlapsFault(f report.Fault, from, to time.Duration) bool {
	return f.Missed == "" && to >= f.From && (f.Settled == 0 || from <= f.Settled)
}

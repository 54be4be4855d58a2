package experiment

import (
	"fmt"
	"math/big"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
)

// outcome is the result of a write, as seen by its client. A write has the highest outcome among its attempts, because the rejection
// of a retry does not prove that an earlier attempt had no effect.
type outcome int

// The outcomes are ranked, from certainly no effect to a certain effect.
const (
	rejected outcome = iota
	unknown
	acknowledged
)

// writeID is equal for the requests that must take effect only once in total.
type writeID struct {
	// keyed has the method, the URL, the Idempotency-Key and the affected totals of a write with a key.
	keyed string
	// session and line identify any other write.
	session *history
	line    int
}

// write summarizes the attempts that have the same writeID.
type write struct {
	attempts int
	outcome  outcome
	// mayBePartial is set if the service has rejected the write after it may have changed something. partialLine is
	// then the line of the rejected request.
	mayBePartial bool
	partialLine  int
	// amounts are the additions, by the keys of their totals.
	amounts map[string]*big.Rat
	history *history
	// sent is the time of the first attempt, and accepted the time of the first response that may report a success, or zero.
	sent, accepted time.Duration
}

func (e *exchange) identifyWrite() writeID {
	q := e.request
	if !hasKey(q) {
		return writeID{session: e.history, line: q.Line}
	}

	parts := []string{q.Method, q.Path, q.Fragment, q.Header.Get("Idempotency-Key")}
	for _, a := range q.Additions {
		parts = append(parts, identifyTotal(a))
	}
	return writeID{keyed: strings.Join(parts, " ")}
}

func (e *exchange) classifyWrite() outcome {
	switch {
	case e.Class == load.OK && e.Status != http.StatusAccepted:
		return acknowledged
	case e.Class == load.Failed, e.Class == load.Refused && e.Status >= 400 && e.Status != http.StatusRequestTimeout && !e.mayHaveRun:
		return rejected
	}
	return unknown
}

// recordWrite adds an attempt to its write. The write takes its outcome, session and amounts from the first attempt with
// the highest outcome, in the order rejected, unknown, acknowledged. The caller must hold r.mu.
func (r *run) recordWrite(e *exchange) {
	w := r.outcomes[e.identifyWrite()]
	if w == nil {
		w = &write{sent: e.Sent}
		r.outcomes[e.identifyWrite()] = w
	}

	w.attempts++
	if e.Class == load.Refused && e.mayHaveRun {
		w.mayBePartial = true
		w.partialLine = e.request.Line
	}
	if w.accepted == 0 && e.Good() && e.Status < 400 {
		w.accepted = e.Done
	}

	raisesOutcome := w.attempts == 1 || e.classifyWrite() > w.outcome
	if !raisesOutcome {
		return
	}

	w.outcome = e.classifyWrite()
	w.history = e.history
	w.amounts = map[string]*big.Rat{}
	for _, a := range e.request.Additions {
		sum := new(big.Rat).Set(a.Amount)
		if other := w.amounts[identifyTotal(a)]; other != nil { // as in a transfer from an account to itself
			sum.Add(sum, other)
		}
		w.amounts[identifyTotal(a)] = sum
	}
}

// forgetOldWrites excludes all but the newest writes from the repetition, because an in-memory entity recognizes only its
// last 128 command IDs. Rejected writes use IDs too, and one request can send multiple commands.
func (r *run) forgetOldWrites() {
	const newest = 40

	var times []time.Duration
	for _, w := range r.outcomes {
		times = append(times, w.sent)
	}
	if len(times) <= newest {
		return
	}

	slices.Sort(times)
	r.writes = slices.DeleteFunc(r.writes, func(e *exchange) bool { return r.outcomes[e.identifyWrite()].sent < times[len(times)-newest] })
}

// countWrites returns the number of distinct successful writes, and how many of them overlapped with a fault.
func (r *run) countWrites(onlyKeyed bool) (all, inFaults int) {
	for id, w := range r.outcomes {
		if w.accepted == 0 || (onlyKeyed && id.keyed == "") {
			continue
		}

		all++
		if slices.ContainsFunc(r.result.Faults, func(f report.Fault) bool { return overlapsFault(f, w.sent-faultMargin, w.accepted) }) {
			inFaults++
		}
	}
	return all, inFaults
}

// describeWrites returns the report's lines about the distinct writes.
func (r *run) describeWrites() []report.Check {
	const remedy = " was made during a fault; use {{$guid}} in IDs and keys"
	all, inFaults := r.countWrites(false)
	keyed, keyedInFaults := r.countWrites(true)

	lines := []report.Check{{Name: fmt.Sprintf("load: %s, %d during faults", formatCount(all, "distinct write", "distinct writes"), inFaults)}}
	switch {
	case len(r.result.Faults) == 0:
	case inFaults == 0:
		lines = append(lines, report.Check{Name: WarningPrefix + "no new write" + remedy})
	case keyed > 0 && keyedInFaults == 0: // logins must not hide a constant key
		lines = append(lines, report.Check{Name: WarningPrefix + "no new write with an Idempotency-Key" + remedy})
	}

	if n, requests := r.findPartialWrites(); n > 0 {
		lines = append(lines, report.Check{Name: WarningPrefix + formatCount(n, "rejected write has", "rejected writes have") +
			` "mayHaveRun":true, so the totals allow a partial effect (` + formatLines(requests) + ")"})
	}
	return lines
}

// findPartialWrites returns the number of rejected writes that may have changed only some of their totals, and the
// distinct lines of their requests in ascending order.
func (r *run) findPartialWrites() (n int, lines []int) {
	for _, w := range r.outcomes {
		if w.mayBePartial && w.outcome == unknown && len(w.amounts) > 1 {
			lines = append(lines, w.partialLine)
		}
	}

	n = len(lines)
	slices.Sort(lines)
	return n, slices.Compact(lines)
}

// formatLines returns a string such as "line 8, line 14".
func formatLines(lines []int) string {
	texts := make([]string, len(lines))
	for i, line := range lines {
		texts[i] = fmt.Sprint("line ", line)
	}
	return strings.Join(texts, ", ")
}

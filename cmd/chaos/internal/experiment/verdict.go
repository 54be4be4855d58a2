package experiment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cmd/chaos/internal/httpfile"
	"github.com/holdfast-go/holdfast/cmd/chaos/internal/local"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	ruleExpected check.Rule = "expected response"
	ruleHealthy  check.Rule = "healthy nodes"

	// maxShown limits the characters in each field of a violation.
	maxShown = 1000
	// maxProblems limits the problems that a violation lists.
	maxProblems = 10
	// crashStall is the length of a stall after which nodes may treat each other as crashed.
	crashStall = 2 * time.Second
)

// violationError describes wrong behavior of the service. Its fields can contain credentials.
type violationError struct {
	rule             check.Rule
	expected, actual string
	node             string
	request          *httpfile.Request
	// original is the exchange that the audit has repeated, if any.
	original *exchange
	// history belongs to the request's session, if any.
	history *history
	// cause lists the possible explanations, if the response is ambiguous.
	cause string
	// from is when the behavior has started.
	from time.Duration

	// transient is set if another attempt is safe and may succeed.
	transient bool
	// timeout is set if an overloaded machine could be the cause.
	timeout bool
	// abandoned is set if a session cannot continue although the service may be correct, such as after a crash during a
	// write without a key.
	abandoned bool
}

// Error implements error.
func (v *violationError) Error() string { return "violation of the rule " + string(v.rule) }

// postponeTimeout keeps a timeout that an overload can explain for the end of the run, so that the remaining checks can
// still find wrong data. It returns any other error.
func (r *run) postponeTimeout(ctx context.Context, err error) error {
	v, ok := errors.AsType[*violationError](err)
	if !ok || !v.timeout {
		return err
	}

	// The monitor needs a tick to notice a stall that has just happened.
	if !wait.Sleep(ctx, 2*tick) || r.findOverload(v.from, r.now()) == "" {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.inconclusive = cmp.Or(r.inconclusive, err)
	return nil
}

// recordVerdict adds the error that has stopped the run to the result. All goroutines must have exited.
func (r *run) recordVerdict(ctx context.Context, err error) {
	v, isViolation := errors.AsType[*violationError](err)
	if e, ok := errors.AsType[*local.NodeError](err); ok && !isViolation {
		v = &violationError{rule: ruleHealthy, expected: "nodes that start and stop cleanly", actual: e.Error(), node: e.Node, from: r.now(), timeout: e.Timeout}
	}
	if v == nil {
		r.result.Incomplete = r.findPhase(r.now()) + ": " + r.Secrets.Remove(err.Error())
		return
	}

	evidence := ""
	if v.timeout {
		evidence = r.findOverload(v.from, r.now())
	}
	if r.nodes != nil && r.late >= crashStall && r.allowsMemoryState() {
		evidence = fmt.Sprintf("the load generator was late by %v, which the nodes can mistake for a crash", r.late.Round(time.Millisecond))
	}

	during, details := r.findPhase(v.from), r.formatViolation(ctx, v)
	switch {
	case r.result.Formed == 0 && v.rule != ruleTotal: // a stale cache needs no fault
		r.result.Incomplete = "no fault was injected, because of a failure while " + during + details
	case v.cause == causeExpiredToken:
		r.result.Incomplete = "inconclusive, because some data could not be checked after a 401\n" + during + details
	case evidence != "":
		r.result.Incomplete = "inconclusive, because " + evidence + "; lower --rate, or use an idle machine\n" + during + details
	default:
		r.result.Violations = []check.Violation{{Rule: v.rule, About: during, Text: details}}
		r.recordFailedCheck(v)
	}
}

// formatViolation returns the details of a violation. Each one starts on a new line.
func (r *run) formatViolation(ctx context.Context, v *violationError) string {
	var b strings.Builder
	add := func(label string, entries ...string) {
		for i, entry := range entries {
			entry = strings.TrimSpace(r.Secrets.Remove(entry)) // first, because a truncated credential would not be recognized
			entries[i] = fmt.Sprintf("%.*s", maxShown, entry)
			if entries[i] != entry {
				entries[i] += "…"
			}
		}

		text := strings.Join(entries, "\n")
		fmt.Fprintf(&b, "\n    %-9s %s", label+":", strings.ReplaceAll(text, "\n", "\n              "))
	}

	if q := v.request; q != nil {
		add("request", fmt.Sprintf("line %d, %s %s\n%s", q.Line, q.Method, q.Path, q.Body))
	}
	if v.original != nil {
		add("original", fmt.Sprintf("sent to %s (%s)", v.original.By, r.findPhase(v.original.Sent)))
	}

	add("expected", v.expected)
	add("actual", v.actual)
	if v.cause != "" {
		add("cause", v.cause)
	}
	if v.history != nil {
		add("session", r.formatHistory(v.history)...)
	}

	if r.nodes != nil {
		add("problems", r.describeProblems(ctx)...)
		add("log", r.nodes.LogPath(cmp.Or(v.node, "node-*")))
	} else {
		add("log", "the service's logs from "+r.started.Add(v.from).UTC().Format(time.RFC3339))
	}
	return b.String()
}

// describeProblems returns an entry for each problem that the local nodes currently report.
func (r *run) describeProblems(ctx context.Context) (entries []string) {
	all, err := r.nodes.ListProblems(ctx)
	for _, p := range all[:min(len(all), maxProblems)] {
		entries = append(entries, fmt.Sprintf("%s on %s: %s\n%s", p.Kind, strings.Join(p.SeenBy, ", "), p.What, p.Cause))
	}

	switch {
	case len(all) > maxProblems:
		return append(entries, fmt.Sprintf("and %d more", len(all)-maxProblems))
	case err != nil:
		return append(entries, "some nodes have not responded: "+err.Error())
	case len(all) == 0:
		return []string{"none"}
	}
	return entries
}

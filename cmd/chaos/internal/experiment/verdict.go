package experiment

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/chaos/check"
	"github.com/holdfast-go/holdfast/cmd/chaos/internal/httpfile"
	"github.com/holdfast-go/holdfast/cmd/chaos/internal/local"
)

const (
	ruleExpected check.Rule = "expected response"
	ruleHealthy  check.Rule = "healthy nodes"

	// maxShown limits the characters in each field of a violation.
	maxShown = 1000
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

// recordVerdict adds the error that has stopped the run to the result. All goroutines must have exited.
func (r *run) recordVerdict(err error) {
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
	if r.nodes != nil && r.late >= crashStall && !slices.ContainsFunc(r.Plan.Faults, isDisruptive) {
		// Such a plan is used for services that may lose their state in a crash.
		evidence = fmt.Sprintf("the load generator was late by %v, which the nodes can mistake for a crash", r.late.Round(time.Millisecond))
	}

	during, details := r.findPhase(v.from), r.formatViolation(v)
	switch {
	case r.result.Formed == 0:
		r.result.Incomplete = "no fault was injected, because of a failure while " + during + details
	case v.cause == causeExpiredToken:
		r.result.Incomplete = "inconclusive, because some data could not be checked after a 401\n" + during + details
	case evidence != "":
		r.result.Incomplete = "inconclusive, because " + evidence + "; lower --rate, or use an idle machine\n" + during + details
	default:
		r.result.Violations = []check.Violation{{Rule: v.rule, About: during, Text: details}}
	}
}

// formatViolation returns the details of a violation. Each one starts on a new line.
func (r *run) formatViolation(v *violationError) string {
	var b strings.Builder
	add := func(label, text string) {
		text = strings.TrimSpace(r.Secrets.Remove(text)) // first, because a truncated credential would not be recognized
		if short := fmt.Sprintf("%.*s", maxShown, text); short != text {
			text = short + "…"
		}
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

	if r.nodes != nil {
		add("log", r.nodes.LogPath(cmp.Or(v.node, "node-*")))
	} else {
		add("log", "the service's logs from "+r.started.Add(v.from).UTC().Format(time.RFC3339))
	}
	return b.String()
}

package diagnosis

import (
	"fmt"

	"github.com/holdfast-go/holdfast/problems"
)

// countText returns the description of a problem of which each node counts only its own part. The text starts with
// the count in every release. It is empty for other kinds.
func countText(kind problems.Kind, entityType string, n int) string {
	switch kind { //nolint:exhaustive // the other kinds have no count
	case problems.StepFailing:
		return plural(n, "workflow") + " of type " + entityType + " cannot continue: a step is failing"
	case problems.FlowBlocked:
		return formatWaiting(n, "workflow", "of type "+entityType) + " for an operator"
	case problems.NotUndone:
		return plural(n, "step") + " of type " + entityType + " could not be compensated"
	case problems.CallsWaiting:
		return formatWaiting(n, "call", "to type "+entityType) + " for an owner"
	case problems.TellOutsideTenant:
		return plural(n, "message") + " to type " + entityType + " failed the tenant check"
	}
	return ""
}

// withCount returns this node's part of a problem with a count.
func withCount(kind problems.Kind, entityType string, n int) problems.Problem {
	return problems.New(kind, entityType, "%s", countText(kind, entityType, n))
}

// totals adds up the counts that the nodes report, by kind and entity type.
type totals map[[2]string]int

// add adds the problems of one node.
func (t totals) add(list []problems.Problem) {
	for i := range list {
		p, n := &list[i], 0
		if _, err := fmt.Sscan(p.What, &n); err == nil && countText(p.Kind, p.About, n) != "" {
			t[[2]string{string(p.Kind), p.About}] += n
		}
	}
}

// apply replaces the counts in a merged list with the totals.
func (t totals) apply(list []problems.Problem) {
	for i := range list {
		p := &list[i]
		if n, ok := t[[2]string{string(p.Kind), p.About}]; ok {
			p.What = countText(p.Kind, p.About, n)
		}
	}
}

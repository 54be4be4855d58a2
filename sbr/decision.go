package sbr

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Action identifies which members a decision downs.
type Action uint8

// Actions. The numbers may be shown and stored: add only at the end.
const (
	// DownNobody downs no member: there is nothing to decide.
	DownNobody Action = iota
	// DownUnreachable keeps this side running and downs the others.
	DownUnreachable
	// DownReachable downs this side.
	DownReachable
	// DownEverybody downs all members, on all sides.
	DownEverybody
	// DownIndirect handles a partial network failure, in which some members can reach
	// only part of their side. It downs the members at both ends of each broken link, as
	// well as any members that the strategy downs. It keeps the members that everyone on
	// this side can reach.
	DownIndirect
	// ReverseDownIndirect replaces DownIndirect when this side fails to acquire the lease
	// of [LeaseMajority]. It downs this side, as well as the members at both ends of each
	// broken link.
	ReverseDownIndirect
	// DownSelf downs only the deciding node, because another node refuses to talk to
	// it.
	DownSelf
)

// String returns the action in lower-case words joined by hyphens.
func (a Action) String() string {
	switch a {
	case DownNobody:
		return "down-nobody"
	case DownUnreachable:
		return "down-unreachable"
	case DownReachable:
		return "down-reachable"
	case DownEverybody:
		return "down-all"
	case DownIndirect:
		return "down-indirectly-connected"
	case ReverseDownIndirect:
		return "reverse-down-indirectly-connected"
	case DownSelf:
		return "down-self"
	}
	return fmt.Sprintf("action(%d)", uint8(a))
}

// Decision is a side's decision about members that it cannot reach.
type Decision struct {
	Action Action
	// Lease is true if the node must acquire the lease of [LeaseMajority] before it
	// applies this decision. If the node fails to acquire the lease, it applies Denied
	// instead.
	Lease bool
	// AcquireAfter is how long the node waits before trying to acquire the lease.
	AcquireAfter time.Duration
	// Down lists the members to down in address order, the deciding node last.
	Down []member.NodeID
	// Denied is the decision to apply if the lease is not acquired. It is nil if no
	// lease is needed.
	Denied *Decision
	Reason Reason
}

// Downs reports whether the decision downs id.
func (d Decision) Downs(id member.NodeID) bool { return slices.Contains(d.Down, id) }

// String returns the decision and its reason in one line.
func (d Decision) String() string {
	s := d.Action.String()
	if d.Lease {
		s += " with the lease"
		if d.AcquireAfter > 0 {
			s += ", tried after " + d.AcquireAfter.String()
		}
	}
	return s + ": " + d.Reason.String()
}

// Reason explains a decision, for people and logs.
type Reason struct {
	// Strategy with its parameters, such as "static-quorum(quorum-size=3)".
	Strategy string
	// Rule that led to the action, one of the constants below.
	Rule Rule
	// Here, There and Aside are lists of member addresses:
	//
	//   - Here has the members that the strategy counted on the deciding node's side.
	//   - There has the members that it counted on all other sides.
	//   - Aside has the members that it did not count, because of their status or roles.
	Here, There, Aside []string
	// Overruled is the original action if a safety check replaced it, and DownNobody otherwise.
	Overruled Action
	// Words is a one-sentence explanation of the rule.
	Words string
}

// Rule identifies the reason for a decision.
type Rule string

// Rules of the strategies.
const (
	RuleReachable       Rule = "everybody-reachable"
	RuleMajority        Rule = "majority"
	RuleMinority        Rule = "minority"
	RuleTie             Rule = "tie-lowest-address"
	RuleNoRole          Rule = "no-member-with-role"
	RuleInFlight        Rule = "in-flight-changes"
	RuleQuorum          Rule = "quorum"
	RuleNoQuorum        Rule = "no-quorum"
	RuleTooMany         Rule = "too-many-members"
	RuleOldest          Rule = "oldest-here"
	RuleOldestElsewhere Rule = "oldest-elsewhere"
	RuleOldestAlone     Rule = "oldest-alone"
	RuleDownAll         Rule = "down-all"
	RuleIndirect        Rule = "indirectly-connected"
	RuleDoubleIndirect  Rule = "double-indirectly-connected"
	RuleLease           Rule = "lease"
	RuleLeaseDenied     Rule = "lease-denied"
	RuleUnstable        Rule = "unstable"
	RuleShutOut         Rule = "shut-out"
)

// shown is the maximum number of addresses listed in a reason. The rest are
// counted.
const shown = 12

// String returns a one-line description of both sides, the rule and the strategy.
func (r Reason) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: here %s, there %s", r.Strategy, formatAddresses(r.Here), formatAddresses(r.There))
	if len(r.Aside) > 0 {
		fmt.Fprintf(&b, ", not counted %s", formatAddresses(r.Aside))
	}
	fmt.Fprintf(&b, "; %s", r.Words)
	return b.String()
}

func formatAddresses(addresses []string) string {
	if len(addresses) == 0 {
		return "none"
	}
	if n := len(addresses); n > shown {
		return fmt.Sprintf("%d (%s and %d more)", n, strings.Join(addresses[:shown], " "), n-shown)
	}
	return fmt.Sprintf("%d (%s)", len(addresses), strings.Join(addresses, " "))
}

// proposal is a decision before its action is applied to the members.
type proposal struct {
	action      Action
	overruled   Action
	lease       bool
	delay       time.Duration
	rule        Rule
	explanation string
}

// Decide applies the strategy s to the view v, which describes the cluster as seen from
// one side of a partition. It returns the members that this side should down. A nil
// strategy means [KeepMajority].
//
// Decide does not wait to see whether unreachable members recover. Use a [Resolver] to
// delay the decision until the view is stable.
func Decide(s Strategy, v View) Decision {
	s = orDefault(s)
	pv := prepare(v, s)
	if len(pv.unreachable) == 0 {
		return pv.decision(s, proposal{action: DownNobody, rule: RuleReachable, explanation: "all members are reachable"})
	}

	p := s.propose(pv)
	d := pv.decision(s, p)
	if !d.Lease {
		return d
	}

	r := proposal{action: DownReachable, rule: RuleLeaseDenied, explanation: "the lease was not acquired, so another side may hold it: this side stops"}
	if p.action == DownIndirect {
		r.action = ReverseDownIndirect
		r.explanation += ", and the members at the ends of broken links are downed"
	}

	denied := pv.decision(s, r)
	d.Denied = &denied
	return d
}

// decision applies a proposal to the members. If broken links make the sides indistinguishable, it downs all members.
func (pv *preparedView) decision(s Strategy, p proposal) Decision {
	down, why, err := pv.nodesToDown(s, p.action)
	if err != nil {
		p.overruled, p.action, p.rule, p.explanation = p.action, DownEverybody, RuleDoubleIndirect, err.Error()
		p.lease = false
		down, why, _ = pv.nodesToDown(s, DownEverybody)
	}

	if why != "" {
		p.explanation += "; " + why
	}
	d := Decision{Action: p.action, Lease: p.lease, AcquireAfter: p.delay, Reason: pv.reason(s, p)}
	for _, m := range pv.byAddress {
		if down[m.ID] && m.ID != pv.self {
			d.Down = append(d.Down, m.ID)
		}
	}

	if down[pv.self] {
		d.Down = append(d.Down, pv.self)
	}
	return d
}

func (pv *preparedView) reason(s Strategy, p proposal) Reason {
	r := Reason{Strategy: Describe(s), Rule: p.rule, Overruled: p.overruled, Words: p.explanation}
	for _, m := range pv.byAddress {
		switch {
		case !(counting{}).includes(m) || !m.HasRole(pv.role):
			r.Aside = append(r.Aside, m.Addr)
		case pv.unreachable[m.ID]:
			r.There = append(r.There, m.Addr)
		default:
			r.Here = append(r.Here, m.Addr)
		}
	}
	return r
}

var errDoubleIndirect = errors.New("some links are broken, and more are broken besides these: the sides cannot be told apart, so all members are downed")

// nodesToDown returns the members that an action downs, and an explanation to add to
// the reason.
func (pv *preparedView) nodesToDown(s Strategy, a Action) (down map[member.NodeID]bool, why string, err error) {
	var isDowned func(id member.NodeID) bool
	switch a {
	case DownNobody:
		isDowned = func(member.NodeID) bool { return false }
	case DownUnreachable:
		isDowned = func(id member.NodeID) bool { return pv.unreachable[id] }
	case DownReachable:
		isDowned = func(id member.NodeID) bool { return !pv.unreachable[id] }
	case DownEverybody:
		isDowned = func(member.NodeID) bool { return true }
	case DownSelf:
		isDowned = func(id member.NodeID) bool { return id == pv.self }
	case ReverseDownIndirect:
		ic := pv.indirectlyConnected()
		isDowned = func(id member.NodeID) bool { return ic.includes(id) || !pv.unreachable[id] }
	case DownIndirect:
		ic := pv.indirectlyConnected()
		more, words, err := pv.withoutBrokenLinks(s, ic)
		if err != nil {
			return nil, "", err
		}
		why = words
		isDowned = func(id member.NodeID) bool { return ic.includes(id) || more[id] }
	}

	down = make(map[member.NodeID]bool)
	for _, m := range pv.downable() {
		if isDowned(m.ID) {
			down[m.ID] = true
		}
	}
	return down, why, nil
}

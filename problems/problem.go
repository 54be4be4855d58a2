package problems

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/cli"
)

// Level is the severity of a problem, measured by how many callers it affects.
type Level string

// Levels, most severe first.
const (
	// Outage means that all calls to some part of the service fail or wait.
	Outage Level = "outage"
	// Partial means that some calls fail or wait.
	Partial Level = "partial"
	// Risk means that no caller is affected yet.
	Risk Level = "risk"
)

// rank orders levels, most severe first.
func (l Level) rank() int { return slices.Index([]Level{Outage, Partial, Risk}, l) }

// Scope is the kind of component that a problem affects.
type Scope string

// Scopes.
const (
	Cluster  Scope = "cluster"
	Store    Scope = "store"
	Node     Scope = "node"
	Type     Scope = "type"
	Entity   Scope = "entity"
	View     Scope = "view"
	Workflow Scope = "workflow"
)

// rank orders scopes so that likely root causes come first.
func (s Scope) rank() int {
	if i := slices.Index([]Scope{Cluster, Store, Node}, s); i >= 0 {
		return i
	}
	return 3
}

// Problem is a fault that lasts for some time, such as an unreachable store. Kind and About
// together identify a problem. If several nodes report the same Kind and About, their
// reports count as one problem.
type Problem struct {
	Kind  Kind  `json:"kind"`
	Scope Scope `json:"scope"`
	// About identifies the affected component, such as a node, a view, or an entity as type/id.
	About string `json:"about"`
	Level Level  `json:"level"`
	// Since is when the problem started.
	Since time.Time `json:"since"`
	// Ended is when the problem was resolved. It is zero while the problem lasts.
	Ended time.Time `json:"ended,omitzero"`
	// What describes the problem in one sentence.
	What string `json:"what"`
	// Cause is the text of the underlying error. It may contain user data, so it is shown
	// only to operators and is never logged or stored.
	Cause string `json:"cause,omitempty"`
	// Callers describes the effect on callers.
	Callers string `json:"callers"`
	// Next describes what will happen without intervention.
	Next string `json:"next"`
	// Until is the time by which Next will have happened, or zero if that is unknown.
	Until time.Time `json:"until,omitzero"`
	// Do is the remedy: a command to copy, or an instruction.
	Do string `json:"do"`
	// Outcome describes how the problem was resolved.
	Outcome string `json:"outcome,omitempty"`
	// SeenBy lists the nodes that see the problem.
	SeenBy []string `json:"seenBy,omitempty"`

	// Over is the text that [Book.Update] copies to Outcome when the problem is no longer
	// detected.
	Over string `json:"-"`
	// Quiet keeps this node from logging the problem, because another node logs it.
	Quiet bool `json:"-"`
}

// isSame reports whether p and other are the same problem, even if one has its entity ID redacted.
func (p *Problem) isSame(other *Problem) bool {
	if p.isRedacted() != other.isRedacted() {
		return p.Kind == other.Kind && p.redactedAbout() == other.redactedAbout()
	}
	return p.Kind == other.Kind && p.About == other.About
}

// hidden replaces a redacted entity ID.
const hidden = "…"

// isRedacted reports whether the problem's entity ID is redacted.
func (p *Problem) isRedacted() bool { return strings.HasSuffix(p.About, "/"+hidden) }

// redactedAbout returns the field About of the result of ForStrangers.
func (p *Problem) redactedAbout() string {
	if kind, id, _ := strings.Cut(p.About, "/"); p.Scope == Entity && id != "" {
		return kind + "/" + hidden
	}
	return p.About
}

// ForStrangers returns a copy of the problem for unauthenticated clients. It omits the entity ID
// and the underlying error, which may contain user data.
func (p Problem) ForStrangers() Problem {
	p.Cause = ""
	if p.Scope != Entity {
		return p
	}
	kind, id, ok := strings.Cut(p.About, "/")
	if !ok || id == "" {
		return p
	}
	for _, text := range []*string{&p.What, &p.Callers, &p.Next, &p.Do, &p.Outcome} {
		*text = strings.ReplaceAll(*text, p.About, kind+"/"+hidden)
	}
	p.Do = strings.NewReplacer(" "+cli.Word(id), " "+hidden, "="+cli.Word(id), "="+hidden).Replace(p.Do)
	p.About = kind + "/" + hidden
	return p
}

// List holds the current problems, most severe first, and the past problems, most recent first.
type List struct {
	Problems []Problem `json:"problems"`
	Past     []Problem `json:"past"`
}

// Report combines the problems seen by all nodes of a cluster.
type Report struct {
	List
	// Silent lists the members that did not respond. Problems that only they see may be missing.
	Silent []string `json:"silent"`
	// Others lists the other members that responded.
	Others []Member `json:"others"`
	// HandedOver lists the members that still run steps of workflows whose shards have moved. This is
	// not a problem, but a shutdown of such a member waits for the steps.
	HandedOver []NodeSteps `json:"handedOver,omitempty"`
	// ReminderScans lists the running scans for reminders that a new release has changed. A scan is
	// not a problem, but such a reminder does not fire until the scan has reached its entity.
	ReminderScans []ReminderScan `json:"reminderScans,omitempty"`
	// Expiries describes the deletion of idle entities and finished workflows, by type. A workflow type is
	// listed only after a history has been deleted or a deletion has failed.
	Expiries []Expiry `json:"expiries,omitempty"`
	// Memory describes the memory use of each node that has reported it.
	Memory []NodeMemory `json:"memory,omitempty"`
	// Releases describes the release and version of Holdfast on each member that responded, by node ID. The text is
	// empty if the member does not report it.
	Releases map[string]string `json:"releases,omitempty"`
}

// ReminderScan is the progress of the scan of one entity type.
type ReminderScan struct {
	// Type is the entity type.
	Type string `json:"type"`
	// Started is when the scan started.
	Started time.Time `json:"started"`
	// Listed is the number of streams that the scan has passed. It includes other types if the store has no index of IDs.
	Listed uint64 `json:"listed"`
	// Checked is the number of entities that the scan has read.
	Checked uint64 `json:"checked"`
	// Again is set if the program has changed during the scan, so that another scan will follow.
	Again bool `json:"again"`
	// Finishes is when the scan is expected to finish. It is zero if the size of the store is unknown.
	Finishes time.Time `json:"finishes,omitzero"`
}

// Expiry is the progress of the sweep that deletes the idle entities or finished workflows of one type.
type Expiry struct {
	// Type is the entity type.
	Type string `json:"type"`
	// Expired is the approximate number of histories that have been deleted in this store. It is too low
	// after a shard has moved, until the new owner has run the sweep.
	Expired uint64 `json:"expired"`
	// Postponed is the number of entities that could not be checked or deleted, and will be tried again.
	Postponed int `json:"postponed"`
	// Reached is the time up to which the sweep has read the events. It is zero before the first round.
	Reached time.Time `json:"reached,omitzero"`
	// LagSeconds is how long the oldest event that the sweep has not passed has been due.
	LagSeconds int64 `json:"lagSeconds"`
	// Obstacle explains what delays the sweep. It is empty if nothing does.
	Obstacle string `json:"obstacle,omitempty"`
}

// NodeSteps describes the steps of workflows that run on a node although their shards have moved.
type NodeSteps struct {
	// Node is the node's name, and ID is its node ID.
	Node string `json:"node"`
	ID   string `json:"id"`
	// Stopping is set if the node is shutting down, and waits for the steps.
	Stopping bool `json:"stopping"`
	// Count is the number of steps. Oldest lists at most 20 of them, oldest first.
	Count  int    `json:"count"`
	Oldest []Step `json:"oldest"`
}

// Step is a running attempt of a step of a workflow.
type Step struct {
	// Type and ID identify the workflow, and Name the step. ID and Name are empty if the reader is
	// not authenticated.
	Type string `json:"type"`
	ID   string `json:"id,omitempty"`
	Name string `json:"name,omitempty"`
	// Attempt is the number of the attempt, starting at 1.
	Attempt int `json:"attempt"`
	// Started is when the attempt started.
	Started time.Time `json:"started"`
}

// Member is a node, and the host:port of its management API.
type Member struct {
	Name       string `json:"name"`
	Management string `json:"management"`
}

const (
	// maxPast is the maximum number of past problems in a list.
	maxPast = 50
	// sameWithin is how much two nodes may disagree about when a problem started or was resolved.
	sameWithin = 10 * time.Second
)

func (l *List) sort() {
	slices.SortFunc(l.Problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Level.rank(), b.Level.rank()), cmp.Compare(a.Scope.rank(), b.Scope.rank()),
			a.Since.Compare(b.Since), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.About, b.About))
	})
	slices.SortStableFunc(l.Past, func(a, b Problem) int { return b.Since.Compare(a.Since) })
	l.Past = l.Past[:min(len(l.Past), maxPast)]
}

// Merge combines the lists of two nodes. If a problem is past on one node but still current
// on the other, the result lists it only as current.
func (l List) Merge(other List) List {
	current, past := newIndex(slices.Clone(l.Problems)), newIndex(slices.Clone(l.Past))
	for _, p := range other.Problems {
		if i := current.find(&p); i >= 0 {
			current.replace(i, current.list[i].mergeWith(&p))
		} else {
			current.add(p)
		}
	}

	for _, p := range other.Past {
		if i := past.findFunc(&p, p.overlaps); i >= 0 {
			past.replace(i, past.list[i].mergePastWith(p))
		} else {
			past.add(p)
		}
	}

	isCurrent := func(p Problem) bool { return current.findFunc(&p, p.overlaps) >= 0 }
	out := List{Problems: current.list, Past: slices.DeleteFunc(past.list, isCurrent)}
	out.sort()
	return out
}

// mergePastWith merges two nodes' reports of one past problem. It prefers the report that is not redacted.
func (p Problem) mergePastWith(other Problem) Problem {
	if p.isRedacted() && !other.isRedacted() {
		p, other = other, p
	}

	if p.Ended.IsZero() {
		p.Ended, p.Outcome = other.Ended, other.Outcome
	}
	if other.Since.Before(p.Since) {
		p.Since = other.Since
		if other.isRedacted() == p.isRedacted() { // the first node that saw it knows why
			p.What = other.What
		}
	}
	return p
}

// mergeWith merges two nodes' reports of one problem. It prefers the text of the node that logs the
// problem, because that node knows more, and then the more severe report.
func (p Problem) mergeWith(other *Problem) Problem {
	since, seen := p.Since, slices.Concat(p.SeenBy, other.SeenBy)
	if other.Since.Before(since) {
		since = other.Since
	}
	better := cmp.Or(cmp.Compare(p.Level.rank(), other.Level.rank()), cmp.Compare(len(other.What), len(p.What))) > 0
	if (p.Quiet && !other.Quiet) || (p.Quiet == other.Quiet && better) {
		p = *other
	}
	slices.Sort(seen)
	p.Since, p.SeenBy = since, slices.Compact(seen)
	return p
}

// overlaps reports whether two nodes have seen the same problem.
func (p *Problem) overlaps(other *Problem) bool {
	end := func(p *Problem) time.Time {
		if p.Ended.IsZero() {
			return p.Since.Add(sameWithin)
		}
		return p.Ended.Add(sameWithin)
	}
	return p.isSame(other) && !p.Since.After(end(other)) && !other.Since.After(end(p))
}

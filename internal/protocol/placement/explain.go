package placement

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Facts is the input of [Explain].
type Facts struct {
	Input
	Policy Policy
	// Now is the current time. ChangedAt is the time at which this node saw the shard's
	// row change.
	Now, ChangedAt time.Time
	// AtLeast is set if the row may have changed before ChangedAt, for example because
	// this node joined after the change.
	AtLeast bool
	// MoveTimeout is how long an owner may take to release a moving shard before the
	// leader revokes the owner's session. SessionEnd is the maximum time that revoking a
	// session takes.
	MoveTimeout, SessionEnd time.Duration
	// Leader of the cluster, "" if none is known.
	Leader member.NodeID
	// Stale is the reason why this node's table may be out of date. It is empty if the
	// table is current.
	Stale string
}

// Explanation says why a shard is or is not being served.
type Explanation struct {
	Key Key
	Row Shard
	// Serving reports whether an owner currently accepts calls for the shard.
	Serving bool
	// Why is a human-readable reason for the shard's state.
	Why string
	// Since is the time at which the shard entered its current state. It is zero if the
	// time is unknown.
	Since time.Time
	// AtLeast is set if the shard may have entered its current state before Since.
	AtLeast bool
	// Next describes what will happen to the shard next, and under which condition.
	Next string
	// Deadline is the latest time by which the shard will leave its current state. It is
	// zero if there is no such limit.
	Deadline time.Time
	// Notes lists additional facts, such as pins, cordons and the number of moves so far.
	Notes []string
}

// UnknownShardError reports a type or shard that the table does not have.
type UnknownShardError struct{ Key Key }

// Error implements error.
func (e *UnknownShardError) Error() string {
	return fmt.Sprintf("placement: there is no shard %s: look at the types and their numbers of shards", e.Key)
}

// Explain describes a shard's current status, its cause and start time, and the expected
// next step.
//
// To predict the next step, Explain runs [Plan] on f. On a node other than the leader,
// the prediction can be wrong, because only the leader knows which members are suspended.
func Explain(f Facts, key Key) (Explanation, error) {
	row, ok := f.Table.Get(key)
	if !ok {
		return Explanation{}, &UnknownShardError{key}
	}
	e := Explanation{Key: key, Row: row, Since: f.ChangedAt, AtLeast: f.AtLeast}
	switch row.State {
	case Unassigned:
		f.explainUnassigned(&e)
	case Running:
		f.explainRunning(&e)
	case Moving:
		f.explainMoving(&e)
	}
	f.addNotes(&e)
	return e, nil
}

func (f *Facts) explainUnassigned(e *Explanation) {
	e.Why = "no node owns the shard; calls wait on the nodes that send them"
	if e.Row.To != "" {
		e.Why = fmt.Sprintf("the shard is on its way to %s; calls wait", f.displayName(e.Row.To))
	}
	if f.Leader == "" {
		e.Next = "it is assigned when a leader is elected"
		return
	}

	op, reason, found := f.plannedOp(e.Key)
	switch {
	case found:
		e.Next = fmt.Sprintf("the leader assigns it to %s with its next commit", f.displayName(op.Node))
	case reason != "":
		e.Next = "it waits for a node that can take it: " + reason
	default:
		e.Next = "the leader assigns it in one of its next commits"
	}
}

func (f *Facts) explainRunning(e *Explanation) {
	owner, known := f.member(e.Row.Owner)
	switch {
	case !known || owner.Status == member.Down:
		e.Why = fmt.Sprintf("its owner %s is gone", f.displayName(e.Row.Owner))
		e.Next = "the leader takes the shard from it with its next commit and assigns it"
		return
	case f.Suspended != nil && f.Suspended(owner.ID):
		e.Why = fmt.Sprintf("its owner %s does not answer; it may serve the shard until its session expires", f.displayName(owner.ID))
		e.Next = "the shard moves to another node when the session has expired, unless the owner answers before"
		if f.SessionEnd > 0 && !f.Now.IsZero() {
			e.Deadline = f.Now.Add(f.SessionEnd)
		}
		return
	}

	e.Serving = f.Stale == ""
	e.Why = fmt.Sprintf("%s owns the shard at epoch %d", f.displayName(owner.ID), e.Row.Epoch)
	if f.Stale != "" {
		e.Why += ", as far as this node knows: " + f.Stale
	}
	if op, _, found := f.plannedOp(e.Key); found {
		e.Next = fmt.Sprintf("it begins to move to %s with the leader's next commit", f.displayName(op.Node))
		return
	}

	switch {
	case owner.Status == member.Leaving || owner.Status == member.Exiting || f.cordonOf(owner.ID) == Draining:
		e.Next = "it should move, but no other node can take it now"
	case e.Row.Pinned != "" && e.Row.Pinned != owner.ID:
		e.Next = fmt.Sprintf("it moves to %s, to which it is pinned, when that member is Up, open, has the role and is not silent", f.displayName(e.Row.Pinned))
	default:
		e.Next = "no move planned"
	}
}

func (f *Facts) explainMoving(e *Explanation) {
	to := "a member that can take it"
	if e.Row.To != "" {
		to = f.displayName(e.Row.To)
	}
	e.Why = fmt.Sprintf("it is moving from %s to %s; calls wait while the owner finishes its work", f.displayName(e.Row.Owner), to)
	e.Next = fmt.Sprintf("when the owner has finished all calls that were sent to it, the shard is assigned to %s", to)
	if f.MoveTimeout <= 0 || e.Since.IsZero() {
		return
	}
	e.Deadline = e.Since.Add(f.MoveTimeout)
	if !f.Now.IsZero() && f.Now.After(e.Deadline) {
		e.Deadline = e.Deadline.Add(f.SessionEnd)
		e.Next = "the owner did not finish in time: its session is revoked and all its shards move to other nodes"
	}
}

// addNotes adds the further facts about the shard.
func (f *Facts) addNotes(e *Explanation) {
	note := func(format string, args ...any) { e.Notes = append(e.Notes, fmt.Sprintf(format, args...)) }
	if e.Row.Pinned != "" {
		note("pinned to %s", f.displayName(e.Row.Pinned))
	}
	if e.Row.Cordoned {
		note("cordoned: it moves only when its owner leaves or dies")
	}
	if e.Row.Ordered {
		note("moved by an operator: rebalancing leaves it there")
	}

	if e.Row.Owner != "" {
		switch f.cordonOf(e.Row.Owner) {
		case Cordoned:
			note("its owner is cordoned: it gets no new shards")
		case Draining:
			note("its owner is being drained")
		case Open:
		}
	}

	u := f.Table.Update(e.Key.Type)
	if u.Number > 0 {
		when := "in the last rolling update"
		if u.Mixed {
			when = "in the rolling update under way"
		}
		note("moved %s %s, %s in all", formatTimes(e.Row.Moves.In(u.Number)), when, formatTimes(int(e.Row.Moves.Total)))
	} else {
		note("moved %s", formatTimes(int(e.Row.Moves.Total)))
	}
}

func formatTimes(n int) string {
	switch n {
	case 0:
		return "never"
	case 1:
		return "once"
	case 2:
		return "twice"
	}
	return fmt.Sprintf("%d times", n)
}

// plannedOp returns the next plan's operation for a shard or, if there is none, the reason why its type is waiting.
func (f *Facts) plannedOp(key Key) (op Op, wait string, found bool) {
	d := Plan(f.Input, f.Policy)
	for _, op := range d.Ops {
		if op.Key == key {
			return op, "", true
		}
	}
	var why []string
	for _, r := range d.Reasons {
		if r.Type == key.Type && r.Action == Wait {
			why = append(why, r.Text)
		}
	}
	return Op{}, strings.Join(why, "; "), false
}

func (f *Facts) member(id member.NodeID) (member.Member, bool) {
	for _, m := range f.Members {
		if m.ID == id {
			return m, true
		}
	}
	return member.Member{}, false
}

// displayName returns a member's name for people.
func (f *Facts) displayName(id member.NodeID) string {
	m, ok := f.member(id)
	if !ok {
		return fmt.Sprintf("%s (not a member any more)", id)
	}
	if m.Status != member.Up {
		return fmt.Sprintf("%s (%s)", m.Node, m.Status)
	}
	return m.String()
}

func (f *Facts) cordonOf(id member.NodeID) Cordon {
	if f.Cordoned == nil {
		return Open
	}
	return f.Cordoned(id)
}

package sbr

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Verdict is the action that one side of a Raft cluster may take.
type Verdict uint8

const (
	// Stop means that the side must stop. Its sessions expire and its nodes restart.
	Stop Verdict = 1 + iota
	// Continue means that the side keeps running in this generation.
	Continue
	// MayForce means that no side of the partition can have a quorum, so this side may
	// try to take over the cluster. To do so, it writes the next generation number to a
	// row in the shared store (the claim row). The side keeps running if its write
	// succeeds. Without a store, a side gets this verdict only if all voters outside it
	// are proved dead.
	MayForce
)

// String returns "stop", "continue" or "may-force".
func (v Verdict) String() string {
	switch v {
	case Stop:
		return "stop"
	case Continue:
		return "continue"
	case MayForce:
		return "may-force"
	}
	return fmt.Sprintf("verdict(%d)", uint8(v))
}

// ForceDelay is a head start for the side of a partition that the strategy prefers. When
// several sides may take over the cluster (see [MayForce]), the other sides wait this
// long before trying.
const ForceDelay = 500 * time.Millisecond

// Side describes one side of a partitioned Raft cluster, as seen from that side. It is the input
// of [Judge].
type Side struct {
	// Members of the table, on all sides.
	Members []Member
	// Voters lists the members that are registered as Raft voters. While the voters are
	// being changed, NextVoters lists the new set. At other times NextVoters is nil.
	Voters, NextVoters []member.NodeID
	// Here lists the members on this side of the partition, including the deciding node.
	// If the verdict is [MayForce], the side must not act on it until every voter in Here
	// has promised never to take part in the current generation again.
	Here []member.NodeID
	// Dead lists the members that are known to have stopped. A member is known to have
	// stopped if its port refuses connections, a different process responds at its
	// address, or the platform has reported it as stopped.
	Dead []member.NodeID
	// Quorum means that a leader of this generation confirms sessions on this side.
	Quorum bool
	// Store means that there is a claim row on which a generation can be claimed.
	Store bool
	// AllowLossy lets this side take over the cluster even if it has fewer than half of
	// the voters. Such a side may be missing the latest Raft commits. It waits for one
	// session TTL before it lets any node run entities.
	AllowLossy bool
	// Abdicated is true if another side has the quorum but has given it up, and has
	// recorded that in the store. This happens under a strict [KeepOldest] strategy when
	// that side lacks the oldest member, and under [StaticQuorum] when it is too small.
	Abdicated bool
	// Lapsed is true if the leader has let its lease in the store expire. A leader needs
	// that lease to renew sessions, which permit nodes to run entities. Lapsed therefore
	// proves that no other side is renewing sessions, however many voters it has.
	Lapsed bool
}

// Judgement is the result of [Judge]: whether a side may keep running, and why.
type Judgement struct {
	Verdict Verdict
	// After is how long this side must wait before it tries to take over the cluster. The
	// delay lets a preferred side go first.
	After time.Duration
	// Lossy means that the claim may lose the last commits.
	Lossy bool
	// Abdicate is true if this side has the quorum but must yield to another side. This
	// side must record that in the store, so that the other side can take over.
	Abdicate bool
	// Down lists the members to down if the side continues, in address order.
	Down   []member.NodeID
	Reason Reason
}

// String returns the judgement and its reason in one line.
func (j Judgement) String() string {
	s := j.Verdict.String()
	if j.Lossy {
		s += " lossy"
	}
	if j.After > 0 {
		s += " after " + j.After.String()
	}
	if j.Abdicate {
		s += " and abdicate"
	}
	return s + ": " + j.Reason.String()
}

// Rules that [Judge] uses in addition to the strategies' rules.
const (
	RuleVoterQuorum    Rule = "voter-quorum"
	RuleOtherQuorum    Rule = "others-may-have-quorum"
	RuleHalf           Rule = "half-of-the-voters"
	RuleLossy          Rule = "fewer-than-half-of-the-voters"
	RuleNoStore        Rule = "no-store"
	RuleRegisteredNone Rule = "no-voters"
	RulePreference     Rule = "strategy-prefers-another-side"
)

// Judge decides whether one side of a partitioned Raft cluster keeps running.
//
// The side with a quorum of the voters can always continue safely, although a strategy
// may stop it. A side without a quorum may try to take over the cluster, which is called
// claiming the next generation. It may do so only if the strategy allows it and no other
// side can still reach a quorum. A claim is a write to one row in the store, so if
// several sides claim, only one succeeds.
//
// The table shows what each strategy does:
//
//	strategy         side with quorum                  side without
//	keep-majority    continues                         claims; a tie of voters: lowest address first
//	static-quorum    continues with enough members     claims with enough members
//	keep-oldest      continues; strict: not without    claims; a tie: the oldest first; strict: only
//	                 the oldest                        with the oldest
//	down-all         stops                             stops
//	lease-majority   continues                         claims (the row is the lease); the minority later
//
// A nil strategy means KeepMajority.
func Judge(s Strategy, side Side) Judgement {
	s = orDefault(s)
	c := newCount(s, side)
	if side.Quorum && len(c.view.unreachable) == 0 {
		return c.judgement(Continue, RuleReachable, "all members are reachable")
	}

	var p preference
	if len(c.view.unreachable) > 0 {
		p = s.voterPreference(c)
	}
	switch {
	case p.stop:
		j := c.judgement(Stop, p.rule, p.explanation)
		j.Abdicate = p.abdicate && side.Quorum && side.Store
		return j
	case side.Quorum:
		return c.judgement(Continue, RuleVoterQuorum, fmt.Sprintf("this side has the majority of %d voters and keeps running", len(side.Voters)))
	}
	return c.judgeWithoutQuorum(p)
}

// count is a side prepared for a judgement.
type count struct {
	strategy    Strategy
	side        Side
	view        *preparedView
	here, there []Member // counted by the strategy
	isHere      map[member.NodeID]bool
	isDead      map[member.NodeID]bool
}

func newCount(s Strategy, side Side) *count {
	c := &count{strategy: s, side: side, isHere: make(map[member.NodeID]bool), isDead: make(map[member.NodeID]bool)}
	for _, id := range side.Here {
		c.isHere[id] = true
	}
	for _, id := range side.Dead {
		c.isDead[id] = !c.isHere[id]
	}

	v := View{Members: side.Members}
	if len(side.Here) > 0 {
		v.Self = side.Here[0]
	}
	for _, m := range side.Members {
		if !c.isHere[m.ID] {
			v.Unreachable = append(v.Unreachable, m.ID)
		}
	}

	c.view = prepare(v, s)
	c.here, c.there = c.view.splitBySide(counting{})
	return c
}

func (c *count) judgement(v Verdict, rule Rule, words string) Judgement {
	j := Judgement{Verdict: v, Reason: c.view.reason(c.strategy, proposal{rule: rule, explanation: words})}
	if v == Continue {
		for _, m := range c.view.byAddress {
			if (counting{possiblyUp: true}).includes(m) && !c.isHere[m.ID] {
				j.Down = append(j.Down, m.ID)
			}
		}
	}
	return j
}

// judgeWithoutQuorum judges a side without a quorum that the strategy does not stop.
func (c *count) judgeWithoutQuorum(p preference) Judgement {
	if len(c.side.Voters) == 0 {
		return c.judgement(Stop, RuleRegisteredNone, "no voters are registered, so another side may be running: this side stops")
	}

	// During a change of voters, either set may be in effect, so the conditions must hold for both.
	lossy := false
	for _, voters := range c.voterSets() {
		here, elsewhere := c.countVoters(voters)
		if quorum := len(voters)/2 + 1; elsewhere >= quorum && !c.side.Abdicated && !c.side.Lapsed {
			return c.judgement(Stop, RuleOtherQuorum, fmt.Sprintf(
				"%d of %d voters are here; the other %d may be running and have the majority: this side stops", here, len(voters), elsewhere))
		}
		lossy = lossy || 2*here < len(voters)
	}

	here, _ := c.countVoters(c.side.Voters)
	summary := fmt.Sprintf("%d of %d voters are here and no other side can have the majority", here, len(c.side.Voters))
	if c.side.Lapsed {
		summary = fmt.Sprintf("%d of %d voters are here and no leader has renewed the lease on the claim", here, len(c.side.Voters))
	}

	switch {
	case !c.side.Store && lossy:
		return c.judgement(Stop, RuleNoStore, summary+", but fewer than half cannot continue without a store to claim a generation in: this side stops")
	case lossy && !c.side.AllowLossy:
		return c.judgement(Stop, RuleLossy, summary+", but fewer than half may miss the last commits, which a member does not allow: this side stops")
	case !c.side.Store:
		return c.judgeWithoutStore(summary)
	}

	j := c.judgement(MayForce, RuleHalf, summary+": it keeps running if it wins the next generation")
	if lossy {
		j.Lossy, j.Reason.Rule = true, RuleLossy
		j.Reason.Words += ", which may lose the last commits"
	}
	if !c.isContested() {
		return j
	}

	// Another side may claim as well. The delay gives the strategy's preferred side a head start.
	j.After = p.after
	switch {
	case j.After > 0:
		j.Reason.Words += fmt.Sprintf(", and waits %v because %s", j.After, p.why)
	case p.why != "":
		j.Reason.Words += ", and comes first because " + p.why
	}
	return j
}

// isContested reports whether voters on other sides may be alive and claim as well.
func (c *count) isContested() bool {
	for _, voters := range c.voterSets() {
		if _, elsewhere := c.countVoters(voters); elsewhere > 0 {
			return true
		}
	}
	return false
}

// judgeWithoutStore judges a lossless claim without a claim row. This side must be the
// preferred one, and the others must be proved dead.
func (c *count) judgeWithoutStore(summary string) Judgement {
	if c.isContested() {
		return c.judgement(Stop, RuleNoStore, summary+", but without a store to claim a generation in, voters elsewhere must be proved dead: this side stops")
	}
	if low, ok := c.lowestVoter(""); !ok || !c.isHere[low.ID] {
		return c.judgement(Stop, RuleNoStore, summary+", but without a store to claim a generation in, only the side with the lowest address keeps running: this side stops")
	}
	return c.judgement(MayForce, RuleHalf, summary+", all others are proved dead, and the lowest address is here: it keeps running without a store")
}

// preferenceByVotes prefers the side with more voters. Of two halves it prefers the one with the
// lowest address among the voters that have the strategy's role. The others wait for
// after.
func (c *count) preferenceByVotes(after time.Duration) preference {
	here, _ := c.countVoters(c.side.Voters)
	if n := len(c.side.Voters); 2*here != n {
		if 2*here > n {
			after = 0
		}
		return preference{after: after, why: fmt.Sprintf("%d of %d voters are here", here, n)}
	}
	low, ok := c.lowestVoter(c.view.role)
	switch {
	case !ok:
		return preference{}
	case c.isHere[low.ID]:
		return preference{why: "the lowest address among the voters is here: " + low.Addr}
	}
	return preference{after: after, why: "the lowest address among the voters is elsewhere: " + low.Addr}
}

// voterSets returns the voter sets that may decide: two while a change is pending.
func (c *count) voterSets() [][]member.NodeID {
	if len(c.side.NextVoters) == 0 {
		return [][]member.NodeID{c.side.Voters}
	}
	return [][]member.NodeID{c.side.Voters, c.side.NextVoters}
}

// countVoters returns how many of the voters are here, and how many are neither here
// nor dead.
func (c *count) countVoters(voters []member.NodeID) (here, elsewhere int) {
	for _, id := range voters {
		switch {
		case c.isHere[id]:
			here++
		case !c.isDead[id]:
			elsewhere++
		}
	}
	return here, elsewhere
}

// lowestVoter returns the voter with the lowest address among those that have role.
// Voters that are no longer members do not count.
func (c *count) lowestVoter(role string) (Member, bool) {
	for _, m := range c.view.byAddress {
		if m.HasRole(role) && slices.Contains(c.side.Voters, m.ID) {
			return m, true
		}
	}
	return Member{}, false
}

package sbr

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Resolver decides when one node should down other members, and which ones. The caller
// passes membership events and the current time to [Resolver.Step], and executes the
// effects that Step returns. A Resolver reads no clock and starts no goroutines. It is
// not safe for concurrent use.
type Resolver struct {
	settings Settings
	self     member.NodeID
	center   string

	members      map[member.NodeID]Member
	unreachable  map[member.NodeID]bool
	observations []Observation
	seen         []member.NodeID
	leader       member.NodeID
	// joined means that self was Up or weakly up at some time. Before that, it decides
	// nothing.
	joined bool
	// gone means that self was removed. After that, it decides nothing.
	gone bool

	// stableAt is when the view counts as stable.
	stableAt    time.Time
	instability instability
	lease       lease

	effects []Effect
}

// instability counts changes of reachability since all members were last reachable.
type instability struct {
	first, latest time.Time
	changes       int
}

func (u *instability) recordChange(now time.Time) {
	if u.changes == 0 {
		u.first = now
	}
	u.latest = now
	u.changes++
}

// NewResolver returns a resolver for the node self in the given data center. Pass "" if the
// cluster has only one data center. The error lists all invalid settings.
func NewResolver(s Settings, self member.NodeID, center string) (*Resolver, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	return &Resolver{
		settings: s.WithDefaults(), self: self, center: center,
		members: make(map[member.NodeID]Member), unreachable: make(map[member.NodeID]bool),
	}, nil
}

// View returns the view on which a decision would be based now.
func (r *Resolver) View() View {
	members := byAddress(slices.Collect(maps.Values(r.members)))
	v := View{Self: r.self, Members: members, Observations: slices.Clone(r.observations), Seen: slices.Clone(r.seen)}
	for _, m := range members {
		if r.unreachable[m.ID] {
			v.Unreachable = append(v.Unreachable, m.ID)
		}
	}
	return v
}

// Step passes the event e to the resolver, and returns the effects that the caller must
// execute. now is the time of the event. It must not be earlier than in the previous
// call.
func (r *Resolver) Step(now time.Time, e Event) []Effect {
	r.effects = nil
	if r.gone {
		r.stepAfterRemoval(e)
		return r.effects
	}

	switch e := e.(type) {
	case MemberChanged:
		r.onMemberChanged(now, e.Member)
	case MemberRemoved:
		r.onMemberRemoved(now, e.ID)
	case BecameUnreachable:
		r.onReachabilityChanged(now, e.Member, true)
	case BecameReachable:
		r.onReachabilityChanged(now, e.Member, false)
	case ObservationsChanged:
		r.observations = slices.Clone(e.Observations)
	case SeenChanged:
		r.seen = slices.Clone(e.Seen)
	case LeaderChanged:
		r.leader = e.ID
	case CenterUnreachable:
		r.emitNotice(OtherCenter, fmt.Sprintf("center %q is unreachable; it decides about its own members", e.Center))
	case ShutOut:
		r.emitDecision(now, r.decision(proposal{action: DownSelf, rule: RuleShutOut, explanation: fmt.Sprintf("%s refuses this node for good: it stops", r.addr(e.By))}))
	case LeaseResult:
		r.onLeaseResult(now, e)
	case LeaseLost:
		r.lease.held = false
		r.lease.keep = retention{}
	case ReleaseResult:
		r.onReleaseResult(now, e.Released)
	case Tick:
		r.tick(now)
	}
	return r.effects
}

func (r *Resolver) emit(e Effect) { r.effects = append(r.effects, e) }

func (r *Resolver) emitNotice(k NoticeKind, text string) { r.emit(Notice{Kind: k, Text: text}) }

func (r *Resolver) addr(id member.NodeID) string {
	if m, ok := r.members[id]; ok {
		return m.Addr
	}
	return string(id)
}

// onMemberChanged applies a new status. The wait restarts only if the change affects a
// pending decision.
func (r *Resolver) onMemberChanged(now time.Time, m Member) {
	if m.Center != r.center {
		return
	}
	if m.Status == member.Down && m.ID != r.self {
		// the node that downed it cannot reach it, even if this node still can
		r.recordReachability(now, m, true)
		return
	}

	if m.Status == member.Removed {
		r.onMemberRemoved(now, m.ID)
		return
	}
	before := len(r.unreachable)
	r.members[m.ID] = m
	up := m.Status == member.Up && !m.WeaklyUp
	if m.ID == r.self && (up || m.WeaklyUp) {
		r.joined = true
	}
	if up || m.Status == member.Exiting {
		r.beginWait(now, before)
	}

	if s, ok := r.settings.Strategy.(StaticQuorum); ok && up {
		if n := len(prepare(r.View(), s).countedMembers(counting{})); s.TooMany(n) {
			r.emitNotice(TooManyMembers, fmt.Sprintf("%d members are more than the %d that quorum-size %d is safe for; all members are downed when one becomes unreachable", n, 2*s.QuorumSize-1, s.QuorumSize))
		}
	}
}

func (r *Resolver) onMemberRemoved(now time.Time, id member.NodeID) {
	if id == r.self {
		r.gone = true
		r.stopLease()
		return
	}
	if _, ok := r.members[id]; !ok {
		return
	}
	delete(r.members, id)
	delete(r.unreachable, id)
	r.resetIfHealed()
	r.lease.onMemberRemoved(now, id, r.releaseAfter())
}

func (r *Resolver) onReachabilityChanged(now time.Time, m Member, unreachable bool) {
	if m.ID == r.self || m.Center != r.center {
		return
	}
	if known, ok := r.members[m.ID]; ok && r.unreachable[m.ID] == unreachable {
		// nothing new, except perhaps its status
		if known.Status.CanBecome(m.Status) {
			r.members[m.ID] = m
			r.resetIfHealed()
		}
		return
	}
	r.recordReachability(now, m, unreachable)
}

// recordReachability records that a member became reachable or unreachable.
func (r *Resolver) recordReachability(now time.Time, m Member, unreachable bool) {
	before := len(r.unreachable)
	r.members[m.ID] = m
	if unreachable {
		r.unreachable[m.ID] = true
	} else {
		delete(r.unreachable, m.ID)
	}
	r.instability.recordChange(now)
	r.resetIfHealed()
	r.beginWait(now, before)
}

// resetIfHealed resets the instability when no counted member is unreachable.
func (r *Resolver) resetIfHealed() {
	for id := range r.unreachable {
		if (counting{}).includes(r.members[id]) {
			return
		}
	}
	r.instability = instability{}
}

// beginWait restarts the wait for a stable view. before is the number of unreachable
// members before the change.
func (r *Resolver) beginWait(now time.Time, before int) {
	r.stableAt = now.Add(max(r.settings.StableAfter, 0))
	if r.lease.isWaiting() {
		r.lease.viewChanged = true
	}
	if !r.isResponsible() {
		return
	}
	switch after := len(r.unreachable); {
	case before == 0 && after > 0:
		r.emitNotice(Waiting, fmt.Sprintf("%d members are unreachable; deciding in %v unless that changes", after, max(r.settings.StableAfter, 0)))
	case before > 0 && after == 0:
		r.emitNotice(Healed, "all members are reachable again; nothing to decide")
	case after > 0:
		r.emitNotice(Changed, fmt.Sprintf("the membership changed while %d members are unreachable; deciding in %v unless it changes again", after, max(r.settings.StableAfter, 0)))
	}
}

// isResponsible reports whether this node is the one that acts on decisions: the leader, or the oldest member.
func (r *Resolver) isResponsible() bool {
	if !r.joined || r.gone {
		return false
	}
	if r.settings.Responsible == OldestActs {
		id, ok := Oldest(r.View(), "")
		return ok && id == r.self
	}
	return r.leader == r.self
}

func (r *Resolver) tick(now time.Time) {
	if r.lease.isWaiting() {
		r.onLeaseTick(now)
		return
	}
	if r.instability.changes > 0 {
		limit := max(r.settings.StableAfter, 0)
		switch off := r.settings.DownAllWhenUnstable == Off; {
		case !off && now.Sub(r.instability.first) > limit+r.settings.DownAllWhenUnstable:
			// every node does this, not only the responsible one, because the sides may
			// disagree on which node that is
			r.emitDecision(now, r.decision(proposal{action: DownEverybody, rule: RuleUnstable, explanation: fmt.Sprintf(
				"members have been unreachable for %v, with %d changes, and nothing was decided: the sides may disagree, all members are downed", now.Sub(r.instability.first), r.instability.changes)}))
		case off && now.Sub(r.instability.latest) > 2*limit:
			r.instability = instability{}
		}
	}

	if len(r.unreachable) > 0 && !now.Before(r.stableAt) && r.isResponsible() {
		if d := Decide(r.settings.Strategy, r.View()); d.Lease && !r.lease.held {
			r.awaitLease(now, d)
		} else {
			r.emitDecision(now, d)
		}
	}
	r.releaseIfDue(now)
}

func (r *Resolver) decision(p proposal) Decision {
	return prepare(r.View(), r.settings.Strategy).decision(r.settings.Strategy, p)
}

// emitDecision emits a decision. A decision that downs no member, because those concerned are
// already Down or Exiting, does not reset the timers.
func (r *Resolver) emitDecision(now time.Time, d Decision) {
	if len(d.Down) == 0 {
		return
	}
	r.emit(Down{Decision: d})
	r.instability = instability{}
	r.stableAt = now.Add(max(r.settings.StableAfter, 0))
}

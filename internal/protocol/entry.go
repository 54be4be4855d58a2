package protocol

import (
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cluster/table"
	"github.com/holdfast-go/holdfast/sharding/placement"
)

// This file is about how members enter and leave the table of a generation.

// JoinRedirects is how often a node that joins follows a redirect to the leader.
const JoinRedirects = 3

// Admission is what a leader does with a node that wants to join.
type Admission uint8

const (
	// Admit means that the node becomes a member.
	Admit Admission = iota
	// Admitted means that it is one already: an earlier answer was lost.
	Admitted
	// BeingRemoved means that it was downed. It can join again when it has been removed.
	BeingRemoved
	// ProveFirst means that its address belongs to another member. A process may have
	// restarted there, so the earlier one must be proved dead before.
	ProveFirst
)

// Admits returns what a leader does with a node that wants to join, and the member that this
// is about.
func Admits(members []member.Member, joiner member.Node) (Admission, member.Member) {
	if i := slices.IndexFunc(members, func(m member.Member) bool { return m.ID == joiner.ID }); i >= 0 {
		if members[i].Status == member.Down {
			return BeingRemoved, members[i]
		}
		return Admitted, members[i]
	}
	for _, m := range members {
		if m.Addr == joiner.Addr && m.Status != member.Down {
			return ProveFirst, m
		}
	}
	return Admit, member.Member{}
}

// Request is what a member asks the leader to commit for it: that it has released shards, or
// its next status when it leaves.
type Request struct {
	ID       member.NodeID
	Releases []placement.Op
	Status   member.Status // 0 for none
}

// Refused is why a leader does not do what a member requests. The zero value means that it does.
type Refused struct {
	Why string
	// Gone means that the node is no member any more, and Final that it can never ask for this.
	Gone, Final bool
}

// Check returns why a request is refused, if it is, and otherwise whether the member's status
// has to change.
func (r Request) Check(t *table.Table) (refused Refused, changes bool) {
	m, ok := t.Member(r.ID)
	if !ok || m.Status == member.Down {
		return Refused{Why: "this node is not a member any more", Gone: true}, false
	}
	for _, op := range r.Releases {
		// A member may release only shards that it owns.
		row, _ := t.Shards.Get(op.Key)
		if op.Kind != placement.Release || row.Owner != "" && row.Owner != r.ID && row.Epoch == op.Epoch {
			return Refused{Why: fmt.Sprintf("%s is not %s's to release", op.Key, r.ID), Final: true}, false
		}
	}
	changes = r.Status != 0 && m.Status != r.Status
	if changes && r.Status != member.Leaving && r.Status != member.Exiting {
		return Refused{Why: fmt.Sprintf("a member cannot make itself %s", r.Status), Final: true}, false
	}
	return Refused{}, changes
}

// Leaving is how far a member has left.
type Leaving uint8

const (
	// BetweenTables means that this node has no table yet.
	BetweenTables Leaving = iota
	// Stays means that it has to ask for the status Leaving.
	Stays
	// ShardsMove means that other members take its shards.
	ShardsMove
	// ShardsStay means that no other member can take its last shards, so it stops them itself.
	ShardsStay
	// OwnsNothing means that it can ask for the status Exiting.
	OwnsNothing
	// Exits means that it waits to be removed. If it leads and is the last member, it closes
	// the claim.
	Exits
	// HasLeft means that the table does not contain it.
	HasLeft
)

// Leaves returns how far a member has left, as its table shows it.
func Leaves(t *table.Table, self member.NodeID) Leaving {
	m, ok := t.Member(self)
	switch {
	case t.Generation == 0:
		return BetweenTables
	case !ok:
		return HasLeft
	case m.Status == member.Joining || m.Status == member.Up:
		return Stays // the table may be older than the node's last shards
	case t.Shards.Owned(self) > 0 && othersCanHost(t, self):
		return ShardsMove
	case t.Shards.Owned(self) > 0:
		return ShardsStay
	case m.Status == member.Exiting:
		return Exits
	}
	return OwnsNothing
}

// Abandoned reports whether a member waits in vain for a leader to remove it, or for being the leader
// itself: it has promised to leave its generation, or too few voters are left. If its session has ended
// for good, nothing else is left to do.
func Abandoned(f *Facts) bool {
	if f.Raft == nil || f.Own.QuorumLost() {
		return true
	}
	voting := Voting(f.Raft.Servers())
	stay := 0
	for _, v := range voting {
		if Knows(f.Members, v.ID) && !slices.Contains(f.Own.Refusing(), v.ID) { // others are down, and stop
			stay++
		}
	}
	return len(voting) > 0 && 2*stay <= len(voting)
}

// Last reports whether there is no member besides this node, or only members that are down.
func Last(members []member.Member, self member.NodeID) bool {
	return len(Followers(members, self)) == 0
}

// othersCanHost reports whether a remaining member could own a shard of one that is leaving.
func othersCanHost(t *table.Table, leaves member.NodeID) bool {
	for _, name := range t.Shards.Types() {
		rows, role := t.Shards.Shards(name), t.Shards.Role(name)
		hosted := slices.ContainsFunc(t.Members(), func(m member.Member) bool {
			return m.ID != leaves && (m.Status == member.Up || m.Status == member.Joining) && m.Hosts(name, role, len(rows))
		})
		if hosted && slices.ContainsFunc(rows, func(row placement.Shard) bool { return row.Owner == leaves }) {
			return true
		}
	}
	return false
}

// Followers returns the members whose tables a leader keeps up to date.
func Followers(members []member.Member, self member.NodeID) (out []member.Member) {
	for _, m := range members {
		if m.ID != self && m.Status != member.Down {
			out = append(out, m)
		}
	}
	return out
}

// Knows reports whether a node counts as a member.
func Knows(members []member.Member, id member.NodeID) bool {
	return slices.ContainsFunc(members, func(m member.Member) bool { return m.ID == id && m.Status != member.Down })
}

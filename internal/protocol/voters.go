package protocol

import (
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cluster/voters"
)

// caughtUp is how many entries the log of a new voter may be behind.
const caughtUp = 64

// change is one change of raft's configuration, or a transfer of the leadership.
type change struct {
	voters.Step
	ref Ref // 0 until it is made

	// Of a change of voters, which the claim has to show before it is made:
	from, to []member.Node
	since    uint64
	wish     uint64
}

// Effects of a Leader on raft.
type (
	// Change makes one change of raft's configuration. It is answered by Done, when the
	// change is committed or will never be.
	Change struct {
		Ref  Ref
		Step voters.Step
	}
	// Transfer hands the leadership over to another voter. It is answered by Done.
	Transfer struct {
		Ref Ref
		To  member.Node
		Why string
	}
	// Changed says that a change of raft's configuration is complete.
	Changed struct{ Step voters.Step }
)

// Voting returns the servers that vote.
func Voting(servers []voters.Server) []member.Node {
	var out []member.Node
	for _, s := range servers {
		if s.Voter {
			out = append(slices.Grow(out, len(servers)-len(out)), s.Node)
		}
	}
	return out
}

// keepMembers looks after the statuses of members and their votes when something has
// changed, and now and then.
func (l *Leader) keepMembers(f *Facts) {
	all := f.Table.Members() // another slice as soon as a member changes
	if f.Now.Before(l.nextMemberCheck) && len(all) > 0 && len(all) == len(l.checkedMembers) && &all[0] == &l.checkedMembers[0] {
		return
	}
	l.checkedMembers, l.nextMemberCheck = all, f.Now.Add(retryInterval)
	if servers := f.Raft.Servers(); len(servers) > 0 {
		l.advance(f, servers)
		l.keepVoters(f, servers)
	}
	if c := &l.claim; c.shown == c.wish && c.lossy != l.lossy(f, c.lossy) {
		c.wants()
	}
}

// keepVoters adapts raft's configuration to the members, one change at a time.
func (l *Leader) keepVoters(f *Facts, servers []voters.Server) {
	if l.change != nil || l.closed || f.Table.Dissolved != "" {
		return
	}
	target := f.Raft.Committed()
	step := voters.Next(l.candidates(f, servers), l.deadFirst(servers), l.Self, func(id member.NodeID) bool {
		last, ok := l.last[id]
		return ok && last.RaftIndex+caughtUp >= target
	})
	l.catchingUp = step.Kind == voters.Wait
	switch step.Kind {
	case voters.None, voters.Wait:
	case voters.Transfer:
		l.transfer(f, "this leader loses its vote")
	case voters.Add, voters.Promote, voters.Remove:
		l.beginChange(f, servers, step)
	}
}

// beginChange begins a change of raft's configuration. The claim has to show a change of the voters first.
func (l *Leader) beginChange(f *Facts, servers []voters.Server, step voters.Step) {
	c := &change{Step: step}
	if step.Kind != voters.Add {
		c.from = Voting(servers)
		c.to = slices.DeleteFunc(slices.Clone(c.from), func(n member.Node) bool { return n.ID == step.Node.ID })
		if step.Kind == voters.Promote {
			c.to = append(c.to, step.Node)
		}
		if !l.keepsQuorum(f, c) {
			return
		}
		if l.Store {
			if c.since = f.Raft.ServersSince(); c.since == 0 {
				return
			}
			c.wish = l.claim.wants()
		}
	}
	if l.change = c; c.wish == 0 {
		l.makeChange(f)
	}
}

// makeChange makes a change of raft's configuration that the claim shows.
func (l *Leader) makeChange(f *Facts) {
	if !l.keepsQuorum(f, l.change) {
		l.abandon()
		return
	}
	l.change.ref = l.ref()
	l.do(Change{l.change.ref, l.change.Step})
}

// abandon gives up a change that was not made, so that it is decided afresh.
func (l *Leader) abandon() {
	l.change = nil
	l.claim.wants()
}

// deadFirst returns the servers with those first that are proved dead.
func (l *Leader) deadFirst(servers []voters.Server) []voters.Server {
	if len(l.dead) == 0 {
		return servers
	}
	servers = slices.Clone(servers)
	slices.SortStableFunc(servers, func(a, b voters.Server) int {
		switch {
		case l.dead[a.ID] == l.dead[b.ID]:
			return 0
		case l.dead[a.ID]:
			return -1
		}
		return 1
	})
	return servers
}

// keepsQuorum reports whether enough voters answer after a change. So dead voters have to be removed
// before others, also if the table does not show them as down yet.
func (l *Leader) keepsQuorum(f *Facts, c *change) bool {
	if c.Kind != voters.Remove || l.dead[c.Node.ID] {
		return true
	}
	answer := 0
	for _, v := range c.to {
		if l.dead[v.ID] {
			return false
		}
		if v.ID == l.Self || !l.book.Suspended(v.ID, f.Now) {
			answer++
		}
	}
	return 2*answer > len(c.to) || !Knows(f.Table.Members(), c.Node.ID)
}

// made continues after a change or a transfer was tried.
func (l *Leader) made(f *Facts, ok bool) {
	if ok && l.change.Kind == voters.Promote {
		// A leader that was the only voter commits this change alone. The new voter learns of
		// it, and can continue without the leader, only after another commit.
		l.commit(nil, proposal{kind: notice})
		return
	}
	l.changed(f, ok)
}

// changed ends a change or a transfer.
func (l *Leader) changed(f *Facts, ok bool) {
	c := l.change
	l.change = nil
	if c.wish > 0 {
		l.claim.wants()
	}
	if !ok {
		return
	}
	l.nextMemberCheck = f.Now
	if c.Kind != voters.Transfer {
		l.do(Changed{c.Step})
	}
}

// candidates returns the members without silent non-voters, because waiting for those to
// catch up is pointless.
func (l *Leader) candidates(f *Facts, servers []voters.Server) []member.Member {
	silent := func(m member.Member) bool {
		votes := slices.ContainsFunc(servers, func(s voters.Server) bool { return s.ID == m.ID && s.Voter })
		return !votes && l.book.Suspended(m.ID, f.Now)
	}
	all := f.Table.Members()
	if !slices.ContainsFunc(all, silent) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), silent)
}

// transfer hands the leadership over, if another voter is fit to lead.
func (l *Leader) transfer(f *Facts, why string) {
	if to, ok := l.Successor(f); ok {
		l.transferTo(to, why)
	}
}

func (l *Leader) transferTo(to member.Node, why string) {
	l.change = &change{Step: voters.Step{Kind: voters.Transfer}, ref: l.ref()}
	l.do(Transfer{l.change.ref, to, why})
}

// leaveIfUnreachable transfers the leadership if a majority of the voters has stopped renewing.
// Raft would have deposed this leader by then, unless it reaches the voters while they cannot
// connect to it. It would then down all of them, although it is the faulty node itself.
func (l *Leader) leaveIfUnreachable(f *Facts) {
	if l.change != nil || l.closed {
		return
	}
	var missing []member.Node
	all := 0
	for _, s := range f.Raft.Servers() {
		if !s.Voter {
			continue
		}
		if all++; s.ID != l.Self && !l.dead[s.ID] && Knows(f.Table.Members(), s.ID) && l.book.Missing(s.ID, f.Now.Add(-l.Sessions.Renew)) {
			missing = append(missing, s.Node)
		}
	}
	if len(missing) == 0 || all-len(missing) > all/2 {
		return
	}
	l.escapes++ // try each voter in turn, because some may really be down
	l.transferTo(missing[l.escapes%len(missing)], "a majority of the voters cannot reach this leader")
}

// Successor returns the voter that is best fit to lead: it renews its session, is not
// leaving if possible, and has the longest log.
func (l *Leader) Successor(f *Facts) (best member.Node, ok bool) {
	rank := func(s member.Status) int {
		return slices.Index([]member.Status{member.Exiting, member.Leaving, member.Up}, s)
	}
	var bestRank int
	var bestIndex uint64
	for _, s := range f.Raft.Servers() {
		m, known := f.Table.Member(s.ID)
		if !s.Voter || s.ID == l.Self || !known || rank(m.Status) < 0 || l.book.Suspended(s.ID, f.Now) {
			continue
		}
		index, r := l.last[s.ID].RaftIndex, rank(m.Status)
		if !ok || r > bestRank || r == bestRank && index > bestIndex {
			best, bestRank, bestIndex, ok = s.Node, r, index, true
		}
	}
	return best, ok
}

package protocol

import (
	"math/rand/v2"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
	"github.com/holdfast-go/holdfast/sbr"
)

// backEnd is the role of the nodes that host the entities.
const backEnd = "back"

// drawRoles creates four to seven slots, of which one to five are back ends. In half of the histories, the strategy
// has their role. Independently, half have leaders that ignore roles, and a third have no store.
func (w *world) drawRoles() {
	r := rand.New(rand.NewPCG(w.seed, 4))
	w.roles, w.blind, w.slots = true, r.IntN(2) == 0, nil
	if r.IntN(3) == 0 {
		w.removeStore()
	}

	n := 4 + r.IntN(4)
	backEnds := 1 + r.IntN(min(5, n-1))
	for i, place := range r.Perm(n) {
		sl := &slot{w: w, i: i, h: w.hosts[i], version: "1.0.0", front: place >= backEnds}
		if w.blind && r.IntN(2) == 0 {
			sl.version = "1.1.0"
		}
		w.slots = append(w.slots, sl)
	}

	if r.IntN(2) == 0 {
		return
	}
	switch s := w.strategy.(type) {
	case nil, sbr.KeepMajority:
		w.strategy = sbr.KeepMajority{Role: backEnd}
	case sbr.LeaseMajority:
		w.strategy = sbr.LeaseMajority{Role: backEnd}
	case sbr.KeepOldest:
		s.Role = backEnd
		w.strategy = s
	case sbr.StaticQuorum:
		s.Role = backEnd
		w.strategy = s
	case sbr.DownAll:
	}
}

// drawMaxVoters creates six to ten slots, of which up to seven or nine vote.
func (w *world) drawMaxVoters() {
	r := rand.New(rand.NewPCG(w.seed, 5))
	w.maxVoters = 7 + 2*r.IntN(2)
	w.blind = r.IntN(2) == 0

	w.slots = nil
	for i := range 6 + r.IntN(5) {
		sl := &slot{w: w, i: i, h: w.hosts[i], version: "1.0.0"}
		if w.blind && r.IntN(2) == 0 {
			sl.version = "1.1.0"
		}
		w.slots = append(w.slots, sl)
	}
}

// takeRole declares the process as a front end or a back end.
func (p *proc) takeRole() {
	if p.w.roles && !p.slot.front {
		p.m.Roles = []string{backEnd}
	}
	for i := range p.m.Types {
		p.m.Types[i].Calls = p.slot.front
	}
}

// rule returns how the process chooses voters.
func (p *proc) rule() voters.Rule {
	if p.w.blind && p.m.AppVersion == "1.0.0" {
		return voters.Rule{}
	}
	rule := voters.For(p.w.strategy)
	rule.Max = p.w.maxVoters
	return rule
}

// countRuleChange records that p has become the leader.
func (w *world) countRuleChange(p *proc) {
	if w.lastLeader != nil && w.lastLeader.rule() != p.rule() {
		w.stats.RuleChanges++
	}
	w.lastLeader = p
}

// votersSettled reports whether the leader has finished changing the voters. Unless it ignores roles, the back ends
// must then have a majority of the votes, or all vote if they are too few.
func (p *proc) votersSettled() bool {
	members, voting := p.rep.members(), p.raft.voterNodes()
	if p.rule().Next(members, p.raft.Servers(), p.self.ID, func(member.NodeID) bool { return true }).Kind != voters.None {
		return false
	}
	backEnds, votes := 0, 0
	for _, m := range members {
		if m.HasRole(backEnd) {
			backEnds++
			if slices.Contains(voting, m.Node) {
				votes++
			}
		}
	}
	return p.rule() == voters.Rule{} || votes >= min(backEnds, len(voting)/2+1)
}

// wantsBackEnd reports whether any back end is wanted.
func (w *world) wantsBackEnd() bool {
	return slices.ContainsFunc(w.slots, func(sl *slot) bool { return sl.wanted && !sl.front })
}

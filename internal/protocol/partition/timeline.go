package partition

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sbr"
)

// events returns what happens to a side, and when.
func (s *Simulation) events(c Cluster, o *Outcome) []Event {
	l := timeline{Simulation: s, cluster: c, side: o, here: idSet(o.Members), dead: idSet(s.Dead)}
	switch {
	case o.Judgement.Reason.Rule == sbr.RuleReachable:
	case o.Fate == GoesOn:
		l.addSurvival()
	case o.Fate == Contends:
		l.addContention()
	case o.Quorum:
		l.addStrategyStop()
	default:
		l.addStop()
	}
	slices.SortStableFunc(l.events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return l.events
}

type timeline struct {
	*Simulation

	cluster Cluster
	side    *Outcome
	events  []Event

	here, dead map[member.NodeID]bool
}

func idSet(members []sbr.Member) map[member.NodeID]bool {
	out := make(map[member.NodeID]bool, len(members))
	for _, m := range members {
		out[m.ID] = true
	}
	return out
}

func (l *timeline) add(e Event) { l.events = append(l.events, e) }

// addIfTimed adds an event unless its time is unknown.
func (l *timeline) addIfTimed(e Event) {
	if e.At > 0 {
		l.add(e)
	}
}

func formatMemberCount(n int) string {
	if n == 1 {
		return "1 member"
	}
	return fmt.Sprintf("%d members", n)
}

func (l *timeline) addSurvival() {
	t := l.cluster.Timing
	if lead := l.cluster.Leader; lead != "" && !l.here[lead] {
		l.addIfTimed(Event{t.Election, fmt.Sprintf("elects a leader in place of %s, usually sooner", lead)})
	}
	dead, silent := len(l.Dead), 0
	for _, id := range l.side.Judgement.Down {
		if !l.dead[id] {
			silent++
		}
	}

	if dead > 0 {
		l.add(Event{0, fmt.Sprintf("downs %s proved dead, and takes the shards over", formatMemberCount(dead))})
	}
	if silent > 0 {
		l.addIfTimed(Event{t.ShardsMove, fmt.Sprintf("takes over the shards of %s elsewhere; nodes that reconnect in time keep their shards", formatMemberCount(silent))})
		l.addIfTimed(Event{t.Downed, fmt.Sprintf("downs %s elsewhere; nodes that reconnect in time stay", formatMemberCount(silent))})
	}
}

func (l *timeline) addContention() {
	t, j := l.cluster.Timing, l.side.Judgement
	what := "claims the next generation"
	if !l.cluster.Store {
		what = "continues in a new generation"
	}

	lossy := ""
	if j.Lossy {
		lossy = "; it may lose the last moves of shards, and executes nothing until the old sessions have expired"
	}
	at := j.After
	switch {
	case l.side.AfterAbdication:
		at += t.Downed
		what += ", and the other side has abdicated"
	case l.side.AfterLease:
		at += t.Lease
		what += ", whose lease no leader has renewed"
	case l.isContested():
		at += t.SessionEnds // until then a leader may confirm sessions on this side
	}

	if at >= t.SessionEnds {
		l.addIfTimed(Event{t.SessionEnds, "its sessions expire: commands are refused"})
	}
	l.add(Event{at, what + lossy})
	if j.Lossy && t.ShardsMove > 0 {
		l.add(Event{at + t.ShardsMove, "executes again if it won the claim"})
	}
}

// isContested reports whether voters on other sides may be alive.
func (l *timeline) isContested() bool {
	for _, v := range l.cluster.Voters {
		if !l.here[v] && !l.dead[v] {
			return true
		}
	}
	return false
}

// addStrategyStop is for a side that the strategy stops although it has the quorum.
func (l *timeline) addStrategyStop() {
	what := "the strategy stops this side although it has the quorum: its nodes stop with exit code 18"
	if l.side.Judgement.Abdicate {
		what += ", and it gives up its generation in the store"
	}
	l.addIfTimed(Event{l.cluster.Timing.Downed, what})
}

func (l *timeline) addStop() {
	t := l.cluster.Timing
	l.addIfTimed(Event{t.SessionEnds, "its sessions expire: commands are refused, and /ready answers 503"})
	const exit = "stop with exit code 11"
	if !l.isHopeless() || t.Hopeless == 0 {
		l.addIfTimed(Event{t.GiveUp, "its nodes " + exit + " and are replaced, unless they reconnect in time"})
		return
	}
	n := l.side.Voters
	if n > 0 {
		l.add(Event{t.Hopeless, fmt.Sprintf("its voters (%d) %s and are replaced: too few voters remain to elect a leader", n, exit)})
	}
	if n < len(l.side.Members) {
		l.add(Event{t.SessionEnds/2 + t.Hopeless, fmt.Sprintf("its other nodes (%d) %s and are replaced", len(l.side.Members)-n, exit)})
	}
}

// isHopeless reports whether proofs of death alone show that no quorum is left.
func (l *timeline) isHopeless() bool {
	alive := 0
	for _, v := range l.cluster.Voters {
		if !l.dead[v] {
			alive++
		}
	}
	return 2*alive <= len(l.cluster.Voters)
}

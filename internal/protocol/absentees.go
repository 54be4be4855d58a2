package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

const (
	// absenteeInterval is the average time between two queries about absentees in the whole cluster. ECS allows an
	// account 20 requests per second.
	absenteeInterval = 100 * time.Millisecond
	// minQuerying is the least number of members that are assumed to make queries, because absent ones may only be
	// partitioned. It still allows one query for each round of roll calls that time out.
	minQuerying = int(RollTimeout / absenteeInterval)
	// absenteeTTL is how long a node stays an absentee after its last roll call. It is longer than any round.
	absenteeTTL = 3 * RollTimeout
)

// Absentees tracks the nodes that do not reply to roll calls, so that one query of the platform covers all of them.
// The zero value is ready to use. It is not safe for concurrent use.
type Absentees struct {
	nodes     []absentee
	nextQuery time.Time
}

type absentee struct {
	node        member.Node
	from, until time.Time // when queries include the node
}

// OnCall records the start of a roll call. The calls of one round time out at almost the same time, so n counts as
// absent after half of the timeout. The query after the first timeout then covers the whole round.
func (a *Absentees) OnCall(n member.Node, now time.Time) { a.track(n, now) }

// OnReply records that n has replied.
func (a *Absentees) OnReply(n member.Node) {
	a.nodes = slices.DeleteFunc(a.nodes, func(x absentee) bool { return x.node == n })
}

// OnMiss records that n has not replied. If a query of the platform is due, it returns all absent nodes. Every survivor
// may make such queries, so their interval grows with the number of members that are not absent.
func (a *Absentees) OnMiss(n member.Node, now time.Time, members int) (absent []member.Node) {
	a.track(n, now).from = now
	if now.Before(a.nextQuery) {
		return nil
	}

	for _, x := range a.nodes {
		if !now.Before(x.from) {
			absent = append(absent, x.node)
		}
	}
	querying := max(members-len(absent), min(members, minQuerying))
	a.nextQuery = now.Add(time.Duration(querying) * absenteeInterval)
	return absent
}

// track adds or extends the entry of n, and removes expired entries.
func (a *Absentees) track(n member.Node, now time.Time) *absentee {
	a.nodes = slices.DeleteFunc(a.nodes, func(x absentee) bool { return now.After(x.until) })
	i := slices.IndexFunc(a.nodes, func(x absentee) bool { return x.node == n })
	if i < 0 {
		i = len(a.nodes)
		a.nodes = append(a.nodes, absentee{node: n, from: now.Add(RollTimeout / 2)})
	}

	a.nodes[i].until = now.Add(absenteeTTL)
	return &a.nodes[i]
}

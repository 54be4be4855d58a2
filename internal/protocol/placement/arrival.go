package placement

import (
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

// arrivingVersion returns the app version that is being deployed, which is lower than the others in a rollback. It is
// the version of the youngest eligible member, ignoring versions that are being replaced unless all of them are.
//
// A version is being replaced if one of its members leaves after a member of another version has joined. Therefore,
// neither the restart of an old node nor the departure of a new node reverses an update.
func (tp *typePlan) arrivingVersion(eligible []member.Member) string {
	var replaced []string
	for _, leaver := range tp.members {
		replaces := func(m member.Member) bool {
			return member.CompareAge(m, leaver) > 0 && !sameVersion(m.AppVersion, leaver.AppVersion)
		}
		if tp.leaving[leaver.ID] && !slices.Contains(replaced, leaver.AppVersion) && slices.ContainsFunc(eligible, replaces) {
			replaced = append(replaced, leaver.AppVersion)
		}
	}

	staying := slices.DeleteFunc(slices.Clone(eligible), func(m member.Member) bool {
		return slices.ContainsFunc(replaced, func(version string) bool { return sameVersion(m.AppVersion, version) })
	})
	if len(staying) == 0 {
		staying = eligible
	}
	return slices.MaxFunc(staying, member.CompareAge).AppVersion
}

// isUpgrading reports whether an update to the highest version is in progress and has not been reversed. One member
// that joins with a lower version may be an old node that has restarted, so only the second in a row starts a rollback.
func (tp *typePlan) isUpgrading(highest string) bool {
	if tp.in.Table.updates[tp.role].Had == 0 { // the update started with a lower version
		return false
	}
	hosts := slices.DeleteFunc(slices.Clone(tp.members), func(m member.Member) bool { return !tp.eligible[m.ID] && !tp.leaving[m.ID] })
	slices.SortFunc(hosts, member.CompareAge)
	youngest := hosts[max(len(hosts)-2, 0):]
	return slices.ContainsFunc(youngest, func(m member.Member) bool { return sameVersion(m.AppVersion, highest) })
}

func sameVersion(a, b string) bool { return a == b || member.CompareVersions(a, b) == 0 }

// arrival restricts a strategy's choice while members run different app versions. Shards go to the arriving version,
// so that they do not move again and keep its methods and events. A limit protects its nodes while they are few.
type arrival struct {
	version string
	nodes   []allocation.Node // all eligible members, whose counts the caller keeps up to date
	shards  int
	weights weights

	board *allocation.Board     // the cached result of candidates, or nil
	room  map[member.NodeID]int // how many more shards each node of board may get
}

func newArrival(version string, nodes []allocation.Node, shards int, w weights) *arrival {
	return &arrival{version: version, nodes: nodes, shards: shards, weights: w, room: map[member.NodeID]int{}}
}

// candidates returns the nodes of the arriving version that have fewer than twice the average number of shards. If
// there are none, it returns the other nodes below that limit.
func (a *arrival) candidates() *allocation.Board {
	if a.board != nil {
		return a.board
	}
	limit := (2*a.shards + len(a.nodes) - 1) / len(a.nodes)
	var chosen, others []allocation.Node
	for _, n := range a.nodes {
		a.room[n.ID] = limit - n.Shards
		switch {
		case n.Shards >= limit:
		case sameVersion(n.Version, a.version):
			chosen = append(chosen, n)
		default:
			n.Version = "" // otherwise the strategy would prefer the highest version
			others = append(others, n)
		}
	}

	if len(chosen) == 0 {
		chosen = others
	}
	a.board = allocation.NewSortedBoard(a.shards, chosen)
	a.board.Weigh(a.weights.unit, a.weights.load)
	return a.board
}

// give records that a node gets a shard.
func (a *arrival) give(id member.NodeID, weight float64) {
	if a.board == nil || !a.board.Give(id, weight) {
		return
	}
	a.room[id]--
	if a.room[id] == 0 {
		a.board = nil
	}
}

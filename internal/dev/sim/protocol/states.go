package protocol

import (
	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// memoryState is the state that an in-memory entity of a shard would have on a node. Its zero value means none.
type memoryState struct {
	gen  uint64
	row  placement.Shard
	kept bool // it was carried into gen, and has not run since
}

// updateStates keeps or discards the states as package sharding does.
func (p *proc) updateStates(r *replica) {
	for shard := range p.w.shards {
		state := &p.states[shard]
		row, _ := r.rows.at(shard)
		if p.w.bug.KeepAfterReturn {
			state.row.Moves = row.Moves
		}

		switch {
		case state.gen == 0:
		case state.gen == r.g && row.Owner == p.self.ID && row.Epoch == state.row.Epoch:
			state.row = row
		case row.Continues(state.row) && state.gen == machine.Predecessor(r.g, r.t.Settings):
			*state = memoryState{r.g, row, true}
		default:
			*state = memoryState{}
		}
	}
}

// checkState checks that no other node has executed the shard of a kept state. last is the latest node that has.
func (o *oracle) checkState(a *activation, last member.NodeID) {
	p := a.p
	if p.states[a.shard].kept {
		o.w.stats.Kept++
		if last != p.self.ID {
			o.violate("I24", "%s continues its state of shard %d after %s has executed that shard", p.self.ID, a.shard, last)
		}
	}

	if row, _ := p.rep.rows.at(a.shard); row.Owner == p.self.ID && row.Epoch == a.epoch {
		p.states[a.shard] = memoryState{gen: a.gen, row: row}
	}
}

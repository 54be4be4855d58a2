package cluster

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// Placement is a copy of the shard table: which node owns which shards.
type Placement struct {
	Generation, Index uint64
	// Leader is the leader known to this node, or "" if unknown.
	Leader member.NodeID
	// Nodes are the members in address order.
	Nodes []NodePlacement
	// Types lists the entity types by name.
	Types []TypePlacement
}

// NodePlacement is a member and its share of the shards.
type NodePlacement struct {
	member.Member
	Cordon placement.Cordon
	// Shards is the number of shards that it owns.
	Shards int
	// Silent means that the member has missed renewals. It is set only on the
	// leader.
	Silent bool
	// Load is the measured load of the member's shards: calls per second, plus one
	// for every 100 entities in memory. It is set only on the leader.
	Load float64
}

// TypePlacement is the placement of one entity type.
type TypePlacement struct {
	Type string
	// Role is the role required to own the type's shards, or "" if none is required.
	Role string
	// Strategy describes the allocation strategy and its parameters.
	Strategy   string
	Parameters map[string]string
	// Update is the current rolling update of the members with the role, or the last
	// one.
	Update placement.Update
	// Shards is indexed by shard number.
	Shards []placement.Shard
	// Loads holds the load of each shard, indexed by shard number. The unit is the same
	// as for [NodePlacement.Load]. A negative value means that the shard's load was not
	// measured. Loads is set only on the leader.
	Loads []float64
}

// Placement returns a copy of the shard table as this node knows it.
func (c *Cluster) Placement() Placement {
	p := Placement{Leader: c.replica.Leader().Node.ID}
	now := time.Now()
	c.replica.Read(func(t *table.Table) {
		p.Generation, p.Index = t.Generation, t.Index
		in := c.localInput(t, now)
		for _, m := range t.Members() {
			p.Nodes = append(p.Nodes, NodePlacement{
				Member: m, Cordon: t.Cordon(m.ID), Shards: t.Shards.Owned(m.ID), Silent: in.Suspended != nil && in.Suspended(m.ID),
			})
		}

		for _, name := range t.Shards.Types() {
			s := in.Strategy(name)
			tp := TypePlacement{
				Type: name, Role: t.Shards.Role(name), Strategy: s.Name(), Parameters: s.Parameters(), Update: t.Shards.Update(name),
				Shards: append([]placement.Shard(nil), t.Shards.Shards(name)...),
			}
			if in.Loads != nil {
				tp.Loads = make([]float64, len(tp.Shards))
				for i, row := range tp.Shards {
					v, ok := in.Loads.Of(t.Shards, placement.Key{Type: name, Shard: i})
					tp.Loads[i] = v
					if !ok {
						tp.Loads[i] = -1
					} else if n := slices.IndexFunc(p.Nodes, func(n NodePlacement) bool { return n.ID == row.Owner }); n >= 0 {
						p.Nodes[n].Load += v
					}
				}
			}
			p.Types = append(p.Types, tp)
		}
	})
	return p
}

// Cordon returns whether this node is cordoned or draining, as far as it knows.
func (c *Cluster) Cordon() (level placement.Cordon) {
	c.replica.Read(func(t *table.Table) { level = t.Cordon(c.self.ID) })
	return level
}

// localInput returns the best planning input that this node has. The caller holds the replica's
// lock.
func (c *Cluster) localInput(t *table.Table, now time.Time) placement.Input {
	if l := c.leading.Load(); l != nil {
		return l.placementInput(t, now)
	}
	return c.placementInput(t)
}

// Explain reports whether a shard is being served. The explanation includes the reason,
// how long the shard has been in that state, and what happens next. For an unknown shard,
// Explain returns a [*placement.UnknownShardError].
//
// The explanation is based on what this node knows. Only the leader knows which members
// are unresponsive, so call Explain on the leader for a complete explanation.
func (c *Cluster) Explain(key placement.Key) (placement.Explanation, error) {
	now := time.Now()
	f := placement.Facts{
		Policy: c.placementPolicy(), Now: now, MoveTimeout: c.cfg.MoveTimeout, Leader: c.replica.Leader().Node.ID,
		SessionEnd: sessionTiming(c.cfg.Timing).ExpireAfter(),
	}
	switch {
	case c.generation.Load() == 0:
		f.Stale = "this node is not in a cluster"
	case !c.session.valid():
		f.Stale = "this node holds no session, so its table may be old"
	}

	var e placement.Explanation
	var err error
	c.replica.Read(func(t *table.Table) {
		if row, ok := t.Shards.Get(key); ok {
			f.ChangedAt, f.AtLeast = c.replica.Times().At(row.Since)
		}
		f.Input = c.localInput(t, now)
		e, err = placement.Explain(f, key)
	})
	return e, err
}

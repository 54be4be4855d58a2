package protocol

import (
	"time"

	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// replica is a node's copy of the table. Commands reach it through raft and
// through the leader's push; both are prefixes of one log.
type replica struct {
	p        *proc
	g        uint64 // generation
	t        *table.Table
	all      []member.Member  // of t
	named    []bootstrap.Seed // of all, nil until they are needed
	rows     rows             // of t
	owns     uint16           // has a bit for each shard that t gives to this node
	tail     []tailEntry      // commands applied, for members that lag behind
	tailPrev uint64
	waiting  []waiter
	at       map[uint64]time.Time // when a command was applied
	applied  func(index uint64) time.Time
}

type tailEntry struct {
	index uint64
	e     *entry
}

type waiter struct {
	index uint64
	until time.Time
	f     func()
}

func newReplica(p *proc, g uint64) *replica {
	r := &replica{p: p, g: g, t: table.New(), at: map[uint64]time.Time{}}
	r.applied = func(index uint64) time.Time { return r.at[index] }
	return r
}

// members returns the members in address order; not to be changed.
func (r *replica) members() []member.Member { return r.all }

// seeds returns the members that the management server names.
func (r *replica) seeds() []bootstrap.Seed {
	if r.named == nil {
		r.named = bootstrap.SeedsOf(member.View{Members: r.all})
	}
	return r.named
}

// apply applies a committed command; one that was applied already is skipped.
func (r *replica) apply(index uint64, e *entry) (table.Delta, error) {
	if index <= r.t.Index {
		return table.Delta{}, nil
	}
	if len(r.tail) == 0 {
		r.tailPrev = r.t.Index
	}
	r.at[index] = r.p.clock()
	d, err := r.t.Apply(index, e.cmd)
	r.tail = append(r.tail, tailEntry{index, e})
	if len(d.Members) > 0 {
		r.all, r.named = r.t.Members(), nil
	}
	r.p.w.oracle.onApplied(r.p, index, e, d)
	r.onChanged()
	return d, err
}

// restore takes a newer table.
func (r *replica) restore(s table.Snapshot) {
	if s.Index <= r.t.Index {
		return
	}
	t, err := table.FromSnapshot(s)
	if err != nil {
		r.p.w.oracle.violate("table", "%s cannot load generation %d index %d: %v", r.p.self.ID, s.Generation, s.Index, err)
		return
	}
	r.t, r.tail, r.tailPrev, r.all, r.named = t, nil, t.Index, t.Members(), nil
	r.onChanged()
}

// onChanged lets the node act on what is new.
func (r *replica) onChanged() {
	p := r.p
	r.rows, r.owns = p.w.rows(r.t), 0
	for s := range p.w.shards {
		if row, _ := r.rows.at(s); row.State != placement.Unassigned && row.Owner == p.self.ID {
			r.owns |= 1 << s
		}
	}
	p.updateStates(r)

	p.workSoon()
	if r.t.Dissolved != "" && !p.dissolved {
		p.dissolved = true
		p.w.note("%s sees generation %d dissolved: %s", p.self.ID, p.gen, r.t.Dissolved)
		p.recovery.step(machine.Tick{})
	}

	now := p.clock()
	w := r.waiting
	r.waiting = nil
	for _, x := range w {
		switch {
		case r.t.Index >= x.index:
			x.f()
		case now.Before(x.until):
			r.waiting = append(r.waiting, x)
		}
	}

	if p.lead != nil {
		p.lead.decideSoon()
	}
	p.advanceExit()
}

// awaitIndex calls f when the table has reached index, unless that takes too long.
func (r *replica) awaitIndex(index uint64, within time.Duration, f func()) {
	if r.p.w.bug.ExpireUnseen || r.t.Index >= index {
		f()
		return
	}
	r.waiting = append(r.waiting, waiter{index, r.p.clock().Add(within), f})
}

type push struct {
	leader  member.Node
	term    uint64
	prev    uint64
	entries []tailEntry
	table   *table.Snapshot
}

// since returns what a member lacks that has applied the table up to applied.
func (r *replica) since(applied uint64) push {
	if applied >= r.t.Index {
		return push{prev: applied}
	}
	if applied < r.tailPrev || applied == 0 || r.t.Index-applied > 200 {
		s := r.t.Snapshot()
		return push{table: &s}
	}
	i := len(r.tail)
	for i > 0 && r.tail[i-1].index > applied {
		i--
	}
	return push{prev: applied, entries: r.tail[i:len(r.tail):len(r.tail)]}
}

// applyPush applies what the leader sent and returns the index reached.
func (r *replica) applyPush(m push) uint64 {
	if m.table != nil {
		r.restore(*m.table)
	}
	if m.prev <= r.t.Index || r.p.w.bug.PushGap {
		for _, e := range m.entries {
			if r.p.rep != r || r.p.ended != "" {
				break
			}
			_, _ = r.apply(e.index, e.e) // a refused command changes nothing
		}
	}
	return r.t.Index
}

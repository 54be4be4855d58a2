package placement

import (
	"math"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// ShardLoad is the measured load of a shard, averaged over about a minute. The load is
// the number of calls per second, plus an amount for each entity in memory.
type ShardLoad struct {
	Key
	Load float64
}

// LoadReport has the loads that one node measured.
type LoadReport struct {
	Node member.NodeID
	// Shards with the highest loads.
	Shards []ShardLoad
	// Rest is the average load of the node's shards that are not listed in Shards, keyed
	// by entity type.
	Rest map[string]float64
}

// Loads holds the shard loads that nodes have reported to the leader. Loads are not
// replicated, so a new leader starts without any and waits for new reports.
//
// The zero value is empty, and a nil *Loads is treated as empty. Loads is not safe for
// concurrent use.
type Loads struct {
	types map[string]*typeLoads
	last  map[member.NodeID][]Key // that the node named in its last report
	// weighed has each type's last result of weigh. Any change of the loads clears it.
	weighed map[string]weighing
}

// weighing is a result of weigh, and the state of the rows for which it is valid.
type weighing struct {
	rows    *typeRows
	changes uint64
	weights weights
	held    map[member.NodeID]float64
}

type typeLoads struct {
	known []float32 // by shard, negative when unknown
	rest  map[member.NodeID]float32
}

// Report adds a node's report. Shards that the node does not own are ignored.
func (l *Loads) Report(t *Table, r LoadReport) {
	if l.types == nil {
		l.types, l.last, l.weighed = map[string]*typeLoads{}, map[member.NodeID][]Key{}, map[string]weighing{}
	}
	clear(l.weighed)
	for _, k := range l.last[r.Node] {
		if row, ok := t.Get(k); ok && row.Owner == r.Node {
			l.types[k.Type].known[k.Shard] = -1 // unless it is named again
		}
	}

	l.last[r.Node] = nil
	for _, s := range r.Shards {
		if row, ok := t.Get(s.Key); ok && row.Owner == r.Node && validLoad(s.Load) {
			l.ensureType(t, s.Type).known[s.Shard] = float32(s.Load)
			l.last[r.Node] = append(l.last[r.Node], s.Key)
		}
	}

	for _, tl := range l.types {
		delete(tl.rest, r.Node)
	}
	for name, load := range r.Rest {
		if t.Shards(name) != nil && validLoad(load) {
			l.ensureType(t, name).rest[r.Node] = float32(load)
		}
	}
}

// Forget discards the average loads that a node reported in LoadReport.Rest.
func (l *Loads) Forget(id member.NodeID) {
	clear(l.weighed)
	delete(l.last, id)
	for _, tl := range l.types {
		delete(tl.rest, id)
	}
}

func validLoad(load float64) bool { return load >= 0 && load < math.MaxFloat32 }

func (l *Loads) ensureType(t *Table, name string) *typeLoads {
	tl := l.types[name]
	if n := len(t.Shards(name)); tl == nil || len(tl.known) != n {
		tl = &typeLoads{known: make([]float32, n), rest: map[member.NodeID]float32{}}
		for i := range tl.known {
			tl.known[i] = -1
		}
		l.types[name] = tl
	}
	return tl
}

// Of returns the load of a shard, and whether it is known.
func (l *Loads) Of(t *Table, k Key) (float64, bool) {
	if l == nil || l.types[k.Type] == nil {
		return 0, false
	}
	row, ok := t.Get(k)
	if !ok || k.Shard >= len(l.types[k.Type].known) {
		return 0, false
	}
	return l.types[k.Type].load(k.Shard, row.Owner)
}

func (tl *typeLoads) load(shard int, owner member.NodeID) (float64, bool) {
	if v := tl.known[shard]; v >= 0 {
		return float64(v), true
	}
	v, ok := tl.rest[owner]
	return float64(v), ok
}

// isIdle reports whether all known loads are zero, in which case every shard weighs 1.
func (tl *typeLoads) isIdle() bool {
	for _, load := range tl.rest {
		if load > 0 {
			return false
		}
	}
	return !slices.ContainsFunc(tl.known, func(load float32) bool { return load > 0 })
}

// idleLoad is the average load of a shard below which loads are noise.
const idleLoad = 0.1

// quietLoad is the load of a whole type below which loads count less, in proportion. Any node can carry such
// a load alone, and idle shards should not leave their node because of a single user.
const quietLoad = 100

// countWeight is the weight of a shard besides its load, where an average load weighs 1. A node with the few
// shards that are busy now must also have its part of the others: they take memory, they take time to move
// when the node leaves, and others may be busy tomorrow.
const countWeight = 1

// weights of the shards of one type.
type weights struct {
	by   []float32 // nil: each weighs 1
	unit float64   // average
	load float64   // share that comes from load
}

func (w weights) forShard(shard int) float64 {
	if w.by == nil {
		return 1
	}
	return float64(w.by[shard])
}

// weigh returns the weights of a type's shards, and their sum for each member. The sums are nil if no load
// was measured. The results must not be modified. They are reused, because the leader plans all types after every few
// moves, and most of them have not changed.
func (l *Loads) weigh(name string, tr *typeRows) (weights, map[member.NodeID]float64) {
	if l == nil || l.types[name] == nil {
		return weights{unit: 1}, nil
	}
	w := l.weighed[name]
	if w.rows != tr || w.changes != tr.changes {
		w = weighing{rows: tr, changes: tr.changes}
		w.weights, w.held = l.types[name].weigh(tr)
		l.weighed[name] = w
	}
	return w.weights, w.held
}

// weigh computes the results of [Loads.weigh].
func (tl *typeLoads) weigh(tr *typeRows) (weights, map[member.NodeID]float64) {
	plain := weights{unit: 1}
	if len(tl.known) != len(tr.rows) || tl.isIdle() {
		return plain, nil
	}

	w := weights{by: make([]float32, len(tr.rows))}
	sum, known := 0.0, 0
	for i := range tr.rows {
		v, ok := tl.load(i, tr.rows[i].Owner)
		w.by[i] = -1
		if ok {
			w.by[i] = float32(v)
			sum += v
			known++
		}
	}

	if known == 0 {
		return plain, nil
	}

	// base is the load that adds 1 to a weight. It exceeds the mean for a quiet type; see idleLoad and quietLoad. A shard
	// without a measurement counts as average.
	mean := sum / float64(known)
	base := max(mean, idleLoad) / min(1, mean*float64(len(tr.rows))/quietLoad)
	total := 0.0
	held := make(map[member.NodeID]float64, len(tr.held))
	for i := range tr.rows {
		v := float64(w.by[i])
		if v < 0 {
			v = mean
		}
		w.by[i] = float32(countWeight + v/base)
		total += float64(w.by[i])
		if id := heldBy(tr.rows[i]); id != "" {
			held[id] += float64(w.by[i])
		}
	}

	w.unit = total / float64(len(tr.rows))
	w.load = 1 - countWeight*float64(len(tr.rows))/total
	return w, held
}

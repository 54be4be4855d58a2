package cluster

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

const (
	// loadEvery is how often a node measures its shards, and the shortest time between
	// two updates of the leader's load data.
	loadEvery = 5 * time.Second
	// loadMean is the time constant of the exponential average of loads.
	loadMean = time.Minute
	// loadReady is how long a shard is measured before its load is reported.
	loadReady = 10 * time.Second
	// loadEntities is how many entities in memory weigh as much as one call per second.
	loadEntities = 100
	// moveCooldown is how long a shard stays with a new owner before load can move it again.
	moveCooldown = 2 * time.Minute
)

// Counted measures the work that a shard has done since it arrived on this node.
type Counted struct {
	Calls    uint64
	Entities int
	// Epoch is the assignment to which the counts belong.
	Epoch uint64
}

// meter computes the load of each shard from its counts. A node may have tens of thousands of idle shards, so
// the meter does not hash, sort or allocate anything for them.
type meter struct {
	shards []metered // sorted by key
	spare  []metered // memory for the next sample
	last   time.Time
}

// metered is the state of one shard in a meter.
type metered struct {
	key          placement.Key
	calls, epoch uint64
	age          time.Duration // since the first sample of the assignment
	sum          float64       // exponentially weighted
	weight       float64       // total weight of the samples in sum
}

// sample adds the counts read at now, which must be sorted by key.
func (m *meter) sample(now time.Time, counts iter.Seq2[placement.Key, Counted]) {
	d := now.Sub(m.last)
	seconds := d.Seconds()
	decay := math.Exp(-seconds / loadMean.Seconds())
	old, next := m.shards, m.spare[:0]

	// Both lists are sorted, so one pass matches each shard with its previous sample. A shard's average restarts if it
	// has been reassigned or its counter has been reset.
	for k, c := range counts {
		for len(old) > 0 && old[0].key != k && placement.CompareKeys(old[0].key, k) < 0 {
			old = old[1:]
		}
		s := metered{key: k, calls: c.Calls, epoch: c.Epoch}
		if len(old) > 0 && old[0].key == k && old[0].epoch == c.Epoch && old[0].calls <= c.Calls {
			load := float64(c.Calls-old[0].calls)/seconds + float64(c.Entities)/loadEntities
			s.age = old[0].age + d
			s.sum = old[0].sum*decay + load*(1-decay)
			s.weight = old[0].weight*decay + (1 - decay)
			old = old[1:]
		}
		next = append(next, s)
	}
	m.shards, m.spare, m.last = next, m.shards, now
}

// report returns the highest loads, and the average of the rest for each type.
func (m *meter) report(id member.NodeID) *placement.LoadReport {
	var busy, idle []placement.ShardLoad
	unlisted := map[string]int{} // the number of shards in each average
	for shards := m.shards; len(shards) > 0; {
		name, skipped := shards[0].key.Type, 0
		for ; len(shards) > 0 && shards[0].key.Type == name; shards = shards[1:] {
			switch s := &shards[0]; {
			case s.age < loadReady:
			case s.sum > 0:
				busy = append(busy, placement.ShardLoad{Key: s.key, Load: s.sum / s.weight})
			case len(idle) < wire.MaxLoads:
				idle = append(idle, placement.ShardLoad{Key: s.key})
			default:
				skipped++
			}
		}
		if skipped > 0 {
			unlisted[name] = skipped
		}
	}

	slices.SortFunc(busy, func(a, b placement.ShardLoad) int {
		return cmp.Or(cmp.Compare(b.Load, a.Load), placement.CompareKeys(a.Key, b.Key))
	})
	sorted := slices.Concat(busy, idle)
	if len(sorted) == 0 {
		return nil
	}

	// A report lists at most wire.MaxLoads shards. The others contribute only to their type's average.
	r := &placement.LoadReport{Node: id, Shards: sorted[:min(len(sorted), wire.MaxLoads)], Rest: map[string]float64{}}
	for _, s := range sorted[len(r.Shards):] {
		r.Rest[s.Type] += s.Load
		unlisted[s.Type]++
	}
	for name, n := range unlisted {
		r.Rest[name] /= float64(n)
	}
	return r
}

// measureLoad measures this node's shards until ctx is done. The next renewal
// sends the result to the leader.
func (c *Cluster) measureLoad(ctx context.Context) {
	counts := c.cfg.SortedLoads
	if counts == nil {
		return
	}

	m := meter{last: time.Now()}
	t := time.NewTicker(loadEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			m.sample(time.Now(), counts())
			c.load.Store(m.report(c.self.ID))
		case <-ctx.Done():
			return
		}
	}
}

// applyLoadReports adds the received load reports to the input of the next plan.
func (p *planner) applyLoadReports(now time.Time) {
	if now.Sub(p.loadsAt) < loadEvery {
		return
	}
	var reports map[member.NodeID]placement.LoadReport
	p.read(func(*protocol.Facts) { reports, p.reports = p.reports, map[member.NodeID]placement.LoadReport{} })
	if len(reports) == 0 {
		return
	}

	p.loadsAt, p.last.valid = now, false
	p.c.replica.Read(func(t *table.Table) {
		for _, m := range t.Members() {
			if r, ok := reports[m.ID]; ok {
				p.loads.Report(t.Shards, r)
			}
		}
	})
}

package sim

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Violation is a broken invariant.
type Violation struct {
	// Invariant by its name in docs/internals/invariants.md, or "table" for the replicated
	// table itself.
	Invariant string
	Text      string
	// At is the virtual time since the history began.
	At time.Duration
}

// String returns the violation on one line.
func (v Violation) String() string {
	return fmt.Sprintf("%9s  %s: %s", v.At.Round(time.Millisecond), v.Invariant, v.Text)
}

// maxViolations limits the report of one history.
const maxViolations = 20

// oracle watches a history and records broken invariants.
type oracle struct {
	began time.Time

	mu          sync.Mutex
	violations  []Violation
	stats       Stats
	activations uint64
	// live has the activations in memory by shard, and running those that execute.
	live map[int]map[*activation]bool
	// top is the newest assignment under which a shard was executed.
	top map[int]journal.Token
	// tokens is the newest token under which a shard's write was accepted.
	tokens map[journal.Shard]journal.Token
	// read is the newest activation that has read a stream: the latest one of the
	// newest assignment. A node that was paused while it started an entity may read
	// long after another node took over; such a read does not count.
	read   map[journal.Stream]*activation
	tables map[tableAt]tableSeen
	ops    []*op
	// For the statistics: the newest generation, and the processes that have led.
	newest uint64
	led    map[member.NodeID]bool
	ends   map[member.NodeID]time.Time // of the sessions, when they were last looked at
	steps  uint64                      // order of the begins and ends of calls
}

type tableAt struct{ generation, index uint64 }

type tableSeen struct {
	hash uint64
	by   member.NodeID
}

func newOracle() *oracle {
	return &oracle{
		began: time.Now(), live: map[int]map[*activation]bool{}, top: map[int]journal.Token{},
		tokens: map[journal.Shard]journal.Token{}, read: map[journal.Stream]*activation{}, tables: map[tableAt]tableSeen{}, led: map[member.NodeID]bool{}, ends: map[member.NodeID]time.Time{},
	}
}

func (o *oracle) count(n *int) {
	o.mu.Lock()
	*n++
	o.mu.Unlock()
}

// reportLocked records a violation. The caller holds the lock.
func (o *oracle) reportLocked(invariant, format string, args ...any) {
	if len(o.violations) < maxViolations {
		o.violations = append(o.violations, Violation{invariant, fmt.Sprintf(format, args...), time.Since(o.began)})
	}
}

// report is like reportLocked, for callers that do not hold the lock.
func (o *oracle) report(invariant, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.reportLocked(invariant, format, args...)
}

// hasViolation reports whether there is a violation.
func (o *oracle) hasViolation() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.violations) > 0
}

func (o *oracle) onActivated(p *process, a *sharding.Activation) *activation {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.activations++
	o.stats.Activations++
	out := &activation{
		p: p, order: o.activations, shard: a.Shard, id: a.ID, generation: a.Generation, epoch: a.Epoch, valid: a.Valid,
	}
	if o.live[a.Shard] == nil {
		o.live[a.Shard] = map[*activation]bool{}
	}
	o.live[a.Shard][out] = false
	return out
}

func (o *oracle) onPassivated(a *activation) {
	if a == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.live[a.shard], a)
}

// onCallStart is called when an entity starts executing a call.
func (o *oracle) onCallStart(a *activation) {
	if a.p.isDead() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()

	o.stats.Executions++
	o.live[a.shard][a] = true
	if !a.valid() {
		if since := a.invalidFor(); since > 0 {
			o.reportLocked("I1", "%s executes %s (shard %d, generation %d, epoch %d), whose gate closed %v ago", a.p.self, a.id, a.shard, a.generation, a.epoch, since)
		}
		return
	}

	o.checkExclusive(a.shard)
	at := journal.Token{Generation: a.generation, Epoch: a.epoch}
	if at.Compare(o.top[a.shard]) < 0 {
		o.reportLocked("I1", "%s executes %s (shard %d) under generation %d epoch %d after %d/%d was executed",
			a.p.self, a.id, a.shard, a.generation, a.epoch, o.top[a.shard].Generation, o.top[a.shard].Epoch)
	} else {
		o.top[a.shard] = at
	}
}

func (o *oracle) onCallEnd(a *activation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, ok := o.live[a.shard][a]; ok {
		o.live[a.shard][a] = false
	}
}

// checkExclusive checks that at most one node has activations of a shard whose
// gates are open.
func (o *oracle) checkExclusive(shard int) {
	var first *activation
	for a := range o.live[shard] {
		switch {
		case a.p.isDead() || !a.valid():
		case first == nil || a.p == first.p:
			first = a
		default:
			o.reportLocked("I1", "shard %d may be executed by %s (generation %d, epoch %d) and %s (%d, %d)",
				shard, first.p.self, first.generation, first.epoch, a.p.self, a.generation, a.epoch)
			return
		}
	}
}

// onAppended is called for each write that reached the store, in its order.
func (o *oracle) onAppended(a *activation, w *journal.Append, r journal.Result) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if r.Err != nil {
		o.stats.Refused++
		return
	}

	o.stats.Writes++
	if last := o.tokens[w.Stream.Shard]; w.Token.Compare(last) < 0 {
		o.reportLocked("I2", "a write of %s/%s under token %+v was accepted after one under %+v", w.Stream.Type, w.Stream.ID, w.Token, last)
	} else {
		o.tokens[w.Stream.Shard] = w.Token
	}

	if a == nil {
		o.reportLocked("I2", "a write of %s/%s belongs to no activation", w.Stream.Type, w.Stream.ID)
		return
	}
	if reader := o.read[w.Stream]; reader != nil && reader.isNewerThan(a) {
		o.reportLocked("I2", "a write of activation %d of %s/%s was accepted after activation %d had read the history", a.order, w.Stream.Type, w.Stream.ID, reader.order)
	}
}

// onLoaded is called when an activation reads its history.
func (o *oracle) onLoaded(a *activation, st journal.Stream) {
	if a == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if last := o.read[st]; last == nil || a.isNewerThan(last) {
		o.read[st] = a
	}
}

// isNewerThan orders activations by assignment and then by start order.
func (a *activation) isNewerThan(b *activation) bool {
	return cmp.Or(cmp.Compare(a.generation, b.generation), cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.order, b.order)) > 0
}

// checkTable compares a table with the tables that other nodes had at the same index.
func (o *oracle) checkTable(p *process, generation, index, hash uint64) {
	if p.isDead() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	at := tableAt{generation, index}
	seen, ok := o.tables[at]
	switch {
	case !ok:
		o.tables[at] = tableSeen{hash, p.self.ID}
	case seen.hash != hash:
		o.reportLocked("table", "generation %d index %d is not the same on %s and %s", generation, index, seen.by, p.self.ID)
	}
}

// checkProcesses checks all processes while no goroutine runs.
func (o *oracle) checkProcesses(procs []*process) {
	type held struct {
		generation uint64
		id         member.NodeID
		ends       time.Time
	}
	var sessions []held
	owners := map[int][]member.NodeID{}
	var leaders []*process
	for _, p := range procs {
		if p.isDead() || !p.Cluster().SessionValid() {
			continue
		}
		// The table of a joining node may have no generation yet.
		sessions = append(sessions, held{p.Generation(), p.self.ID, p.Cluster().SessionEnds()})
		if p.Cluster().Leads() {
			leaders = append(leaders, p)
		}
		p.follower.forEachOwnedShard(func(shard int) { owners[shard] = append(owners[shard], p.self.ID) })
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range sessions {
		if s.generation > o.newest {
			o.newest = s.generation
			o.stats.Generations++
		}
	}

	// A session of an older generation may run until it expires, but must not be extended.
	for _, s := range sessions {
		last, known := o.ends[s.id]
		if s.generation < o.newest && known && s.ends.After(last) {
			o.reportLocked("I6", "%s has renewed its session of generation %d, and generation %d has sessions", s.id, s.generation, o.newest)
		}
		o.ends[s.id] = s.ends
	}

	for _, p := range leaders {
		if !o.led[p.self.ID] {
			o.led[p.self.ID] = true
			o.stats.Leaders++
		}
	}

	for shard, ids := range owners {
		if len(ids) > 1 {
			o.reportLocked("I1", "shard %d belongs to %v, which all have a session", shard, ids)
		}
	}

	for shard, as := range o.live {
		if len(as) > 1 {
			o.checkExclusive(shard)
		}
		for a := range as {
			a.sample()
		}
	}
}

// begin records the start of a call.
func (o *oracle) begin(p *op) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.steps++
	p.begin, p.beganAt = o.steps, time.Since(o.began)
	o.ops = append(o.ops, p)
	o.stats.Calls++
}

// end records the outcome of a call.
func (o *oracle) end(p *op, reply statement, err error, unheard bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.steps++
	p.end, p.endedAt, p.reply, p.err = o.steps, time.Since(o.began), reply, err
	switch code := sharding.CodeOf(err); {
	case unheard:
		p.outcome = unknown
	case err == nil:
		p.outcome = done
		o.stats.Replies++
	case code == sharding.Rejected:
		p.outcome = rejected
		o.stats.Replies++
	case sharding.MayHaveRun(err):
		p.outcome = unknown
		o.stats.Unknown++
	default:
		p.outcome = notRun
		o.stats.NotRun++
	}

	if late := p.endedAt - p.beganAt - p.timeout; !unheard && p.kind != tell && late > 10*time.Millisecond {
		o.reportLocked("I4", "%s ended %v after its deadline: %v", p, late, err)
	}
}

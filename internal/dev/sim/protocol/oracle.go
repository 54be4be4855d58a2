package protocol

import (
	"cmp"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// oracle sees everything and decides nothing. Every check is made at the step
// that could break it.
type oracle struct {
	w          *world
	violations []Violation

	lives    map[uint64]*lifeSeen
	claimed  []uint64 // generations, in order
	leaders  map[leaderAt]member.NodeID
	perShard [maxShards]shardSeen
	calls    []*call
}

type leaderAt struct{ gen, term uint64 }

// lifeSeen is what was seen of a generation.
type lifeSeen struct {
	term     uint64  // of the latest leader
	log      []place // what is committed, by index
	observed uint64
	history  map[string]*placement.History // by entity type
	claimed  time.Duration                 // when its row was swapped in
	exists   bool
	// sealed is the log that a lossless successor went on from.
	sealed   []uint64
	sealedTo uint64 // what its table had anyway
	isSealed bool
}

// place of a log.
type place struct {
	uid     uint64
	command bool
}

type shardSeen struct {
	top    journal.Token // of the latest step
	topBy  member.NodeID
	wrote  journal.Token
	reader *activation
	acked  uint64 // highest place that was acknowledged
}

func (o *oracle) violate(invariant, format string, args ...any) {
	w := o.w
	if w.misled && (invariant == "I1" || invariant == "I6") {
		return
	}
	if len(o.violations) < 5 {
		v := Violation{invariant, fmt.Sprintf(format, args...), w.now}
		o.violations = append(o.violations, v)
		w.note("VIOLATION %s", v)
	}
	w.end()
}

func (o *oracle) life(g uint64) *lifeSeen {
	if o.lives == nil {
		o.lives = map[uint64]*lifeSeen{}
		o.leaders = map[leaderAt]member.NodeID{}
	}
	l := o.lives[g]
	if l == nil {
		l = &lifeSeen{history: map[string]*placement.History{}}
		o.lives[g] = l
	}
	return l
}

// onElected checks that a term has one leader.
func (o *oracle) onElected(r *raft) {
	o.w.stats.Leaders++
	l := o.life(r.g)
	l.term = max(l.term, r.term)
	at := leaderAt{r.g, r.term}
	if had, ok := o.leaders[at]; ok && had != r.p.self.ID {
		o.violate("I6", "term %d of generation %d has two leaders: %s and %s", r.term, r.g, had, r.p.self.ID)
	}
	o.leaders[at] = r.p.self.ID
}

// onCommitted checks that a place of the log is committed once, and that what a
// lossless successor went on from has it.
func (o *oracle) onCommitted(r *raft, index uint64, e *entry) {
	l := r.seen
	switch n := uint64(len(l.log)); {
	case index <= n:
		if l.log[index-1].uid != e.uid {
			o.violate("I3", "generation %d index %d is committed twice, the second time on %s: a committed entry is lost", r.g, index, r.p.self.ID)
		}
	case index == n+1:
		l.log = append(l.log, place{e.uid, e.cmd != nil})
		o.checkSealed(r.g, l, index)
	default:
		o.violate("I3", "%s commits generation %d index %d after %d", r.p.self.ID, r.g, index, n)
	}
}

func (o *oracle) checkSealed(g uint64, l *lifeSeen, index uint64) {
	at := l.log[index-1]
	if !l.isSealed || index <= l.sealedTo || !at.command {
		return
	}
	if index > uint64(len(l.sealed)) || l.sealed[index-1] != at.uid {
		o.violate("I3", "generation %d index %d is committed, and the next generation was formed without it and without a wait", g, index)
	}
}

// onApplied checks that only what is committed is applied, and that the table
// changes as it may.
func (o *oracle) onApplied(p *proc, index uint64, e *entry, d table.Delta) {
	g := p.rep.g
	l := o.life(g)
	if index > uint64(len(l.log)) || l.log[index-1].uid != e.uid {
		o.violate("I3", "%s applies generation %d index %d, which is not what is committed", p.self.ID, g, index)
		return
	}
	if index <= l.observed {
		return
	}

	l.observed = index
	if _, ok := e.cmd.(table.Expire); ok {
		o.w.stats.Expired++
	}
	for _, m := range d.Members {
		if m.Status == member.Down {
			o.w.stats.Downed++
		}
	}

	_, joins := e.cmd.(table.Join)
	for i, c := range d.Shards {
		name := c.Type
		if l.history[name] == nil || (joins && i == 0) { // a type that was removed begins anew
			l.history[name] = &placement.History{}
		}
		if err := l.history[name].Observe(c); err != nil {
			o.violate("I1", "generation %d index %d: %v", g, index, err)
		}
	}
}

// onRowSwapped follows the claim row.
func (o *oracle) onRowSwapped(p *proc, before, now generation.Claim) {
	w := o.w
	w.note("%s: the row is generation %d of %s, voters %v", p.self.ID, now.Generation, now.Owner, now.Voters)
	if now.Generation < before.Generation {
		o.violate("I6", "the row goes from generation %d to %d", before.Generation, now.Generation)
	}
	if now.Generation > before.Generation {
		l := o.life(now.Generation)
		l.claimed, l.exists = w.now, true
		o.claimed = append(o.claimed, now.Generation)
		w.stats.Generations++
	}
}

// checkNotSuperseded checks that nothing said in generation g after its successor was
// claimed is confirmed.
func (o *oracle) checkNotSuperseded(p *proc, g uint64, sent time.Duration, what string) {
	for i := len(o.claimed) - 1; i >= 0 && o.claimed[i] > g; i-- {
		if n := o.claimed[i]; sent > o.lives[n].claimed {
			o.violate("I6", "%s %s a session of generation %d by a renewal sent at %v, after generation %d was claimed at %v", p.self.ID, what, g, sent, n, o.lives[n].claimed)
			return
		}
	}
}

func (o *oracle) onConfirmed(p *proc, sent time.Duration) {
	o.w.stats.Grants++
	if p.newest > p.gen && sent > p.sawNewest {
		o.violate("superseded", "%s confirms a session of generation %d after it has read generation %d", p.self.ID, p.gen, p.newest)
	}
	o.checkNotSuperseded(p, p.gen, sent, "confirms")
}

func (o *oracle) onSessionExtended(p *proc, sent time.Duration) {
	o.checkNotSuperseded(p, p.gen, sent, "extends")
}

func (o *oracle) onPromised(*proc) { o.w.stats.Promises++ }

// checkBelievedDead checks that a node which p takes for dead is dead. A false belief is expected only
// where nodes trust false refusals.
func (o *oracle) checkBelievedDead(p *proc, id member.NodeID) {
	switch q := o.w.proc(id); {
	case q == nil || q.isDead:
	case o.w.refusals == misleading && o.w.stats.Refusals > 0:
		o.w.misled = !o.w.punctual
	default:
		o.violate("proof", "%s has proved %s dead, which lives", p.self.ID, id)
	}
}

// checkCrashed checks a death on which p acts. If the node is running, it must have refused all
// other members, and these must be at least two. Pledges keep all invariants intact in that case.
func (o *oracle) checkCrashed(p *proc, id member.NodeID) {
	misled := o.w.misled
	o.checkBelievedDead(p, id)
	o.w.misled = misled

	q := o.w.proc(id)
	if q == nil || q.isDead {
		return
	}

	q.takenForCrashed = true
	refused := 0
	for _, m := range p.facts().Members {
		switch r := o.w.proc(m.ID); {
		case m.ID == id || m.Status == member.Down:
		case q.refused[o.w.hostAt(m.Addr).i]:
			refused++
		case r != nil && !r.isDead && o.w.punctual:
			o.violate("witness", "%s counts %s as crashed although %s can reach it", p.self.ID, id, m.ID)
		}
	}

	if refused < 2 && o.w.punctual {
		o.violate("witness", "%s counts %s as crashed without a witness", p.self.ID, id)
	}
}

// checkClaim checks that p was not leaving when it decided to claim a generation.
func (o *oracle) checkClaim(p *proc, decided time.Time) {
	if p.exit.leaving && p.exit.since.Before(decided) {
		o.violate("leaving", "%s claims a generation although it is leaving", p.self.ID)
	}
}

// onSuccession is called when a node forms a generation from its local state.
func (o *oracle) onSuccession(p *proc, lossy bool) {
	if lossy {
		o.w.stats.Lossy++
		return
	}
	l := o.life(p.gen)
	l.isSealed, l.sealedTo = true, p.rep.t.Index
	for _, e := range p.raft.log {
		if !o.w.bug.StateOnly {
			l.sealed = append(l.sealed, e.uid)
		}
	}
	for i := range l.log {
		o.checkSealed(p.gen, l, uint64(i)+1)
	}
}

// checkExecution is called when an entity executes or becomes able to, because it is ready or its node has got a
// session. It therefore detects even the briefest overlap of two activations.
func (o *oracle) checkExecution(a *activation) {
	w, p := o.w, a.p
	w.stats.Steps++
	w.addToDigest("", uint64(a.shard), a.epoch)
	s := &o.perShard[a.shard]
	now := journal.Token{Generation: a.gen, Epoch: a.epoch}
	if now != s.top && now.Compare(s.top) < 0 {
		o.violate("I1", "%s executes shard %d under generation %d epoch %d after %s executed it under %d/%d", p.self.ID, a.shard, a.gen, a.epoch, s.topBy, s.top.Generation, s.top.Epoch)
		return
	}

	o.checkState(a, s.topBy)
	s.top, s.topBy = now, p.self.ID
	for _, q := range w.procs {
		// A node without a pledge starts no calls, but its daemons run as long as it has a session.
		if b := q.acts[a.shard]; q != p && b != nil && b.ready && q.mayExecute() && (!q.needsPledge() || p.mayRunDaemons()) {
			o.violate("I1", "shard %d is executed by %s (%d/%d) while %s may (%d/%d)", a.shard, p.self.ID, a.gen, a.epoch, q.self.ID, b.gen, b.epoch)
			return
		}
	}
}

func (a *activation) isNewerThan(b *activation) bool {
	return cmp.Or(cmp.Compare(a.gen, b.gen), cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.order, b.order)) > 0
}

// onRead is called when an activation has read its stream.
func (o *oracle) onRead(a *activation) {
	if s := &o.perShard[a.shard]; s.reader == nil || a.isNewerThan(s.reader) {
		s.reader = a
	}
}

// onWrite is called for every write that the store accepted.
func (o *oracle) onWrite(a *activation, t journal.Token, expected, at uint64) {
	s := &o.perShard[a.shard]
	if at != expected+1 {
		o.violate("I9", "shard %d: an event is written at %d that was decided for %d", a.shard, at, expected+1)
	}
	if t.Compare(s.wrote) < 0 {
		o.violate("I2", "shard %d: a write under %+v is accepted after one under %+v", a.shard, t, s.wrote)
	}
	s.wrote = t
	if s.reader != nil && s.reader.isNewerThan(a) {
		o.violate("I2", "shard %d: write %d of activation %d on %s is accepted after activation %d on %s has read the history",
			a.shard, at, a.order, a.p.self.ID, s.reader.order, s.reader.p.self.ID)
	}
}

// checkProcess checks what must not last.
func (o *oracle) checkProcess(p *proc) {
	if p.paused || p.ended != "" || p.gen == 0 || p.hasSession() || p.exit.closed { // the last node that leaves waits for the store
		return
	}
	w := o.w
	timeout := w.timeouts.Lost + 15*time.Second
	if w.minority != stops { // it may wait for the lease, and then again
		timeout += session.Outlast(w.lease) + w.timeouts.Lost
	}
	if p.lastBlind.After(p.lastValid) { // it may wait while it lacks the store, but no longer than the lease
		timeout += min(p.lastBlind.Sub(p.lastValid), p.lasts)
	}
	if alone := p.awake().Sub(p.lastValid); alone > timeout && !w.bug.NoSession {
		o.violate("I8", "%s has had no session for %v and goes on waiting: %s", p.self.ID, alone, p.action)
	}
}

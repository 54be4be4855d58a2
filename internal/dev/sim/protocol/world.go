package protocol

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/sbr"
)

const (
	// AtLeast is the shortest history in virtual time.
	AtLeast = 42 * time.Second
	// LeastFaults is the smallest number of faults of a history.
	LeastFaults = 5
	// liveWithin is how long after the last fault everything must be served.
	liveWithin = 60 * time.Second
	// leaveBudget is how long a node may take to leave.
	leaveBudget = 60 * time.Second
	// leaveWithin is how long it takes at most when all is well.
	leaveWithin = 30 * time.Second
)

// Options of one history.
type Options struct {
	Seed uint64
	Bugs Bugs
	// Trace receives every line of the history; nil drops them.
	Trace func(line string)
	// Timeline receives the main ones, if there is no Trace.
	Timeline func(line string)
	// Script is played instead of faults that are drawn; see [Scripts].
	Script string
	// Roles makes some of the nodes front ends, which only call the entities. Some of these histories have no
	// store, or leaders that ignore roles.
	Roles bool
	// MaxVoters sets voters.Rule.Max in a cluster of six to ten nodes. In half of these histories, one version has
	// the default rule.
	MaxVoters bool
}

// Violation of an invariant.
type Violation struct {
	Invariant, Text string
	At              time.Duration
}

// String returns the violation in one line.
func (v Violation) String() string { return fmt.Sprintf("%s at %v: %s", v.Invariant, v.At, v.Text) }

// Stats of one history or of many.
type Stats struct {
	Histories, Faults, Starts, Leaders, Generations, Lossy, Lapsed, Promises, Downed, Expired int
	Events, Steps, Writes, Fenced, Activations, Calls, Replies, Grants, Refusals              int
	Storeless, RuleChanges, Kept                                                              int
	Virtual, SlowestHeal                                                                      time.Duration
}

// Report of one history.
type Report struct {
	Seed       uint64
	Violations []Violation
	// Digest of everything that happened, in order.
	Digest uint64
	Stats  Stats
}

// timing of the protocol, as package cluster has it.
type timing struct {
	session.Timing
	heartbeat, lease, hint time.Duration
}

// minority is what survivors with fewer than half of the voters do.
type minority uint8

const (
	goesOn  minority = iota // they go on
	stops                   // they stop: all nodes set RequireHalf
	updated                 // only version 1.0.0 sets RequireHalf
)

// slot is a place in the service: it wants one process, at some host.
type slot struct {
	w       *world
	i       int
	starts  int
	h       *host
	p       *proc
	wanted  bool
	front   bool // its processes only call the entities
	version string
	// The next start:
	after time.Duration
	move  bool
	busy  bool
}

// world is one history.
type world struct {
	kernel
	seed   uint64
	bug    Bugs
	plan   *rand.Rand // draws the scenario
	net    network
	store  store
	oracle oracle
	stats  Stats
	stock  stock

	timing       timing
	strategy     sbr.Strategy
	minority     minority
	platform     bool // reports stopped processes
	refusals     refusalMode
	timeouts     generation.Patience
	lease        time.Duration // on the row
	upgrading    bool          // version 1.0.0 knows of no lease
	retiming     bool          // later versions keep half of it
	look         time.Duration // between two looks of a node that is in no cluster
	clocks       int64         // rate of the clocks that start now, as a part of the bound; 0: it is drawn
	blind        bool          // leaders of version 1.0.0 choose voters without regard to roles and maxVoters
	maxVoters    int           // voters.Rule.Max
	roles        bool          // some slots are front ends
	storeless    bool          // the nodes have no claim row
	lastLeader   *proc
	script       *Script
	needsVoters  bool // the cluster counts as live only once its voters have settled
	bootSettings bootstrap.Settings
	shards       int    // of all types
	accounts     int    // those of the type that all versions have
	lacks        string // the version that does not have the type of the others, "" if there are none

	hosts   []*host
	slots   []*slot
	procs   []*proc
	snipers []*sniper

	uids        uint64
	activations int
	started     int
	// misled means that a node has mistaken a refused connection for a crash in a roll call. The assumption of I1 and I6
	// is broken from then on, and reads may be stale, but all other invariants must still hold.
	misled bool
	// punctual means that no process and no message is held up. A node then notices its isolation
	// in time, so false refusals excuse nothing.
	punctual bool
	healed   bool
	healedAt time.Duration
	live     bool
	last     int // calls of the end that are still open
}

func (w *world) uid() uint64 { w.uids++; return w.uids }

// newWorld draws a cluster's settings from the seed. Adding or reordering draws changes the history of every seed.
func newWorld(o Options) *world {
	w := &world{kernel: newKernel(o.Seed), seed: o.Seed, bug: o.Bugs, plan: rand.New(rand.NewPCG(o.Seed, 2))}
	w.tell, w.tellNote = o.Trace, o.Timeline
	if o.Trace != nil {
		w.tellNote = o.Trace
	}

	w.store.row = new(generation.Row)
	w.oracle.w = w

	w.timing = timing{
		Timing:    session.Timing{TTL: 3 * time.Second, Renew: 500 * ms, StableAfter: 5 * time.Second},
		heartbeat: time.Second, lease: 900 * ms, hint: 200 * ms,
	}
	if w.plan.IntN(2) == 0 {
		w.timing = timing{
			Timing:    session.Timing{TTL: 1500 * ms, Renew: 200 * ms, StableAfter: 3 * time.Second},
			heartbeat: 500 * ms, lease: 450 * ms, hint: 100 * ms,
		}
	}

	w.timeouts = generation.Patience{
		Lost: w.timing.TTL + w.timing.StableAfter + 5*time.Second, Hopeless: 2 * w.timing.heartbeat, Behind: w.timing.TTL + w.timing.StableAfter,
	}

	strict := sbr.KeepOldest{Strict: true, DownIfAlone: true}
	w.strategy = [...]sbr.Strategy{
		nil, nil, nil, nil,
		sbr.KeepMajority{},
		sbr.LeaseMajority{},
		sbr.KeepOldest{DownIfAlone: true},
		strict, strict, strict,
		sbr.StaticQuorum{QuorumSize: 2},
		sbr.StaticQuorum{QuorumSize: 3},
		sbr.DownAll{},
	}[w.plan.IntN(13)]
	w.minority = [...]minority{goesOn, goesOn, goesOn, goesOn, goesOn, stops, stops, goesOn, updated, updated}[w.plan.IntN(10)]
	w.bootSettings = bootstrap.Settings{RequiredContactPoints: 1 + w.plan.IntN(2), StableMargin: w.draw(200*ms, 2500*ms), IgnoreSilent: w.plan.IntN(3) != 0}
	if w.plan.IntN(2) == 0 {
		w.net.base = time.Duration(w.plan.IntN(1500)) * us
	}

	w.shards = 6 + w.plan.IntN(maxShards-5)
	w.lease = [...]time.Duration{3 * time.Second, 5 * time.Second, 8 * time.Second, 16 * time.Second}[w.plan.IntN(4)]
	w.upgrading, w.retiming = w.plan.IntN(4) == 0, w.plan.IntN(4) == 0
	for i := range maxHosts {
		w.hosts = append(w.hosts, newHost(i))
	}

	n := [...]int{2, 2, 2, 3, 3, 3, 4, 4, 5, 6}[w.plan.IntN(10)]
	for i := range n {
		w.slots = append(w.slots, &slot{w: w, i: i, h: w.hosts[i], version: "1.0.0"})
	}
	if (w.upgrading || w.retiming || w.minority == updated) && w.plan.IntN(2) == 0 {
		for _, sl := range w.slots {
			sl.version = [...]string{"1.0.0", "1.1.0"}[w.plan.IntN(2)]
		}
	}

	w.look = [...]time.Duration{100 * ms, 500 * ms}[w.plan.IntN(2)]
	w.accounts = w.shards
	if o.Script == "" {
		w.refusals = [...]refusalMode{reliable, reliable, distrusted, distrusted, misleading}[w.plan.IntN(5)]
		// Without refusals and without a lease, only the platform lets a cluster recover.
		w.platform = w.plan.IntN(2) == 0 || (w.refusals == distrusted && (w.upgrading || w.retiming))
		switch {
		case o.Roles:
			w.drawRoles()
		case o.MaxVoters:
			w.drawMaxVoters()
		default:
			w.drawTypes()
		}
	}
	if o.Script != "" {
		w.configureScript(o.Script)
	}
	return w
}

// drawRate draws how much faster than true time a clock runs, in ppm.
func (w *world) drawRate() int64 {
	bound := int64(session.ClockRate * 1e6)
	if w.bug.Drift {
		bound *= 5
	}
	if w.clocks != 0 {
		return w.clocks * bound
	}

	switch w.rng.IntN(4) {
	case 0:
		return bound
	case 1:
		return -bound
	case 2:
		return 0
	}
	return w.rng.Int64N(2*bound+1) - bound
}

// Run runs one history.
func Run(o Options) Report {
	w := newWorld(o)
	for _, sl := range w.slots {
		sl.want(w.between(0, 2*time.Second), false)
	}
	if w.script == nil || !w.script.quiet {
		w.startClients()
	}

	w.watch()
	w.awaitLive(30*time.Second, "formed", func() {
		if w.script != nil {
			w.script.play(w)
			return
		}
		w.scenario()
	})
	for e := w.next(10 * time.Minute); e != nil; e = w.next(10 * time.Minute) {
		w.runEvent(e)
	}

	w.oracle.verify()
	w.stats.Histories, w.stats.Virtual, w.stats.Events = 1, w.now, w.steps
	return Report{Seed: o.Seed, Violations: w.oracle.violations, Digest: w.digest, Stats: w.stats}
}

// runEvent lets an event happen.
func (w *world) runEvent(e *event) {
	switch {
	case e.from != e.to && w.net.cuts[e.from][e.to] != 0:
	case e.p != nil:
		e.p.do(e.t)
	default:
		e.t.run()
	}
}

// want makes the slot have a process from then on.
func (sl *slot) want(after time.Duration, move bool) {
	sl.wanted, sl.after, sl.move = true, after, move
	if sl.p == nil {
		sl.schedule()
	}
}

func (sl *slot) schedule() {
	if sl.busy {
		return
	}
	sl.busy = true
	sl.w.at(sl.after, func() {
		sl.busy = false
		if !sl.wanted || sl.p != nil {
			return
		}
		if sl.move || sl.h == nil || sl.h.p != nil {
			sl.h = sl.w.freeHost()
		}
		sl.after, sl.move = sl.w.between(100*ms, time.Second), false
		sl.p = sl.w.newProc(sl, sl.h, sl.version)
	})
}

// freeHost returns a host where nobody runs or will.
func (w *world) freeHost() *host {
	var free []*host
	for _, h := range w.hosts {
		if h.p == nil && !h.lost && !h.listed && !slices.ContainsFunc(w.slots, func(sl *slot) bool { return sl.h == h }) {
			free = append(free, h)
		}
	}
	return free[w.rng.IntN(len(free))]
}

// onProcessExit is called when the slot's process has exited.
func (sl *slot) onProcessExit(p *proc) {
	if sl.p == p {
		sl.p = nil
	}
	w := sl.w
	if sl.wanted && !w.ended {
		sl.schedule()
	}

	if !sl.wanted {
		w.at(w.between(0, 5*time.Second), func() { // sooner or later the machine answers again
			if p.h.p == nil && !p.h.lost {
				p.h.gone = false
			}
		})
	}

	i := slices.Index(w.procs, p)
	if i >= 0 && i < len(w.procs) {
		w.procs = slices.Delete(w.procs, i, i+1)
	}
}

// leader returns a process that leads, nil for none.
func (w *world) leader() *proc {
	var best *proc
	for _, p := range w.procs {
		if p.lead != nil && !p.paused && (best == nil || p.gen > best.gen || (p.gen == best.gen && p.lead.term > best.lead.term)) {
			best = p
		}
	}
	return best
}

// watch looks at what only time shows.
func (w *world) watch() {
	w.at(time.Second, func() {
		for _, p := range w.procs {
			w.oracle.checkProcess(p)
		}
		w.watch()
	})
}

// awaitLive calls then once the whole cluster is live. It reports a violation if the time limit is exceeded.
func (w *world) awaitLive(within time.Duration, what string, then func()) {
	began := w.now
	var look func()
	look = func() {
		why := w.whyNotLive()
		switch {
		case why == "":
			w.note("%s after %v", what, w.now-began)
			then()
		case len(w.oracle.violations) > 0:
			w.end()
		case w.now-began > within:
			w.oracle.violate("I7", "not %s %v after the last fault: %s", what, within, why)
			w.end()
		default:
			w.at(100*ms, look)
		}
	}
	look()
}

// whyNotLive returns the reason why the cluster is not fully live, or "" if it is.
func (w *world) whyNotLive() string {
	var in []*proc
	isIn := map[member.NodeID]bool{}
	for _, sl := range w.slots {
		p := sl.p
		switch {
		case !sl.wanted && p == nil:
			continue
		case p == nil:
			return fmt.Sprintf("slot %c has no process", 'a'+sl.i)
		case !sl.wanted, p.exit.leaving:
			return string(p.self.ID) + " is still leaving"
		case p.gen == 0:
			return fmt.Sprintf("%s is in no cluster: %s", p.self.ID, p.boot.cause)
		case p.paused:
			return string(p.self.ID) + " is paused"
		case !p.hasSession():
			return string(p.self.ID) + " has no session: " + p.action.String()
		}
		in = append(in, p)
		isIn[p.self.ID] = true
	}

	for _, p := range in {
		if p.gen != in[0].gen {
			return fmt.Sprintf("%s is in generation %d, %s in %d", p.self.ID, p.gen, in[0].self.ID, in[0].gen)
		}
		if len(p.rep.members()) != len(in) {
			return fmt.Sprintf("%s sees %d members, there are %d", p.self.ID, len(p.rep.members()), len(in))
		}
		for _, m := range p.rep.members() {
			if !isIn[m.ID] || m.Status != member.Up {
				return fmt.Sprintf("%s sees %s as %s", p.self.ID, m.ID, m.Status)
			}
		}
	}

	if len(in) == 0 {
		return "there is no process"
	}
	return w.whyNotServed(in)
}

// whyNotServed returns why the shards, voters or sessions of the given processes have not settled, or "" if they have.
func (w *world) whyNotServed(in []*proc) string {
	for _, p := range in {
		if !w.wantsBackEnd() {
			break
		}
		rows := p.rep.rows
		for s := range w.shards {
			row, ok := rows.at(s)
			if wanted := slices.ContainsFunc(in, func(q *proc) bool { return q.hasTypeOf(s) }); wanted != ok {
				return fmt.Sprintf("shard %d is in the table of %s: %v, and a process has its type: %v", s, p.self.ID, ok, wanted)
			}
			if !ok {
				continue
			}
			if row.State != placement.Running {
				return fmt.Sprintf("shard %d is %s on %s", s, row.State, p.self.ID)
			}
			if row.Owner == p.self.ID && (p.acts[s] == nil || !p.acts[s].ready) {
				return fmt.Sprintf("shard %d is not active at %s", s, p.self.ID)
			}
		}
	}

	row, l := *w.store.row, w.leader()
	switch {
	case l == nil:
		return "nobody leads"
	case w.roles && !l.votersSettled():
		return fmt.Sprintf("the voters %v do not match the roles", names(l.raft.Servers()))
	case w.needsVoters && !l.votersSettled():
		return fmt.Sprintf("the voters %v are still changing", names(l.raft.Servers()))
	case w.storeless:
	case row.Changing || !row.Same(row.Changed(l.raft.voterNodes(), l.raft.voterNodes())):
		return fmt.Sprintf("the row names other voters than raft: %v", w.store.claim.Voters)
	}

	for _, p := range in {
		if l.lead.m.Book().Causes(p.self.ID) != 0 {
			return fmt.Sprintf("the session of %s is being revoked", p.self.ID)
		}
	}
	return ""
}

// checkSameTables checks that tables at one index are the same everywhere.
func (w *world) checkSameTables() {
	for i, p := range w.procs {
		j := slices.IndexFunc(w.procs[:i], func(q *proc) bool { return p.gen != 0 && p.gen == q.gen && p.rep.t.Index == q.rep.t.Index })
		if j < 0 {
			continue
		}
		if q, a := w.procs[j], p.rep.t.Snapshot(); !reflect.DeepEqual(a, q.rep.t.Snapshot()) {
			w.oracle.violate("table", "generation %d index %d is not the same on %s and %s", p.gen, a.Index, p.self.ID, q.self.ID)
		}
	}
}

// Add adds the figures of another history.
func (s *Stats) Add(o Stats) {
	a, b := reflect.ValueOf(s).Elem(), reflect.ValueOf(o)
	for i := range a.NumField() {
		if a.Type().Field(i).Name == "SlowestHeal" {
			s.SlowestHeal = max(s.SlowestHeal, o.SlowestHeal)
			continue
		}
		a.Field(i).SetInt(a.Field(i).Int() + b.Field(i).Int())
	}
}

// String says what happened, in a few lines.
func (s Stats) String() string {
	return fmt.Sprintf("%d histories, %v of virtual time, %d faults (%d false refusals), %d starts, %d leaders, %d generations (%d lossy, %d after a lease), %d promises, %d expired, %d downed; "+
		"%d events, %d grants, %d entity steps, %d activations, %d writes, %d fenced, %d calls, %d replies; slowest recovery %v",
		s.Histories, s.Virtual.Round(time.Second), s.Faults, s.Refusals, s.Starts, s.Leaders, s.Generations, s.Lossy, s.Lapsed, s.Promises, s.Expired, s.Downed,
		s.Events, s.Grants, s.Steps, s.Activations, s.Writes, s.Fenced, s.Calls, s.Replies, s.SlowestHeal.Round(ms))
}

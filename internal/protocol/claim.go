package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/generation"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cluster/table"
)

// The leader keeps its generation's claim, the arbiter row in the store, up to date. The claim lists the
// voters, including those of an upcoming change, because both sets are needed to decide later whether the
// generation can still have a quorum. The leader confirms sessions only while its last write of the claim is
// younger than the lease, so a new node that sees the claim unchanged for longer may form the next generation.
// The writes also prove that the leader is alive to nodes whose connections it refuses; see
// generation.Silence.

const (
	// renewLease is the minimum number of renewals within one lease.
	renewLease = 12
	// retryInterval is the delay before a leader retries a failed operation, and the time between two checks
	// of the voters if nothing has changed.
	retryInterval = 200 * time.Millisecond
)

// Generation is a member's state for its current generation. It is shared by the member's Session and by each
// of its terms as Leader.
type Generation struct {
	Number uint64
	// First is the first command of its table, if this member formed it.
	First table.Command
	// Absent are members of the previous generation that are known to be silent.
	Absent []member.NodeID
	// Floor is when the previous generation last confirmed a session, at the latest.
	Floor time.Time
	// Lasts is how long this member, as the leader, may confirm sessions after it has
	// written the claim. 0 means that it needs no lease.
	Lasts time.Duration
	// Lease is how long sessions may still be confirmed.
	Lease generation.Lease
	// Lock is held by this process until it ends, if it began as the only member and its
	// store has such locks. The claim names it until another node is accepted.
	Lock     string
	shared   bool // another node is being accepted, or was
	unlocked bool // the claim does not name the lock any more
	// superseded means that this member has seen a newer generation. It neither holds nor confirms
	// sessions from then on.
	superseded bool
}

// Begin returns the command that has to be committed before a term begins, or nil.
func (g *Generation) Begin(t *table.Table) table.Command {
	if t.Generation != 0 {
		return nil
	}
	return g.First
}

// Events of a Leader about the claim. Done answers SwapClaim.
type (
	// ClaimRead answers ReadClaim. OK is false when it failed.
	ClaimRead struct {
		Ref Ref
		Row generation.Row
		OK  bool
		Why string // the reason for a failure
	}
	// Share reports that another node is about to be accepted. It receives exactly one Written.
	Share struct{ From any }
	// Close reports that the last member is leaving and that its session has expired. The leader stops
	// confirming sessions and removes the voters from the claim, so that the next generation need not wait. It
	// receives exactly one Written.
	Close struct{ From any }
)

// Effects of a Leader on the claim.
type (
	// ReadClaim reads the claim. It is answered by ClaimRead.
	ReadClaim struct{ Ref Ref }
	// SwapClaim replaces the version Old of the claim. It is answered by Done, which is not
	// OK if the outcome is unknown.
	SwapClaim struct {
		Ref  Ref
		Old  uint64
		Next generation.Row
	}
	// Written is the reply to Share and Close. Its outcome is Applied if the claim has been updated, Failed if
	// there is a newer generation, and Unknown otherwise.
	Written struct {
		From any
		Outcome
	}
)

// claim is the state of the claim in a leader's term.
type claim struct {
	wish, shown uint64 // the desired and the stored version of the content
	write       *write // in progress
	retryAt     time.Time
	written     time.Time // when the last successful write was sent
	// free means that the claim promises no lease: new nodes need proof of death, and this
	// leader needs no store.
	free          bool
	yields        uint64 // the wish that another side may continue the generation, 0 for none
	lossy         bool   // the stored value of generation.Row.Lossy
	waiting       []writer
	transferredAt time.Time // when the leadership was last transferred because the store was out of reach
}

// A write is an update of the claim in progress. It reads the row, verifies that this node still leads, and
// then replaces the row.
type write struct {
	ref  Ref
	wish uint64
	old  uint64
	next generation.Row
	sent time.Time
}

// A writer is a Share or Close that waits for its version of the claim to be stored.
type writer struct {
	from   any
	wish   uint64
	closes bool
}

// wants schedules a write because the desired content of the claim has changed. It returns the new value of
// wish.
func (c *claim) wants() (wish uint64) {
	c.wish++
	return c.wish
}

// keepClaim starts a write if the claim is out of date or its lease must be renewed.
func (l *Leader) keepClaim(f *Facts) {
	c := &l.claim
	if !l.Store || c.write != nil || f.Now.Before(c.retryAt) || c.shown == c.wish && !l.writeDue(f) {
		return
	}
	if l.closed && f.Table.Held {
		return // members of the previous generation may have sessions until the table is open
	}
	c.write = &write{ref: l.ref()}
	l.do(ReadClaim{c.write.ref})
}

// writeDue reports whether the claim must be written although its content is current: immediately
// by a new leader, and then regularly to renew the lease and to show that the leader is alive.
func (l *Leader) writeDue(f *Facts) bool {
	every := generation.WriteEvery(l.Sessions.TTL)
	if lasts := l.Generation.Lasts; lasts > 0 {
		every = min(every, lasts/renewLease)
	}
	return f.Now.Sub(l.claim.written) >= every && !l.closed && f.Table.Dissolved == ""
}

func (l *Leader) claimRead(f *Facts, e ClaimRead) {
	w := l.claim.write
	switch {
	case w == nil || w.ref != e.Ref:
	case !e.OK:
		l.writeFailed(f)
	case e.Row.Generation != l.Generation.Number:
		if e.Row.Generation > l.Generation.Number {
			l.Generation.superseded = true
			l.do(Suspend{e.Row.Generation})
		}
		l.notifyWriters(func(writer) bool { return true }, Failed)
		l.writeFailed(f)
	case f.Table.Dissolved != "" && !l.closed:
		// The other members are ending, so nothing may be committed any more. But no later leader
		// changes the voters either, so they stay as the claim has them.
		w.wish, w.old, w.next = l.claim.wish, e.Row.Version, e.Row
		w.next.Abdicated = e.Row.Abdicated || l.claim.yields > 0
		if l.change != nil && l.change.ref == 0 {
			l.change = nil
		}
		if w.next.Abdicated == e.Row.Abdicated {
			l.writeSucceeded(f, w)
			return
		}
		l.replace(f, Applied)
	default:
		w.wish, w.old, w.next = l.claim.wish, e.Row.Version, l.desiredRow(f, e.Row)
		if same(e.Row, w.next) && !l.writeDue(f) {
			l.writeSucceeded(f, w)
			return
		}
		// A deposed leader must not overwrite the voters of a later one. If there is a later
		// leader, this commit fails; if it succeeds, the claim was read in this term.
		l.commit(nil, proposal{kind: writing})
	}
}

// desiredRow returns the row that should replace row.
func (l *Leader) desiredRow(f *Facts, row generation.Row) generation.Row {
	now := Voting(f.Raft.Servers())
	next := row.Changed(now, now)
	switch c := l.change; {
	case l.closed:
		next = row.Changed(nil, nil)
	case c != nil && c.wish > 0:
		next = row.Changed(c.from, c.to)
		next.Since = c.since
	}
	next.Abdicated = row.Abdicated || l.claim.yields > 0
	next.Lease, next.Lossy, next.Lock = l.promisedLease(row, next), l.lossy(f, row.Lossy), ""
	if g := l.Generation; !g.shared && !f.Table.Held { // no other process may have a session
		next.Lock = g.Lock
	}
	return next
}

func same(a, b generation.Row) bool {
	return a.Same(b) && a.Since == b.Since && a.Lease == b.Lease && a.Lossy == b.Lossy && a.Lock == b.Lock
}

// lossy reports whether all members agree to generation.Row.Lossy. For members that have not renewed yet, it
// uses the value in the current claim, as promisedLease does.
func (l *Leader) lossy(f *Facts, says bool) bool {
	for _, m := range f.Table.Members() {
		agrees := says
		if last, known := l.last[m.ID]; known {
			agrees = last.Lossy
		}
		if m.Status != member.Down && !agrees {
			return false
		}
	}
	return true
}

// promisedLease returns the lease that the claim may promise with the voters of next. It is 0
// unless all of them, any of which may become leader, use the same lease. For voters that
// have not renewed yet, the lease in the present row counts, because the leader that wrote
// it knew theirs.
func (l *Leader) promisedLease(row, next generation.Row) time.Duration {
	lasts := l.Generation.Lasts
	for _, v := range next.Registered() {
		keeps := time.Duration(0)
		if last, known := l.last[v.ID]; known {
			keeps = last.Lease
		} else if slices.ContainsFunc(row.Registered(), func(n member.Node) bool { return n.ID == v.ID }) {
			keeps = row.Lease
		}
		if v.ID != l.Self && keeps != lasts {
			return 0
		}
	}
	return lasts
}

// replace replaces the claim that was read in this term.
func (l *Leader) replace(f *Facts, o Outcome) {
	w := l.claim.write
	if o != Applied {
		l.writeFailed(f)
		return
	}
	w.sent = f.Now
	if w.next.Lease > 0 && l.claim.free {
		// From now on the claim may promise that lease, whatever the store answers.
		l.claim.free = false
		l.Generation.Lease.Touched(w.sent, w.next.Lease)
	}
	w.ref = l.ref()
	l.do(SwapClaim{w.ref, w.old, w.next})
}

func (l *Leader) replaced(f *Facts, ok bool) {
	w := l.claim.write
	if !ok {
		l.writeFailed(f)
		return
	}
	l.claim.written, l.claim.free = w.sent, w.next.Lease == 0
	l.Generation.Lease.Touched(w.sent, w.next.Lease)
	l.writeSucceeded(f, w)
}

// writeSucceeded records that the claim has the content that was desired when w was prepared.
func (l *Leader) writeSucceeded(f *Facts, w *write) {
	l.claim.write, l.claim.shown, l.claim.lossy = nil, w.wish, w.next.Lossy
	l.Generation.unlocked = w.next.Lock == "" && l.Generation.shared
	l.notifyWriters(func(x writer) bool { return x.wish <= w.wish }, Applied)
	if c := l.change; c != nil && c.ref == 0 && c.wish <= w.wish {
		l.makeChange(f)
	}
}

// writeFailed ends a write that has failed or whose outcome is unknown.
func (l *Leader) writeFailed(f *Facts) {
	l.claim.write, l.claim.retryAt = nil, f.Now.Add(retryInterval)
	l.notifyWriters(func(x writer) bool { return !x.closes }, Unknown)
	if l.change != nil && l.change.ref == 0 {
		l.abandon()
	}
	l.leaveStore(f)
}

// notifyWriters sends an outcome to the writers that which selects.
func (l *Leader) notifyWriters(which func(writer) bool, o Outcome) {
	l.claim.waiting = slices.DeleteFunc(l.claim.waiting, func(w writer) bool {
		if which(w) {
			l.do(Written{w.from, o})
			return true
		}
		return false
	})
}

// Yields reports whether this node has yet to write to the claim that another side may continue the
// generation. It must not exit before that, because no other node would write it.
func (l *Leader) Yields() bool {
	for _, p := range l.proposed {
		if p.kind == dissolution && p.yield {
			return true
		}
	}
	return !l.over && l.claim.yields > l.claim.shown
}

// leaveStore transfers the leadership when this leader has not reached the store for half
// of its lease, because other nodes may reach it.
func (l *Leader) leaveStore(f *Facts) {
	lasts := l.Generation.Lasts
	if lasts == 0 || l.claim.free || l.change != nil || l.Generation.Lease.Left(f.Now) >= lasts/2 || f.Now.Sub(l.claim.transferredAt) < lasts/4 {
		return
	}
	l.claim.transferredAt = f.Now
	l.transfer(f, "the claim could not be written")
}

// mayConfirm reports whether the lease lets this leader confirm sessions, and for how long
// a successor may do so before it has written the claim itself.
func (l *Leader) mayConfirm(now time.Time) (left time.Duration, ok bool) {
	if g := l.Generation; g.Lasts > 0 && !l.claim.free {
		left = g.Lease.Left(now)
		return left, left > 0
	}
	// A later promise takes effect only with the write that contains it.
	return l.Generation.Lasts, true
}

// share removes the lock from the claim, which must happen before another node gets a session.
func (l *Leader) share(e Share) {
	if l.Generation.Lock == "" || l.Generation.unlocked {
		l.do(Written{e.From, Applied})
		return
	}
	l.Generation.shared = true
	l.claim.waiting = append(l.claim.waiting, writer{from: e.From, wish: l.claim.wants()})
}

func (l *Leader) close(e Close) {
	l.closed = true
	if !l.Store {
		l.do(Written{e.From, Applied})
		return
	}
	l.claim.waiting = append(l.claim.waiting, writer{from: e.From, wish: l.claim.wants(), closes: true})
}

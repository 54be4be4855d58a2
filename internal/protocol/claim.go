package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// The claim is a row in the store, which the leader keeps up to date. It has three purposes. First,
// it lists the voters, so that other nodes can later decide whether the generation can still have a quorum.
// That decision needs both the old and the new voters of a pending change, so the claim lists both. Second, it
// acts as a lease: the leader confirms sessions only for the duration of the lease after its last write. A new
// node that sees no write for longer than that may form the next generation. Third, the writes show that the
// leader is alive, even to nodes whose connections to it are refused; see generation.Silence.

const (
	// writesPerLease is the minimum number of times that the leader writes the claim during one lease.
	writesPerLease = 12
	// retryInterval is the delay before a leader retries a failed operation, and the time between two checks
	// of the voters if nothing has changed.
	retryInterval = 200 * time.Millisecond
)

// Generation is a member's state for its current generation. It is shared by the member's Session and by each
// of its terms as Leader.
type Generation struct {
	Number uint64
	// First is the first command of the generation's table. It is set only if this member formed the
	// generation.
	First table.Command
	// Absent are members of the previous generation that are known to be silent.
	Absent []member.NodeID
	// Floor is the latest time at which the previous generation may have confirmed a session.
	Floor time.Time
	// Lasts is the duration of the lease: how long this member, as the leader, may confirm sessions after
	// writing the claim. It is 0 if the member needs no lease.
	Lasts time.Duration
	// Lease tracks the remaining time in which sessions may be confirmed.
	Lease generation.Lease
	// Lock identifies a lock that this process holds until it exits. It is set if the process started as the
	// only member and its store supports such locks. The claim contains it until another node is accepted.
	Lock     string
	shared   bool // another node has been accepted, or is about to be
	unlocked bool // the lock has been removed from the claim
	// superseded means that this member has seen a newer generation. It neither holds nor confirms
	// sessions from then on.
	superseded bool
}

// Begin returns the command that has to be committed before a term starts, or nil.
func (g *Generation) Begin(t *table.Table) table.Command {
	if t.Generation != 0 {
		return nil
	}
	return g.First
}

// Events of a Leader that concern the claim. The result of SwapClaim is Done.
type (
	// ClaimRead is the result of ReadClaim. OK is false if the read failed.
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
	// ReadClaim reads the claim. Its result is ClaimRead.
	ReadClaim struct{ Ref Ref }
	// SwapClaim replaces version Old of the claim with Next. Its result is Done, with OK set to false if the
	// write failed or its outcome is unknown.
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
	desired, stored uint64 // version counters of the desired and the stored content
	write           *write // in progress
	retryAt         time.Time
	written         time.Time // when the last successful write was sent
	// leaseless means that the stored claim has no lease. New nodes then need proof that the voters are dead, so
	// this leader may confirm sessions without reaching the store.
	leaseless     bool
	yields        uint64 // the value of desired from which the claim lets another side continue the generation, or 0
	lossy         bool   // the stored value of generation.Row.Lossy
	waiting       []writer
	transferredAt time.Time // when the leadership was last transferred because the store was unreachable
}

// A write is an update of the claim in progress. It reads the row, verifies that this node still leads, and
// then replaces the row.
type write struct {
	ref     Ref
	desired uint64
	old     uint64
	next    generation.Row
	sent    time.Time
}

// A writer is a Share or Close that waits for its version of the claim to be stored.
type writer struct {
	from    any
	desired uint64
	closes  bool
}

// scheduleWrite schedules a write because the desired content of the claim has changed. It returns the new value of
// desired.
func (c *claim) scheduleWrite() (desired uint64) {
	c.desired++
	return c.desired
}

// reconcileClaim starts a write if the claim is out of date or its lease must be renewed.
func (l *Leader) reconcileClaim(f *Facts) {
	c := &l.claim
	// Only one write runs at a time, and a failed one is retried after a delay.
	if !l.Store || c.write != nil || f.Now.Before(c.retryAt) || (c.stored == c.desired && !l.writeDue(f)) {
		return
	}
	if l.closed && f.Table.Held {
		return // members of the previous generation may have sessions until the table is open
	}
	c.write = &write{ref: l.nextRef()}
	l.emit(ReadClaim{c.write.ref})
}

// writeDue reports whether the claim must be written although its content is current: immediately
// by a new leader, and then regularly to renew the lease and to show that the leader is alive.
func (l *Leader) writeDue(f *Facts) bool {
	every := generation.WriteEvery(l.Sessions.TTL)
	if lasts := l.Generation.Lasts; lasts > 0 {
		every = min(every, lasts/writesPerLease)
	}
	return f.Now.Sub(l.claim.written) >= every && !l.closed && f.Table.Dissolved == ""
}

// onClaimRead continues a write of the claim after the current row has been read.
func (l *Leader) onClaimRead(f *Facts, e ClaimRead) {
	w := l.claim.write
	switch {
	case w == nil || w.ref != e.Ref:
	case !e.OK:
		l.onWriteFailed(f)
	case e.Row.Generation != l.Generation.Number:
		if e.Row.Generation > l.Generation.Number {
			l.Generation.superseded = true
			l.emit(Suspend{e.Row.Generation})
		}
		l.notifyWriters(func(writer) bool { return true }, Failed)
		l.onWriteFailed(f)
	case f.Table.Dissolved != "" && !l.closed:
		// The other members are stopping, so nothing more can be committed. No later leader can change the
		// voters either, so keep the voters that are in the claim.
		w.desired, w.old, w.next = l.claim.desired, e.Row.Version, e.Row
		w.next.Abdicated = e.Row.Abdicated || l.claim.yields > 0
		if l.change != nil && l.change.ref == 0 {
			l.change = nil
		}
		if w.next.Abdicated == e.Row.Abdicated {
			l.onWriteSucceeded(f, w)
			return
		}
		l.swapClaim(f, Applied)
	default:
		w.desired, w.old, w.next = l.claim.desired, e.Row.Version, l.desiredRow(f, e.Row)
		if sameRow(e.Row, w.next) && !l.writeDue(f) {
			l.onWriteSucceeded(f, w)
			return
		}

		// A deposed leader must not overwrite the voters of a later one. If there is a later
		// leader, this commit fails; if it succeeds, the claim was read in this term.
		l.commit(nil, proposal{kind: writing})
	}
}

// desiredRow returns the row that should replace row.
func (l *Leader) desiredRow(f *Facts, row generation.Row) generation.Row {
	current := Voting(f.Raft.Servers())
	next := row.Changed(current, current)
	switch c := l.change; {
	case l.closed:
		next = row.Changed(nil, nil)
	case c != nil && c.desired > 0:
		next = row.Changed(c.from, c.to)
		next.Since = c.since
	}
	next.Abdicated = row.Abdicated || l.claim.yields > 0
	next.Lease, next.Lossy, next.Lock = l.promisedLease(row, next), l.allAllowLossy(f, row.Lossy), ""
	if g := l.Generation; !g.shared && !f.Table.Held { // no other process may have a session
		next.Lock = g.Lock
	}
	return next
}

// sameRow reports whether a and b agree in their voters and in the fields that a leader maintains.
func sameRow(a, b generation.Row) bool {
	return a.Same(b) && a.Since == b.Since && a.Lease == b.Lease && a.Lossy == b.Lossy && a.Lock == b.Lock
}

// allAllowLossy reports whether all members agree to generation.Row.Lossy. For members that have not renewed yet, it
// uses the value in the current claim, as promisedLease does.
func (l *Leader) allAllowLossy(f *Facts, stored bool) bool {
	for _, m := range f.Table.Members() {
		agrees := stored
		if last, known := l.lastRenewal[m.ID]; known {
			agrees = last.Lossy
		}
		if m.Status != member.Down && !agrees {
			return false
		}
	}
	return true
}

// promisedLease returns the lease to store in next. Any voter may become the leader, so the lease is 0 unless
// all voters of next use the same one. A voter that has not renewed yet is assumed to use the lease in the
// current row, because the leader that wrote the row knew that voter's setting.
func (l *Leader) promisedLease(row, next generation.Row) time.Duration {
	lasts := l.Generation.Lasts
	for _, v := range next.Registered() {
		keeps := time.Duration(0)
		if last, known := l.lastRenewal[v.ID]; known {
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

// swapClaim writes the prepared row if o is Applied, which proves that the claim was read in this term.
func (l *Leader) swapClaim(f *Facts, o Outcome) {
	w := l.claim.write
	if o != Applied {
		l.onWriteFailed(f)
		return
	}
	w.sent = f.Now
	if w.next.Lease > 0 && l.claim.leaseless {
		// The write may succeed even if the store reports an error, so the lease applies from now on.
		l.claim.leaseless = false
		l.Generation.Lease.Touched(w.sent, w.next.Lease)
	}
	w.ref = l.nextRef()
	l.emit(SwapClaim{w.ref, w.old, w.next})
}

// onClaimSwapped completes a write of the claim. The lease counts from when the write was sent.
func (l *Leader) onClaimSwapped(f *Facts, ok bool) {
	w := l.claim.write
	if !ok {
		l.onWriteFailed(f)
		return
	}
	l.claim.written, l.claim.leaseless = w.sent, w.next.Lease == 0
	l.Generation.Lease.Touched(w.sent, w.next.Lease)
	l.onWriteSucceeded(f, w)
}

// onWriteSucceeded records that the claim has the content that was desired when w was prepared.
func (l *Leader) onWriteSucceeded(f *Facts, w *write) {
	l.claim.write, l.claim.stored, l.claim.lossy = nil, w.desired, w.next.Lossy
	l.Generation.unlocked = w.next.Lock == "" && l.Generation.shared
	l.notifyWriters(func(x writer) bool { return x.desired <= w.desired }, Applied)
	if c := l.change; c != nil && c.ref == 0 && c.desired <= w.desired {
		l.makeChange(f)
	}
}

// onWriteFailed cleans up after a write that failed or whose outcome is unknown.
func (l *Leader) onWriteFailed(f *Facts) {
	l.claim.write, l.claim.retryAt = nil, f.Now.Add(retryInterval)
	l.notifyWriters(func(x writer) bool { return !x.closes }, Unknown)
	if l.change != nil && l.change.ref == 0 {
		l.abandonChange()
	}
	l.transferIfStoreLost(f)
}

// notifyWriters sends an outcome to the writers that which selects.
func (l *Leader) notifyWriters(which func(writer) bool, o Outcome) {
	l.claim.waiting = slices.DeleteFunc(l.claim.waiting, func(w writer) bool {
		if which(w) {
			l.emit(Written{w.from, o})
			return true
		}
		return false
	})
}

// Yields reports whether this node still has to record in the claim that another side of a partition may
// continue the generation. The node must not exit until then, because no other node would record it.
func (l *Leader) Yields() bool {
	for _, p := range l.proposed {
		if p.kind == dissolution && p.yield {
			return true
		}
	}
	return !l.termOver && l.claim.yields > l.claim.stored
}

// transferIfStoreLost transfers the leadership if this leader has been unable to write the claim for half of
// its lease, because another node may still be able to reach the store.
func (l *Leader) transferIfStoreLost(f *Facts) {
	lasts := l.Generation.Lasts
	// Transfer only if less than half of a required lease is left, and at most once per quarter of the lease.
	if lasts == 0 || l.claim.leaseless || l.change != nil || l.Generation.Lease.Left(f.Now) >= lasts/2 || f.Now.Sub(l.claim.transferredAt) < lasts/4 {
		return
	}
	l.claim.transferredAt = f.Now
	l.transfer(f, "the claim could not be written")
}

// mayConfirm reports whether the lease lets this leader confirm sessions, and for how long
// a successor may do so before it has written the claim itself.
func (l *Leader) mayConfirm(now time.Time) (left time.Duration, ok bool) {
	if g := l.Generation; g.Lasts > 0 && !l.claim.leaseless {
		left = g.Lease.Left(now)
		return left, left > 0
	}
	// There is no lease to expire. A future lease takes effect only with the write that stores it.
	return l.Generation.Lasts, true
}

// onShare removes the lock from the claim, which must happen before another node gets a session.
func (l *Leader) onShare(e Share) {
	if l.Generation.Lock == "" || l.Generation.unlocked {
		l.emit(Written{e.From, Applied})
		return
	}
	l.Generation.shared = true
	l.claim.waiting = append(l.claim.waiting, writer{from: e.From, desired: l.claim.scheduleWrite()})
}

// onClose schedules the write that closes the generation. Without a store, it succeeds immediately.
func (l *Leader) onClose(e Close) {
	l.closed = true
	if !l.Store {
		l.emit(Written{e.From, Applied})
		return
	}
	l.claim.waiting = append(l.claim.waiting, writer{from: e.From, desired: l.claim.scheduleWrite(), closes: true})
}

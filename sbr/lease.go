package sbr

import (
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// lease is the resolver's state of the lease of [LeaseMajority].
//
//	        decision                  AcquireLease              granted
//	idle ──────────────> delayed ──────────────────> asked ─────────────> held
//	  ▲                   (minority)                    │                   │
//	  │                                  denied or late │                   │ downed members
//	  ├─────────────────────────────────────────────────┘                   │ removed, then
//	  └──────────────────────────── ReleaseLease ◀──────────────────────────┘ ReleaseAfter
type lease struct {
	// pending is the decision that waits for the lease, nil for none. It is not revised
	// while it waits, because the other side decided at the same time and may rely on
	// it.
	pending *Decision
	// askAt is when the lease is requested for a delayed decision.
	askAt time.Time
	// attempt counts the requests. asked is set while an answer is pending, which must
	// arrive by deadline.
	attempt  uint64
	asked    bool
	deadline time.Time
	// viewChanged means that the view changed while the decision waited.
	viewChanged bool

	held bool
	keep retention
}

// retention is how long an acquired lease is kept.
type retention struct {
	active bool
	// downed are the downed members that are not removed yet.
	downed map[member.NodeID]bool
	// until is set when they have been removed.
	until time.Time
}

func (l *lease) isWaiting() bool { return l.pending != nil }

func (r *Resolver) leaseMajority() LeaseMajority {
	s, _ := r.settings.Strategy.(LeaseMajority)
	return s.withDefaults()
}

func (r *Resolver) releaseAfter() time.Duration { return r.leaseMajority().ReleaseAfter }

func (r *Resolver) awaitLease(now time.Time, d Decision) {
	r.lease.pending = &d
	r.lease.viewChanged = false
	r.emitNotice(LeaseWait, d.String())
	if d.AcquireAfter > 0 {
		r.lease.askAt = now.Add(d.AcquireAfter)
		r.emit(Wait{Until: r.lease.askAt})
		return
	}
	r.requestLease(now)
}

func (r *Resolver) requestLease(now time.Time) {
	r.lease.attempt++
	r.lease.asked = true
	r.lease.deadline = now.Add(r.leaseMajority().AcquireTimeout)
	r.emit(AcquireLease{Attempt: r.lease.attempt})
	r.emit(Wait{Until: r.lease.deadline})
}

// onLeaseTick handles a tick while a decision waits for the lease.
func (r *Resolver) onLeaseTick(now time.Time) {
	switch {
	case !r.lease.asked && !now.Before(r.lease.askAt):
		r.requestLease(now)
	case r.lease.asked && !now.Before(r.lease.deadline):
		r.finishLeaseDecision(now, false, fmt.Sprintf("; no answer came within %v", r.leaseMajority().AcquireTimeout))
	}
}

func (r *Resolver) onLeaseResult(now time.Time, e LeaseResult) {
	if !r.lease.asked || e.Attempt != r.lease.attempt {
		if e.Held && !r.lease.held {
			r.emit(ReleaseLease{}) // it came too late to be used
		}
		return
	}
	r.finishLeaseDecision(now, e.Held, "")
}

// finishLeaseDecision emits the pending decision if the lease is held, and its Denied alternative otherwise.
func (r *Resolver) finishLeaseDecision(now time.Time, held bool, why string) {
	d := *r.lease.pending
	r.lease.pending, r.lease.asked, r.lease.held = nil, false, held
	if !held {
		r.lease.keep = retention{}
		d = *d.Denied
		d.Reason.Words += why
	}

	r.emitDecision(now, d)
	if held {
		r.keepLeaseFor(now, d.Down)
	}
	if r.lease.viewChanged {
		// changes during the wait count from now
		r.instability.recordChange(now)
		r.resetIfHealed()
		r.stableAt = now.Add(max(r.settings.StableAfter, 0))
	}
}

// keepLeaseFor keeps the lease until the downed members are removed, and for ReleaseAfter beyond that.
func (r *Resolver) keepLeaseFor(now time.Time, downed []member.NodeID) {
	k := &r.lease.keep
	if k.downed == nil {
		k.downed = make(map[member.NodeID]bool)
	}
	k.active = true
	for _, id := range downed {
		if _, ok := r.members[id]; ok {
			k.downed[id] = true
		}
	}
	if len(k.downed) == 0 {
		k.until = now.Add(r.releaseAfter())
	}
}

func (l *lease) onMemberRemoved(now time.Time, id member.NodeID, after time.Duration) {
	if !l.keep.active || !l.keep.downed[id] {
		return
	}
	delete(l.keep.downed, id)
	if len(l.keep.downed) == 0 {
		l.keep.until = now.Add(after)
	}
}

func (r *Resolver) releaseIfDue(now time.Time) {
	if k := r.lease.keep; k.active && len(k.downed) == 0 && !now.Before(k.until) {
		r.emit(ReleaseLease{})
	}
}

func (r *Resolver) onReleaseResult(now time.Time, released bool) {
	if k := r.lease.keep; released && k.active && len(k.downed) == 0 && !now.Before(k.until) {
		r.lease.keep, r.lease.held = retention{}, false
	}
}

// stopLease forgets the lease of a node that is removed. It does not release a lease
// that it holds, because only the expiry proves that the node has stopped.
func (r *Resolver) stopLease() { r.lease = lease{attempt: r.lease.attempt} }

// stepAfterRemoval handles an event after this node was removed: a lease that arrives now was never
// used and is released.
func (r *Resolver) stepAfterRemoval(e Event) {
	if res, ok := e.(LeaseResult); ok && res.Held {
		r.emit(ReleaseLease{})
	}
}

package session

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Book is a leader's record of the members' sessions in one term.
type Book struct {
	t     Timing
	began time.Time
	since time.Time // the start of the term, or of the time after this leader's last pause
	awake time.Time // the end of this leader's last pause, if it had one

	last     map[member.NodeID]time.Time // arrival of the last renewal
	seen     map[member.NodeID]time.Time // when Judge first saw the member
	expiring map[member.NodeID]bool      // its expiry is proposed but not applied yet
	mute     map[member.NodeID]bool      // its session expired and it has not renewed since
	absent   map[member.NodeID]bool      // it is known to be silent
	ending   map[member.NodeID]Cause     // its session is being revoked: renewals no longer count
	floor    time.Time
	floorSet bool
	judged   time.Time // time of the last call of Judge
	lateAt   time.Time // when this leader was last so late that its own view is in doubt
	guarded  bool
}

// NewBook returns a Book for a term that started at now. The members in absent get no grace
// period for renewing with the new leader.
func NewBook(t Timing, now time.Time, absent ...member.NodeID) *Book {
	b := &Book{
		t: t, began: now, since: now, judged: now,
		last:     map[member.NodeID]time.Time{},
		seen:     map[member.NodeID]time.Time{},
		expiring: map[member.NodeID]bool{},
		mute:     map[member.NodeID]bool{},
		absent:   map[member.NodeID]bool{},
		ending:   map[member.NodeID]Cause{},
	}
	for _, id := range absent {
		b.absent[id] = true
	}
	return b
}

// SetFloor sets the latest time at which earlier leaders may have confirmed sessions,
// see [Floor]. Judge returns no verdict before it is set.
func (b *Book) SetFloor(at time.Time) { b.floor, b.floorSet = at, true }

// Renewed records the arrival of a member's renewal. Recording one that is never confirmed is
// safe, because it only makes the leader wait longer.
func (b *Book) Renewed(id member.NodeID, now time.Time) {
	if b.ending[id] != 0 {
		return
	}
	b.last[id] = now
	delete(b.absent, id)
	delete(b.mute, id)
}

// MayConfirm reports whether the member's renewals may be confirmed. It returns false while the
// session is being revoked or its expiry is pending.
func (b *Book) MayConfirm(id member.NodeID) bool { return !b.expiring[id] && b.ending[id] == 0 }

// Cause is a set of reasons for revoking a session.
type Cause uint8

const (
	// StuckMove means that the member has failed to release a shard.
	StuckMove Cause = 1 << iota
	// Disconnected means that the member and another member cannot reach each other.
	Disconnected
	// Ordered means that an operator has asked to mark the member as down.
	Ordered
	unnamed
)

// Revoke lets a member's session expire by ignoring its renewals. Restore cancels the
// revocation.
func (b *Book) Revoke(id member.NodeID, why Cause) { b.ending[id] |= why }

// Restore removes a cause that was passed to Revoke. Once no cause remains, renewals are
// accepted again. The silence timer then restarts, because a renewal that arrived during the
// revocation may now be confirmed.
func (b *Book) Restore(id member.NodeID, why Cause, now time.Time) {
	switch had := b.ending[id]; {
	case had&why == 0:
	case had&^why != 0:
		b.ending[id] = had &^ why
	default:
		delete(b.ending, id)
		b.last[id] = now
	}
}

// Causes returns the reasons for revoking a member's session, or 0 if there are none.
func (b *Book) Causes(id member.NodeID) Cause { return b.ending[id] }

// Revoked returns the members whose sessions are being revoked for a cause, in order.
func (b *Book) Revoked(why Cause) []member.NodeID {
	if len(b.ending) == 0 {
		return nil
	}
	var out []member.NodeID
	for id, had := range b.ending {
		if had&why != 0 {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// Ended reports whether the session of a member has expired since Revoke was called for
// it.
func (b *Book) Ended(id member.NodeID, now time.Time) bool {
	return b.ending[id] != 0 && b.floorSet && b.Silence(id, now) > b.t.ExpireAfter()
}

// Sentence marks a session's expiry as pending. Call it before proposing the command that
// expires the session. No renewal is confirmed until Settled is called. Sentence returns false
// if the expiry is already pending.
func (b *Book) Sentence(id member.NodeID) bool {
	if b.expiring[id] {
		return false
	}
	b.expiring[id], b.mute[id] = true, true
	return true
}

// Settled clears a pending expiry after its command was applied or rejected. Do not call it if
// the outcome is unknown, because the command may still be committed, and no renewal may be
// confirmed after it.
func (b *Book) Settled(id member.NodeID) { delete(b.expiring, id) }

// Forget drops a member that was removed.
func (b *Book) Forget(id member.NodeID) {
	delete(b.last, id)
	delete(b.seen, id)
	delete(b.mute, id)
	delete(b.ending, id)
}

// MayOpen reports whether this leader may open a held generation (table.Table.Held). This is
// safe once all sessions confirmed before its term have expired on every clock. No renewal may
// be confirmed before the Open command is applied.
func (b *Book) MayOpen(now time.Time) bool { return now.Sub(b.began) >= b.t.ExpireAfter() }

// Suspended reports whether a member is currently ineligible for new shards. This is the case
// if its session has expired or is being revoked, or if it has missed two renewals.
func (b *Book) Suspended(id member.NodeID, now time.Time) bool {
	return b.expiring[id] || b.mute[id] || b.ending[id] != 0 || b.Missing(id, now)
}

// Missing reports whether a member missed two renewals.
func (b *Book) Missing(id member.NodeID, now time.Time) bool {
	if b.ending[id] != 0 {
		return false // its renewals do not count
	}
	at := b.since
	if last, ok := b.last[id]; ok && last.After(at) {
		at = last
	}
	return now.Sub(at) > 5*b.t.Renew/2
}

// Heard reports whether the member has renewed its session in this term.
func (b *Book) Heard(id member.NodeID) bool { return !b.last[id].IsZero() }

// Silence returns the time since the member last may have sent a renewal that this or an
// earlier leader confirmed. If this leader is paused, the measurement restarts for all members.
func (b *Book) Silence(id member.NodeID, now time.Time) time.Duration {
	since := b.last[id]
	for _, t := range [...]time.Time{b.floor, b.awake} {
		if t.After(since) {
			since = t
		}
	}
	return now.Sub(since)
}

// Held is a member and the number of shards that it owns. It is unrelated to held generations.
type Held struct {
	member.Member
	Owned int
}

// Verdict is the decision about a silent member.
type Verdict struct {
	member.Member
	// Silent is how long the member has been silent.
	Silent time.Duration
	// Owned is the number of its shards.
	Owned int
	// Down is set if the member has stayed silent for a further StableAfter, so the split-brain
	// resolver must decide whether to remove it. Otherwise only its session expires, which lets
	// its shards move.
	Down bool
}

// Judgement is the result of one check of the members.
type Judgement struct {
	// Verdicts are in member order. For each one, call Sentence immediately, because a
	// later renewal may be confirmed. Otherwise the next check returns it again.
	Verdicts []Verdict
	// Note explains why verdicts were postponed. It is set only the first time.
	Note string
	// Forgiven is how long the leader was paused, or 0. A pause restarts all silence timers.
	Forgiven time.Duration
}

// Judge checks all members for silence. Call it at least once per tick. If the interval between
// two calls exceeds late, Judge assumes that the leader was paused and does not blame the
// members.
//
// If more than half of the members appear silent and the leader was recently delayed by at
// least late/2, the leader is the more likely cause. Judge then postpones session expiry by
// StableAfter, and marking members as down by twice StableAfter.
func (b *Book) Judge(now time.Time, members []Held, late time.Duration) Judgement {
	var j Judgement
	if d := now.Sub(b.judged); d > late {
		j.Forgiven = d
		b.since, b.awake = now, now
	}
	if now.Sub(b.judged) > late/2 {
		b.lateAt = now
	}
	b.judged = now

	// Without the floor, it is unknown how long the sessions that earlier leaders confirmed may last.
	if !b.floorSet {
		return j
	}

	// After an election or a pause, members get a grace period to renew, unless they are already known to be silent.
	early := now.Sub(b.since) < b.t.Grace()
	expire := b.t.ExpireAfter()

	// If most members seem silent after this leader was delayed, the fault may be its own, so they get more time.
	silent := 0
	if doubt := !b.lateAt.IsZero() && now.Sub(b.lateAt) < expire+b.t.StableAfter; doubt {
		for _, m := range members {
			if m.Status != member.Down && b.ending[m.ID] == 0 && (!early || b.absent[m.ID]) && b.Silence(m.ID, now) > expire {
				silent++
			}
		}
	}
	if 2*silent > len(members) {
		if !b.guarded {
			j.Note = fmt.Sprintf("%d of %d members seem silent, but this node was delayed itself and may be the one that receives nothing: their sessions expire %v later",
				silent, len(members), b.t.StableAfter)
		}
		b.guarded = true
		expire += b.t.StableAfter
	} else {
		b.guarded = false
	}

	for i := range members {
		m := &members[i]
		if m.Status == member.Down || b.expiring[m.ID] || b.ending[m.ID] != 0 || (early && !b.absent[m.ID]) {
			continue
		}

		seen := b.seen[m.ID]
		if seen.IsZero() {
			seen, b.seen[m.ID] = now, now
		}
		d := b.Silence(m.ID, now)
		if d <= expire {
			continue
		}

		// An expiry only serves to move shards, so a member without shards gets no verdict until it can be downed.
		if down := min(d, now.Sub(seen)) > expire+b.t.StableAfter; down || m.Owned > 0 {
			j.Verdicts = append(j.Verdicts, Verdict{Member: m.Member, Silent: d, Owned: m.Owned, Down: down})
		}
	}
	return j
}

// Hearing returns the members that are not silent at now, so that their sessions may be
// valid.
func (b *Book) Hearing(now time.Time, members []Held) []member.NodeID {
	var out []member.NodeID
	for _, m := range members {
		if m.Status != member.Down && !b.expiring[m.ID] && b.ending[m.ID] == 0 && b.Silence(m.ID, now) <= b.t.ExpireAfter() {
			out = append(out, m.ID)
		}
	}
	return out
}

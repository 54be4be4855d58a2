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

// NewBook starts the record of a term that began at now. Members known to be absent get
// no time to renew with this leader first.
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

// Renewed records the arrival of a member's renewal. It counts even if it is never
// confirmed: then the leader only waits longer.
func (b *Book) Renewed(id member.NodeID, now time.Time) {
	if b.ending[id] != 0 {
		return
	}
	b.last[id] = now
	delete(b.absent, id)
	delete(b.mute, id)
}

// MayConfirm reports whether a renewal of the member may be confirmed: not while its
// session is being revoked or its expiry is pending.
func (b *Book) MayConfirm(id member.NodeID) bool { return !b.expiring[id] && b.ending[id] == 0 }

// Cause is why a session is being revoked. There may be several causes at a time.
type Cause uint8

const (
	// StuckMove: the member does not release a shard.
	StuckMove Cause = 1 << iota
	// Disconnected: the member and another one do not reach each other.
	Disconnected
	// Ordered: an operator wants the member down.
	Ordered
	unnamed
)

// Revoke revokes the session of a member that keeps renewing: from now on its renewals
// neither count nor are confirmed, so the session runs out. Restore cancels that.
func (b *Book) Revoke(id member.NodeID, why Cause) { b.ending[id] |= why }

// Restore takes back a cause of Revoke. When none is left, the member's renewals count
// again. One that arrived meanwhile may be confirmed from now on, so the silence timer
// restarts.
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

// Causes returns why the session of a member is being revoked, 0 when it is not.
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

// End revokes a session without a cause of its own.
//
// Deprecated: use Revoke.
func (b *Book) End(id member.NodeID) { b.Revoke(id, unnamed) }

// Spare takes back every cause.
//
// Deprecated: use Restore.
func (b *Book) Spare(id member.NodeID, now time.Time) { b.Restore(id, b.ending[id], now) }

// Ended reports whether the session of a member has expired since Revoke was called for
// it.
func (b *Book) Ended(id member.NodeID, now time.Time) bool {
	return b.ending[id] != 0 && b.floorSet && b.Silence(id, now) > b.t.ExpireAfter()
}

// Sentence begins the expiry of a member's session: the command that ends it is about
// to be proposed, and no renewal is confirmed until Settled. It returns false when the
// expiry is pending already.
func (b *Book) Sentence(id member.NodeID) bool {
	if b.expiring[id] {
		return false
	}
	b.expiring[id], b.mute[id] = true, true
	return true
}

// SentenceSilent is Sentence for a member with a Verdict. It also returns false when
// the member has renewed since, because that renewal may already be confirmed.
func (b *Book) SentenceSilent(id member.NodeID, now time.Time) bool {
	return b.Silence(id, now) > b.t.ExpireAfter() && b.Sentence(id)
}

// Settled ends the pending expiry of a member after its command was applied or refused.
// Do not call it when the outcome is unknown: the command may still be committed, and
// no renewal may be confirmed after it.
func (b *Book) Settled(id member.NodeID) { delete(b.expiring, id) }

// Forget drops a member that was removed.
func (b *Book) Forget(id member.NodeID) {
	delete(b.last, id)
	delete(b.seen, id)
	delete(b.mute, id)
	delete(b.ending, id)
}

// MayOpen reports whether this leader may open a held generation (table.Table.Held):
// every session that was confirmed before its term has expired by any clock. No renewal
// may be confirmed before the Open command is applied.
func (b *Book) MayOpen(now time.Time) bool { return now.Sub(b.began) >= b.t.ExpireAfter() }

// Suspended reports whether a member must get no shards now because it may be gone: its
// session has expired or is being revoked, or it missed two renewals.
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

// Silence returns how long a member has been silent: since the latest time at which it
// may have sent a renewal that was confirmed, by this leader or an earlier one. A pause of
// this leader ends the silence of all members.
func (b *Book) Silence(id member.NodeID, now time.Time) time.Duration {
	since := b.last[id]
	for _, t := range [...]time.Time{b.floor, b.awake} {
		if t.After(since) {
			since = t
		}
	}
	return now.Sub(since)
}

// Held is a member and the number of shards that it owns. (A held generation is
// something else, see MayOpen.)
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
	// Down means that it has been silent for StableAfter longer, so the split-brain
	// resolver decides about it. Otherwise only its session expires, so that its shards
	// can move.
	Down bool
}

// Judgement is the result of one check of the members.
type Judgement struct {
	// Verdicts in the order of the members. Follow each by a Sentence immediately, or by a
	// SentenceSilent later; otherwise the next check returns it again.
	Verdicts []Verdict
	// Note explains why verdicts were postponed. It is given once, else "".
	Note string
	// Forgiven is how long the leader itself was paused, if it was: all silence timers
	// restart then.
	Forgiven time.Duration
}

// Judge checks all members. Call it at least every tick. A leader whose call comes more
// than late after the last one was paused itself, and all members only seem silent to
// it.
//
// The mass-down guard: when more than half of the members seem silent, and this leader
// was recently delayed by at least half of late, it is more likely that this leader
// receives nothing. Then sessions expire StableAfter later, and members are downed
// twice StableAfter later.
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
	if !b.floorSet {
		return j
	}
	early := now.Sub(b.since) < b.t.Grace()
	expire := b.t.ExpireAfter()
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
		if m.Status == member.Down || b.expiring[m.ID] || b.ending[m.ID] != 0 || early && !b.absent[m.ID] {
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

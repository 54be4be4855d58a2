package sharding

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Carrying returns how many bytes of other nodes' or leaving entities' states a
// node holds.
func Carrying(r *Regions) int64 { return r.transferQuota.bytes.Load() }

// Slept has a node notice that its process was stopped for d until now.
func Slept(r *Regions, d time.Duration) { r.awake.skipPause(time.Now().Add(-d), time.Now()) }

// Lookup finds out who runs an entity, as a call does before it is queued or sent.
func (r *Regions) Lookup(ctx context.Context, entityType, id string, m *MethodDef) (owner member.NodeID, open bool) {
	s, _, err := r.prepareCall(ctx, entityType, id, m)
	if err != nil {
		return "", false
	}
	s.mu.Lock()
	defer s.unlock()
	return s.row.Owner, s.open && s.pointsAtOwner()
}

// AskPast makes an attempt whose deadline has passed while it was on its way to the slot.
func (r *Regions) AskPast(ctx context.Context, entityType, id string, m *MethodDef, request any) error {
	deadline := r.sharedDeadline()
	time.Sleep(time.Until(deadline) + time.Millisecond)
	s, _, failure := r.prepareCall(ctx, entityType, id, m)
	if failure != nil {
		return failure
	}
	c, failure := r.newCall(s, m, id, "", request, deadline)
	if failure != nil {
		return failure
	}
	c.sharesDeadline = true
	_, failure = r.attempt(callerWait{ctx: ctx, deadline: deadline}, s, c)
	return asError(failure)
}

// BaseContext returns the parent of the contexts of a node's entities.
func BaseContext(r *Regions) context.Context { return r.base }

// SlotLocked reports whether the lock of an entity's slot is held.
func (r *Regions) SlotLocked(entityType, id string) bool {
	s, _ := r.slotOf(entityType, id)
	if !s.mu.TryLock() {
		return true
	}
	s.unlock()
	return false
}

// LimitTells sets the memory limit for tells on a node that has not sent or received any.
func LimitTells(r *Regions, limit int64) { r.tells.limit = limit }

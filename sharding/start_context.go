package sharding

import (
	"context"
	"time"
)

// callerKey is the key of a starter in the ctx of a start.
type callerKey struct{}

// starter is the call that starts the entity.
type starter struct {
	deadline time.Time
	def      *MethodDef
}

// CallerDeadline returns the deadline of the call that caused the entity to start. ctx
// must be the context passed to [Behavior].Start. A slow Start can use the deadline to
// return [ErrStarting] before the caller times out.
//
// ok is false if no caller is waiting, or if ctx is any other context.
//
// Internal to Holdfast: it can change in any release.
func CallerDeadline(ctx context.Context) (deadline time.Time, ok bool) {
	if s, _ := ctx.Value(callerKey{}).(*starter); s != nil {
		deadline = s.deadline
	}
	return deadline, !deadline.IsZero()
}

// StartMethod returns the method of the call that caused the entity to start. That call is
// usually the first one passed to Handle. ctx must be the context passed to
// [Behavior].Start; for any other context, StartMethod returns nil.
//
// Internal to Holdfast: it can change in any release.
func StartMethod(ctx context.Context) *MethodDef {
	if s, _ := ctx.Value(callerKey{}).(*starter); s != nil {
		return s.def
	}
	return nil
}

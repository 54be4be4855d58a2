package admission

import (
	"context"
	"time"
)

// A Postponer is consulted before an entity is loaded for a reminder with the given due time, in Unix
// milliseconds. It returns 0 to let the reminder fire, or else the time until it is consulted again. It must not block.
type Postponer func(id string, due int64) time.Duration

type postponerKey struct{}

// WithPostponer returns a context for the background work of an entity type whose reminders p can postpone.
func WithPostponer(ctx context.Context, p Postponer) context.Context {
	return context.WithValue(ctx, postponerKey{}, p)
}

// PostponerOf returns the Postponer of ctx, or nil.
func PostponerOf(ctx context.Context) Postponer {
	p, _ := ctx.Value(postponerKey{}).(Postponer)
	return p
}

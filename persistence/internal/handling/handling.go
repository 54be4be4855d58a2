// Package handling identifies the projection whose handler is running, for the libraries that handlers use.
package handling

import (
	"context"
	"sync/atomic"
)

// View is one version of a view or reaction, as seen by the handlers of one slice.
type View struct {
	// Name includes the version, as in "totals/v2". It is stored in users' tables, so its format must not change.
	Name string
	// SkippedUnowned is set by a library that has skipped an event because of a record that identifies no view.
	//
	// Old stored data: package dynamoview wrote such records up to release 14.
	SkippedUnowned atomic.Bool
}

type key struct{}

// With returns a context for the handlers of a view.
func With(ctx context.Context, v *View) context.Context { return context.WithValue(ctx, key{}, v) }

// Of returns the view whose handler has received ctx, or nil.
func Of(ctx context.Context) *View {
	v, _ := ctx.Value(key{}).(*View)
	return v
}

package sharding

import (
	"context"
	"reflect"
)

// isDetached reports whether ctx outlives the run that it was derived from, as one made by
// context.WithoutCancel does. A background goroutine with such a context may call back into its
// entity, so its calls are exempt from cycle detection. If the run does wait for such a call, a
// cycle ends at the call's deadline. Command IDs must never depend on the result.
//
// Package context does not expose this. However, it finds the nearest cancelable parent of a context by
// looking up a private key. isDetached follows those parents, including through the program's own context
// types, until it reaches the run or a context.WithoutCancel, which has no value for the key.
func isDetached(ctx context.Context, run *callContext) bool {
	if ctx == nil || ctx == context.Context(run) {
		return false
	}
	next := ctx.Value(cancelKey)
	if next == nil || next == run.Value(cancelKey) {
		return next == nil
	}
	return isDetached(parentOf(next), run) //nolint:contextcheck // it is above ctx
}

// parentOf returns the parent of a context that package context has created, or nil for other types.
func parentOf(ctx any) context.Context {
	v := reflect.Indirect(reflect.ValueOf(ctx))
	if v.Kind() != reflect.Struct {
		return nil
	}
	f := v.FieldByName("Context")
	if !f.IsValid() || !f.CanInterface() {
		return nil
	}
	parent, _ := reflect.TypeAssert[context.Context](f)
	return parent
}

// cancelKey is the private key of package context.
//
//nolint:gochecknoglobals // it never changes
var cancelKey = func() (key any) {
	_ = context.Cause(keyFinder{context.Background(), &key})
	return key
}()

// keyFinder is a canceled context that records the key that package context looks up in it.
type keyFinder struct {
	context.Context //nolint:containedctx // the type is a context

	key *any
}

// Err implements context.Context.
func (keyFinder) Err() error { return context.Canceled }

// Value implements context.Context.
func (f keyFinder) Value(key any) any {
	*f.key = key
	return nil
}

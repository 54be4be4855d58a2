// Package wrap helps fault tests to observe an entity without changing how it runs. Package sharding finds the
// optional features of a behavior with type assertions, so embedding a sharding.Behavior would turn them off.
package wrap

import (
	"context"

	"github.com/holdfast-go/holdfast/sharding"
)

// Behavior forwards all optional interfaces. If the wrapped behavior lacks one, its methods have no effect.
// A type that embeds Behavior and overrides Start must also override Resume.
type Behavior struct{ sharding.Behavior }

var _ interface {
	sharding.Finisher
	sharding.Carrier
	sharding.Sized
	sharding.Busy
} = Behavior{}

// Batches implements sharding.Batcher.
func (b Behavior) Batches(m *sharding.MethodDef) bool {
	inner, ok := b.Behavior.(sharding.Batcher)
	return ok && inner.Batches(m)
}

// WriteBatch implements sharding.Batcher.
func (b Behavior) WriteBatch(ctx context.Context) []error {
	if inner, ok := b.Behavior.(sharding.Batcher); ok {
		return inner.WriteBatch(ctx)
	}
	return nil
}

// Finish implements sharding.Finisher.
func (b Behavior) Finish(ctx context.Context) {
	if inner, ok := b.Behavior.(sharding.Finisher); ok {
		inner.Finish(ctx)
	}
}

// Export implements sharding.Carrier.
func (b Behavior) Export(ctx context.Context) ([]byte, error) {
	if inner, ok := b.Behavior.(sharding.Carrier); ok {
		return inner.Export(ctx)
	}
	return nil, nil
}

// Resume implements sharding.Carrier.
func (b Behavior) Resume(ctx context.Context, a *sharding.Activation, state []byte) (used bool, err error) {
	if inner, ok := b.Behavior.(sharding.Carrier); ok {
		return inner.Resume(ctx, a, state)
	}
	return false, nil
}

// Size implements sharding.Sized.
func (b Behavior) Size() int {
	if inner, ok := b.Behavior.(sharding.Sized); ok {
		return inner.Size()
	}
	return 0
}

// Busy implements sharding.Busy.
func (b Behavior) Busy() bool {
	inner, ok := b.Behavior.(sharding.Busy)
	return ok && inner.Busy()
}

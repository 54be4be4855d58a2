package wait

import (
	"context"
	"sync/atomic"
	"time"
)

// Timeout gives a deadline to operations that are frequent and that their callers must not interrupt. Those that
// begin at about the same time share a timer. Do not copy it.
type Timeout struct {
	// After is how long an operation may take. Some get up to 1 % less.
	After time.Duration

	latest atomic.Pointer[shared]
}

// shared is the ctx of the operations that began shortly after a time.
type shared struct {
	context.Context //nolint:containedctx // it is one itself

	began time.Time
	// cancel is not called, because nobody knows when the last operation has ended.
	cancel context.CancelFunc
}

// Detached is [context.WithoutCancel] with the timeout. The ctx ends by itself, and need not be cancelled.
func (t *Timeout) Detached(values context.Context) context.Context {
	s := t.latest.Load()
	if s == nil || time.Since(s.began) > t.After/100 {
		s = &shared{began: time.Now()}
		s.Context, s.cancel = context.WithDeadline(context.Background(), s.began.Add(t.After))
		t.latest.Store(s)
	}
	return &detached{Context: s.Context, values: values}
}

// detached ends with one ctx, and has the values of another.
type detached struct {
	context.Context                 //nolint:containedctx // it is one itself
	values          context.Context //nolint:containedctx // as above
}

// Value implements [context.Context]. The only value of the ctx that ends is the one by which package context finds
// its cause.
func (d *detached) Value(key any) any {
	if v := d.Context.Value(key); v != nil {
		return v
	}
	return d.values.Value(key)
}

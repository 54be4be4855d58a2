package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestADetachedCtxEndsByItsTimeoutAlone(t *testing.T) {
	type key struct{}
	synctest.Test(t, func(t *testing.T) {
		timeout := Timeout{After: 5 * time.Second}
		caller, cancel := context.WithCancelCause(context.WithValue(t.Context(), key{}, "trace"))
		cancel(errors.New("the caller has left"))
		ctx := timeout.Detached(caller)
		child, stop := context.WithCancel(ctx)
		defer stop()
		if ctx.Err() != nil || context.Cause(ctx) != nil || child.Err() != nil || ctx.Value(key{}) != "trace" {
			t.Fatalf("got %v, the cause %v and the value %v, want only the value", ctx.Err(), context.Cause(ctx), ctx.Value(key{}))
		}
		start := time.Now()
		<-child.Done()
		if took := time.Since(start); took != timeout.After || !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
			t.Errorf("it ended after %v with %v, want its deadline after %v", took, context.Cause(ctx), timeout.After)
		}
	})
}

func TestOperationsShareADeadlineThatIsAlmostTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timeout := Timeout{After: time.Second}
		timers := map[<-chan struct{}]bool{}
		for range 1100 {
			ctx := timeout.Detached(t.Context())
			timers[ctx.Done()] = true
			deadline, _ := ctx.Deadline()
			if left := time.Until(deadline); left > time.Second || left < 990*time.Millisecond {
				t.Fatalf("an operation has %v, want 0.99 to 1 s", left)
			}
			<-time.After(time.Millisecond)
		}
		if len(timers) != 100 {
			t.Errorf("got %d timers, want 100", len(timers))
		}
	})
}

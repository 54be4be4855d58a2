package wait

import (
	"context"
	"time"
)

// StopGrace is how long a function in progress may continue when its process stops gracefully. It leaves time to
// store the result within the 5 seconds that a process has by default.
const StopGrace = 3 * time.Second

// Linger returns a context that is canceled d after ctx is done, with the same cause. The caller must call cancel.
func Linger(ctx context.Context, d time.Duration) (_ context.Context, cancel context.CancelFunc) {
	return linger(ctx, d, func() bool { return true })
}

// Graceful is Linger with StopGrace, for the context of a process. There is no delay if valid reports that the
// process may already be running on another node.
func Graceful(ctx context.Context, valid func() bool) (_ context.Context, cancel context.CancelFunc) {
	return linger(ctx, StopGrace, valid)
}

func linger(ctx context.Context, d time.Duration, valid func() bool) (context.Context, context.CancelFunc) {
	lingering, end := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		if valid() {
			Sleep(lingering, d)
		}
		end(context.Cause(ctx))
	})
	return lingering, func() {
		stop()
		end(nil)
	}
}

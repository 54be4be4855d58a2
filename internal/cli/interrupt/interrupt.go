// Package interrupt turns SIGINT and SIGTERM into a request to stop and a request to exit
// immediately.
package interrupt

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// sameSignal is the time after the first signal during which further signals are ignored. A
// parent process may signal both this process and its process group.
const sameSignal = 300 * time.Millisecond

type killKey struct{}

// WithKill returns a context with which [Notify] treats the closing of kill as the second
// signal. It is for tests.
func WithKill(ctx context.Context, kill <-chan struct{}) context.Context {
	return context.WithValue(ctx, killKey{}, kill)
}

// Notify returns a context that is canceled by the first SIGINT or SIGTERM, and a channel that
// is closed by the second. The caller must call release to stop handling signals.
func Notify(parent context.Context) (ctx context.Context, kill <-chan struct{}, release func()) {
	ctx, cancel := context.WithCancel(parent)
	injected, _ := parent.Value(killKey{}).(<-chan struct{})
	second, done := make(chan struct{}), make(chan struct{})
	received := make(chan os.Signal, 2)
	signal.Notify(received, os.Interrupt, syscall.SIGTERM)
	var wg sync.WaitGroup
	wg.Go(func() {
		var first time.Time
		for {
			select {
			case <-received:
			case <-injected:
				close(second)
				return
			case <-done:
				return
			}

			switch {
			case first.IsZero():
				first = time.Now()
				cancel()
			case time.Since(first) > sameSignal:
				close(second)
				return
			}
		}
	})
	return ctx, second, func() {
		signal.Stop(received)
		close(done)
		wg.Wait()
		cancel()
	}
}

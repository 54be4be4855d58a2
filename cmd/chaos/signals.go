package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
)

// interrupts lets a run revert its faults after a signal, and exits after a further Ctrl-C.
type interrupts struct {
	// beforeExit is called before such an exit, if it is set.
	beforeExit atomic.Pointer[func()]
}

// watch returns a context that the first signal cancels. The caller must call stop.
func (i *interrupts) watch() (_ context.Context, stop func()) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGPIPE) // Ctrl-C also stops a reader such as tee
	if !signal.Ignored(syscall.SIGHUP) {                                   // nohup must keep working
		signal.Notify(signals, syscall.SIGHUP)
	}

	ctx, cancel := context.WithCancelCause(context.Background())
	go func() {
		for s := range signals {
			switch {
			case s == syscall.SIGPIPE: // broken connections raise it too
			case ctx.Err() == nil:
				cancel(fmt.Errorf("the run was stopped by a signal (%v)", s))
				_, _ = fmt.Fprintln(stderr(), "chaos: reverting the faults; press Ctrl-C to exit immediately")
			case s == os.Interrupt: // a closing terminal can send SIGHUP twice
				if f := i.beforeExit.Load(); f != nil {
					(*f)()
				}
				os.Exit(2)
			}
		}
	}()

	return ctx, func() {
		signal.Stop(signals)
		close(signals)
		cancel(nil)
	}
}

package holdfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
)

// Run runs a node for the lifetime of a program. Run starts the node and blocks until the
// node has stopped. The node shuts down on SIGTERM or SIGINT, or when ctx is done. A second
// signal exits the process immediately. Pass the result to [ExitCode]:
//
//	func main() {
//		err := holdfast.Run(context.Background(), holdfast.Config{ … })
//		if err != nil {
//			slog.Error("bank stopped", slog.Any("error", err))
//		}
//		os.Exit(holdfast.ExitCode(err))
//	}
//
// Run returns nil if a signal or ctx stopped the node, even during startup. It
// returns a [*StartError] if startup failed, and a [*StopError] if the node was
// forced to stop or a shutdown phase failed.
//
// Most programs need no reference to the node, so Run does not return one. Config.HTTP
// passes the node to your HTTP handler, and Config.OpenJournal lets the node open and close
// the store. If other code needs the node, call [Start] instead of Run.
func Run(ctx context.Context, cfg Config) error {
	got := make(chan os.Signal, 4)
	signal.Notify(got, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(got)
	return runUntil(ctx, cfg, got, os.Exit) //nolint:forbidigo // a second Ctrl-C exits the process
}

// sameSignal is the time after the first signal in which further ones are ignored. A program
// that runs this one may signal both the process and its process group.
const sameSignal = 300 * time.Millisecond

// runUntil is Run with the signals from a channel.
func runUntil(ctx context.Context, cfg Config, signals <-chan os.Signal, exit func(code int)) error {
	starting, cancel := context.WithCancel(ctx)
	defer cancel()
	reasons := make(chan cs.Reason, 1)
	over := make(chan struct{})
	defer close(over)

	// This goroutine runs until the node has stopped, so that a second signal also interrupts the shutdown.
	go func() {
		var first time.Time
		for {
			select {
			case sig := <-signals:
				switch {
				case first.IsZero():
					first = time.Now()
					reason := cs.Terminated
					if sig == os.Interrupt {
						reason = cs.Interrupted
					}
					reasons <- reason
					cancel()
				case time.Since(first) > sameSignal:
					exit(cs.ExitSecondInterrupt)
				}
			case <-over:
				return
			}
		}
	}()

	node, err := Start(starting, cfg)
	if err != nil {
		if starting.Err() != nil { // not a failure
			cmp.Or(cfg.Logger, slog.Default()).InfoContext(ctx, "stopped during startup", slog.String("error", err.Error()))
			return nil
		}
		return err
	}

	reason := cs.Terminated // ctx is done
	select {
	case reason = <-reasons:
	case <-ctx.Done():
	case <-node.Done():
	}

	err = node.stop(context.WithoutCancel(ctx), reason) // only waits if the node is already stopping
	switch code := node.ExitCode(); {
	case code != 0:
		return &StopError{Code: code, Err: cmp.Or(node.Err(), err, errors.New("see the log for the cause"))}
	case err != nil:
		return &StopError{Code: 1, Err: err}
	}
	return nil
}

// StopError is returned by [Run] if the node was forced to stop or a requested
// shutdown failed.
type StopError struct {
	// Code is the exit code for the process. If the node was forced to stop, Code
	// identifies the reason; package coordinatedshutdown lists the codes. If a requested
	// shutdown failed, Code is 1.
	Code int
	Err  error
}

// Error implements error.
func (e *StopError) Error() string { return fmt.Sprintf("holdfast: the node has stopped: %v", e.Err) }

// Unwrap returns Err.
func (e *StopError) Unwrap() error { return e.Err }

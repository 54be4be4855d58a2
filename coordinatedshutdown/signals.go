package coordinatedshutdown

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// Signals waits for SIGTERM or SIGINT, and then calls [Shutdown.Run] with the reason
// Terminated or Interrupted. It returns the result of the shutdown, even if other code
// started the shutdown.
//
// If ctx is done before a shutdown starts, Signals returns nil. Canceling ctx does not
// interrupt a running shutdown.
//
// A second SIGINT calls exit(ExitSecondInterrupt) immediately. Pass os.Exit as
// exit; this package never exits the process in any other way.
//
//	go func() { done <- shutdown.Signals(ctx, os.Exit) }()
func (s *Shutdown) Signals(ctx context.Context, exit func(code int)) error {
	got := make(chan os.Signal, 4)
	signal.Notify(got, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(got)
	return s.handleSignals(ctx, got, exit)
}

// handleSignals implements Signals with the signals from a channel.
func (s *Shutdown) handleSignals(ctx context.Context, signals <-chan os.Signal, exit func(code int)) error {
	var (
		detached   = context.WithoutCancel(ctx)
		quit       = ctx.Done()
		started    = s.started
		result     chan error
		interrupts int
	)

	// follow starts the run, or waits for it, in another goroutine.
	follow := func(reason Reason) {
		if result == nil {
			result = make(chan error, 1)
			go func() { result <- s.Run(detached, reason) }()
		}
	}

	for {
		select {
		case sig := <-signals:
			reason := Terminated
			if sig == os.Interrupt {
				reason = Interrupted
				interrupts++
			}
			s.logger.InfoContext(ctx, "signal received", slog.String("signal", sig.String()))
			if interrupts == 2 {
				s.logger.WarnContext(ctx, "exiting after a second interrupt", slog.Int("exit_code", ExitSecondInterrupt))
				exit(ExitSecondInterrupt)
			}
			follow(reason)
		case <-started:
			started = nil
			follow(Requested) // only waits, because the run has been started elsewhere
		case <-quit:
			// A shutdown that has started is still awaited.
			quit = nil
			if !s.Report().Started && result == nil {
				return nil
			}
		case err := <-result:
			return err
		}
	}
}

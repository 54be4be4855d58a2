package holdfast

import (
	"context"
	"errors"
	"net/http"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// running is a program in runUntil.
type running struct {
	signals chan os.Signal
	exited  chan int
	ended   chan error
	node    *Node
}

// run runs cfg like a program and returns when its node serves.
func run(ctx context.Context, cfg Config) *running {
	r := &running{signals: make(chan os.Signal, 4), exited: make(chan int, 4), ended: make(chan error, 1)}
	serves := make(chan struct{})
	cfg.HTTP = &HTTP{Addr: "127.0.0.1:0", Handler: func(n *Node) http.Handler {
		r.node = n
		close(serves)
		return http.NotFoundHandler()
	}}
	go func() { r.ended <- runUntil(ctx, cfg, r.signals, func(code int) { r.exited <- code }) }()
	<-serves
	return r
}

func TestRunBlocksUntilStopRequest(t *testing.T) {
	tests := []struct {
		name string
		stop func(r *running, cancel func())
		want cs.Reason
	}{
		{"SIGTERM", func(r *running, _ func()) { r.signals <- syscall.SIGTERM }, cs.Terminated},
		{"Ctrl-C", func(r *running, _ func()) { r.signals <- os.Interrupt }, cs.Interrupted},
		{"one Ctrl-C that comes twice", func(r *running, _ func()) { r.signals <- os.Interrupt; r.signals <- os.Interrupt }, cs.Interrupted},
		{"ctx", func(_ *running, cancel func()) { cancel() }, cs.Terminated},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
				ctx, cancel := context.WithCancel(l.On(t.Context()))
				defer cancel()
				s := &store{Journal: memory.New()}
				cfg := alone()
				cfg.OpenJournal = func(context.Context) (journal.Journal, error) { return s, nil }
				r := run(ctx, cfg)
				waittest.Until(t, "the node is ready", func() bool { ready, _ := r.node.Ready(ctx); return ready })
				tt.stop(r, cancel)
				if err := <-r.ended; err != nil || ExitCode(err) != 0 {
					t.Errorf("got %v, want nil", err)
				}
				if got, _ := r.node.CoordinatedShutdown().Reason(); got != tt.want || !s.closed.Load() || len(r.exited) != 0 {
					t.Errorf("got reason %v, store closed %v, exits %d, want %v, true and none", got, s.closed.Load(), len(r.exited), tt.want)
				}
			})
		})
	}
}

func TestSecondSignalExitsImmediately(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		r := run(l.On(t.Context()), alone())
		if _, err := r.node.CoordinatedShutdown().AddTask(cs.ServiceStop, "slow", 0, func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		r.signals <- syscall.SIGTERM
		time.Sleep(sameSignal + time.Millisecond) // sooner it is the same Ctrl-C
		r.signals <- os.Interrupt
		if got := <-r.exited; got != cs.ExitSecondInterrupt {
			t.Errorf("got exit code %d, want %d", got, cs.ExitSecondInterrupt)
		}
		<-r.ended //nolint:errcheck // a program would have ended by now
	})
}

func TestStopDuringStartupIsNotFailure(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		cfg := alone()
		cfg.Bootstrap.RequiredContactPoints = 2 // the second never comes
		signals, ended := make(chan os.Signal, 1), make(chan error, 1)
		go func() { ended <- runUntil(l.On(t.Context()), cfg, signals, nil) }()
		synctest.Wait() // it waits for the other node
		signals <- syscall.SIGTERM
		if err := <-ended; err != nil {
			t.Errorf("got %v, want nil", err)
		}
	})
}

func TestExitCodeIdentifiesFailure(t *testing.T) {
	if err := Run(t.Context(), Config{}); ExitCode(err) != cs.Incompatible.ExitCode() {
		t.Errorf("without a configuration: got %v, want exit code %d", err, cs.Incompatible.ExitCode())
	}
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		s := &store{Journal: memory.New()}
		cfg := alone()
		cfg.Journal, cfg.StoreLostAfter = s, 200*time.Millisecond
		r := run(l.On(t.Context()), cfg)
		waittest.Until(t, "the node is ready", func() bool { ready, _ := r.node.Ready(t.Context()); return ready })
		report := lookedAtFirst(t, r.node, httpapi.Ready)
		s.down.Store(true)
		if err := <-r.ended; !errors.Is(err, ErrStoreLost) || !errors.Is(err, errDown) || ExitCode(err) != cs.StoreLost.ExitCode() || r.node.ExitCode() != ExitCode(err) {
			t.Errorf("got %v, exit code %d, want ErrStoreLost with the store's error and %d", err, ExitCode(err), cs.StoreLost.ExitCode())
		}
		if report.Status != "unavailable" {
			t.Errorf("in the first phase: got /ready %+v, want it unavailable", *report)
		}
	})
}

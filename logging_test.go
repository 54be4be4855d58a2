package holdfast

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
)

// TestSingleNodeLogsOneLine is the first program that a person writes.
func TestSingleNodeLogsOneLine(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		var out bytes.Buffer
		cfg := alone()
		cfg.Name, cfg.DrainIdle = "node-1", 0
		cfg.Logger = slog.New(brief{slog.NewTextHandler(&out, nil)})
		cfg.HTTP = &HTTP{Addr: "127.0.0.1:0", Handler: func(*Node) http.Handler { return http.NotFoundHandler() }}
		n := mustStart(l.On(t.Context()), t, cfg)
		if id := string(n.Self().ID); !strings.HasPrefix(id, "node-1.") {
			t.Errorf("got id %s, want one that begins with the name", id)
		}
		if err := n.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		if r := n.CoordinatedShutdown().Report(); r.Spent >= time.Second {
			t.Errorf("got a shutdown of %s, want less than 1s: %s", r.Spent, r)
		}
		if log := out.String(); strings.Count(log, "level=INFO") != 1 || !strings.Contains(log, readyMessage) {
			t.Errorf("got %s, want one line at Info, which says that the node is ready", log)
		}
	})
}

func TestBriefHandlerKeepsWarnings(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(brief{slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})}).With(slog.String("node", "a")).WithGroup("g")
	log.Info("placement settled", slog.Int("x", 1))
	log.Warn("store is slow", slog.Int("x", 1))
	for _, want := range []string{`level=DEBUG msg="placement settled" node=a g.x=1`, `level=WARN msg="store is slow" node=a g.x=1`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %s, want %q in it", out.String(), want)
		}
	}
}

// slowLog is a log handler that takes a few milliseconds for each record.
type slowLog struct{ slog.Handler }

func (h slowLog) Handle(ctx context.Context, r slog.Record) error {
	time.Sleep(5 * time.Millisecond)
	return h.Handler.Handle(ctx, r)
}

func (h slowLog) WithAttrs([]slog.Attr) slog.Handler { return h }

// The node's records keep their order relative to the program's, and all are written when Shutdown returns.
func TestWorkingLogKeepsOrder(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		var out bytes.Buffer
		direct := slog.NewTextHandler(&out, nil)
		cfg := alone()
		cfg.Logger = slog.New(slowLog{direct})

		n := mustStart(l.On(t.Context()), t, cfg)
		slog.New(direct).Info("program has started")
		if err := n.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}

		before, after, _ := strings.Cut(out.String(), "program has started")
		if !strings.Contains(before, readyMessage) || !strings.Contains(after, "shutdown ended") {
			t.Errorf("got %s, want the records of Start, of the program and of Shutdown in this order", &out)
		}
	})
}

// Shutdown warns about an expired deadline, unless the node has already stopped.
func TestShutdownWithExpiredDeadline(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			var out bytes.Buffer
			cfg := alone()
			cfg.Logger = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn}))
			n := mustStart(l.On(t.Context()), t, cfg)

			if stopped {
				_ = n.Shutdown(t.Context())
			}
			ctx, cancel := context.WithTimeout(t.Context(), 0)
			defer cancel()
			_ = n.Shutdown(ctx)
			_ = n.Shutdown(t.Context()) // waits until the node no longer logs

			if warned := strings.Contains(out.String(), "without a handoff"); warned == stopped {
				t.Errorf("stopped before: %v: got the log %q, want a warning: %v", stopped, &out, !stopped)
			}
		})
	}
}

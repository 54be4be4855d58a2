package holdfast

import (
	"bytes"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/sim/memnet"
)

// TestANodeAloneSaysOneLineAndStopsAtOnce is the first program that a person writes.
func TestANodeAloneSaysOneLineAndStopsAtOnce(t *testing.T) {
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

func TestWhatGoesWrongIsNeverLeftOut(t *testing.T) {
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

package rig_test

import (
	"context"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/sharding"
)

func logger() *slog.Logger {
	if os.Getenv("HOLDFAST_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func TestWholeNodesFormAClusterAndRecover(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		doublers := sharding.NewType[struct{}]("doubler")
		doublers.Shards = 30
		double := sharding.Handle(doublers, "double", func(_ *struct{}, n int) (int, error) { return 2 * n, nil })
		r := rig.New(rig.Config{
			Seed: 1,
			Node: func(*rig.Process) holdfast.Config {
				return holdfast.Config{Cluster: "test", Entities: []sharding.Entity{doublers}, Logger: logger()}
			},
			Note: func(text string) { t.Log(time.Now().Format("05.000"), text) },
		})
		defer r.Close()

		live := func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
			defer cancel()
			if err := r.Live(ctx); err != nil {
				t.Fatal(err)
			}
			t.Log(time.Now().Format("05.000"), "live")
		}
		live()
		for i, p := range r.Serving() {
			if got, err := double.Ask(t.Context(), p.Node(), "a", i+1); err != nil || got != 2*(i+1) {
				t.Errorf("ask through %s: got %d, %v, want %d", p, got, err, 2*(i+1))
			}
		}

		r.Kill(r.Serving()[0], true, time.Second)
		live()
		r.Serving()[1].Leave()
		live()
		r.Hurt(t.Context(), 30*time.Second)
		r.Heal()
		live()
	})
}

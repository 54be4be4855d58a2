package updates_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/logtest"
	"github.com/holdfast-go/holdfast/sharding"
)

type kitchenTimer struct {
	Label string
	Rings int
}

// newKitchenTimers returns a type whose method sets a label, which a timer returns after ten minutes.
func newKitchenTimers() (_ *sharding.Type[kitchenTimer], set sharding.Method[string, int], get sharding.Method[int, kitchenTimer]) {
	typ := sharding.NewType[kitchenTimer]("timer")
	typ.PassivateAfter = -1
	sharding.Handle(typ, "ring", func(k *kitchenTimer, label string) (int, error) {
		if label == k.Label {
			k.Rings++
		}
		return 0, nil
	})
	set = sharding.HandleContext(typ, "set", func(ctx context.Context, _ string, k *kitchenTimer, label string) (int, error) {
		k.Label = label
		return 0, sharding.StartTimer(ctx, sharding.Timer{Name: "ring", After: 10 * time.Minute, Method: "ring", Request: label})
	})
	return typ, set, sharding.Query(typ, "get", func(k kitchenTimer, _ int) (kitchenTimer, error) { return k, nil })
}

func TestStatesAndTimersMoveByDefault(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	label := strings.Repeat("eggs", 10_000)

	for name, tc := range map[string]struct {
		handoff sharding.Handoff
		change  func(c *holdfasttest.Cluster)
		want    kitchenTimer
	}{
		"update":            {"", func(c *holdfasttest.Cluster) { deploy(c) }, kitchenTimer{label, 1}},
		"canceled shutdown": {"", func(c *holdfasttest.Cluster) { _ = c.Node(2).Shutdown(canceled) }, kitchenTimer{label, 1}},
		"explicit transfer": {sharding.HandoffTransfer, func(c *holdfasttest.Cluster) { deploy(c) }, kitchenTimer{label, 1}},
		"cache":             {sharding.HandoffBuffer, func(c *holdfasttest.Cluster) { deploy(c) }, kitchenTimer{}},
	} {
		t.Run(name, func(t *testing.T) {
			typ, set, get := newKitchenTimers()
			typ.Handoff = tc.handoff
			run(t, typ, func(c *holdfasttest.Cluster) {
				time.Sleep(20 * time.Second) // until every node has shards
				for i := range 12 {
					ask(c, 0, set, fmt.Sprint(i), label)
				}

				tc.change(c)
				time.Sleep(10 * time.Minute)
				for i := range 12 {
					if got := ask(c, 0, get, fmt.Sprint(i), 0); got != tc.want {
						c.Errorf("entity %d: got a label of %d bytes and %d rings", i, len(got.Label), got.Rings)
					}
				}
			})
		})
	}
}

// A copy would separate the leader from its entry in Players, so that later commands would change only one of them.
func TestSharedPointersMoveOnlyOnRequest(t *testing.T) {
	type player struct{ Score int }
	type game struct {
		Players []*player
		Leader  *player
	}

	for handoff, want := range map[sharding.Handoff]int{"": 0, sharding.HandoffTransfer: 1} {
		typ := sharding.NewType[game]("game")
		typ.Handoff, typ.Shards = handoff, 6
		join := sharding.Handle(typ, "join", func(g *game, leads bool) (int, error) {
			g.Players = append(g.Players, &player{})
			if leads {
				g.Leader = g.Players[0]
			}
			return len(g.Players) - 1, nil
		})

		run(t, typ, func(c *holdfasttest.Cluster) {
			ask(c, 0, join, "shared", true)
			ask(c, 0, join, "separate", false)
			deploy(c)
			if got := ask(c, 0, join, "shared", false); got != want {
				c.Errorf("Handoff %q: got %d players with a shared pointer, want %d", handoff, got, want)
			}
			if got := ask(c, 0, join, "separate", false); got != 1 {
				c.Errorf("Handoff %q: got %d players without a shared pointer, want 1", handoff, got)
			}
		})
	}
}

func typeOf[S any](configure ...func(*sharding.Type[S])) sharding.Entity {
	typ := sharding.NewType[S]("thing")
	sharding.Query(typ, "get", func(S, int) (int, error) { return 0, nil })
	for _, f := range configure {
		f(typ)
	}
	return typ
}

// A type whose state stays behind starts, and logs the cause, unless that is the program's choice.
func TestStateThatCannotMove(t *testing.T) {
	type (
		waiting struct{ Inner struct{ Wake chan int } }
		hidden  struct{ secret int } //nolint:unused // it is only inspected
		skipped struct {
			Cache []int `json:"-"`
		}
	)
	onStart := func(t *sharding.Type[int]) {
		sharding.OnStart(t, func(context.Context, string, *int) error { return nil })
	}
	onStop := func(t *sharding.Type[int]) { sharding.OnStop(t, func(context.Context, string, *int) {}) }

	for name, tc := range map[string]struct {
		typ   sharding.Entity
		cause string
	}{
		"channel":    {typeOf[waiting](), "Inner.Wake"},
		"unexported": {typeOf[hidden](), "secret"},
		"skipped":    {typeOf[skipped](), "Cache"},
		"OnStop":     {typeOf(onStop), "OnStop"},
		"OnStart":    {typeOf(onStart, onStop), ""},
		"chosen":     {typeOf(func(t *sharding.Type[hidden]) { t.Handoff = sharding.HandoffBuffer }), ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := tc.typ.Definition().WithDefaults().Handoff; got != sharding.HandoffBuffer {
				t.Errorf("got the Handoff %q, want %q", got, sharding.HandoffBuffer)
			}

			var log logtest.Buffer
			logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{tc.typ}, Logger: logger}, func(*holdfasttest.Cluster) {})
			_, warning, found := strings.Cut(log.String(), "every deployment resets")
			if found != (tc.cause != "") || !strings.Contains(warning, tc.cause) {
				t.Errorf("got the log %q, want the cause %q", log.String(), tc.cause)
			}
		})
	}
}

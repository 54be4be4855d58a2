package protoactor_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// runLogged is like run, and returns the warnings of all nodes.
func runLogged(t *testing.T, f func(c *holdfasttest.Cluster), entities ...sharding.Entity) string {
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: entities, Logger: logger}, func(c *holdfasttest.Cluster) {
		time.Sleep(20 * time.Second)
		f(c)
		time.Sleep(time.Minute)
	})
	return log.String()
}

// The receiver needs much longer for a burst than the senders may take to stop.
func TestShutdownWaitsForSlowReceiver(t *testing.T) {
	slowtest.Long(t)
	const senders = 6
	for _, c := range []struct {
		cost time.Duration
		lost bool
	}{{10 * time.Millisecond, false}, {time.Second, true}} {
		var received atomic.Int64
		sinks := protoactor.NewType("sink", onText(func(actor.Context, string) {
			time.Sleep(c.cost)
			received.Add(1)
		}))
		sinks.Mailbox = 20 // each message is confirmed
		sources := protoactor.NewType("source", onText(func(ctx actor.Context, s string) {
			for range 600 {
				ctx.Send(sinks.PID(protoactor.ID(ctx)+"'s sink"), text(s))
			}
			ctx.Respond(text(s))
		}))
		log := runLogged(t, func(c *holdfasttest.Cluster) {
			for i := range senders {
				wantReply(c, sources, fmt.Sprint(i), "send", "send")
			}
			for node := range 3 {
				c.Replace(node)
			}
		}, sinks, sources)
		if lost, warned := received.Load() < senders*600, strings.Contains(log, "messages between actors may be lost"); lost != c.lost || warned != c.lost {
			t.Errorf("%v per message: got %d messages and the warning: %v; want losses and the warning: %v", c.cost, received.Load(), warned, c.lost)
		}
	}
}

func TestDroppedMessageToSelfIsLogged(t *testing.T) {
	slowtest.Skip(t)
	loops := protoactor.NewType("loop", actor.PropsFromFunc(func(ctx actor.Context) {
		switch steps := ctx.Message().(type) {
		case *actor.Started:
			ctx.Send(ctx.Self(), len(protoactor.ID(ctx)))
		case int:
			time.Sleep(200 * time.Millisecond)
			if steps > 0 {
				ctx.Send(ctx.Self(), steps-1)
			}
		}
	}))
	loops.PassivateAfter = 10 * time.Second
	short, long := "a", strings.Repeat("b", 120)
	log := runLogged(t, func(c *holdfasttest.Cluster) {
		for _, id := range []string{short, long} {
			if err := loops.Send(background(), c, id, text("start")); err != nil {
				c.Fatal(err)
			}
		}
	}, loops)
	if strings.Count(log, "unhandled messages") != 1 || !strings.Contains(log, "entity_id="+long) {
		t.Errorf("got the log %q, want one warning, for the loop that passivation has interrupted", log)
	}
}

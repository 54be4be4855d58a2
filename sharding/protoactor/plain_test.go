package protoactor_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/router"
	"github.com/asynkron/protoactor-go/scheduler"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// world is the environment of a program. It has two actors, "a" and "b".
type world struct {
	pid func(name string) *actor.PID

	mu   sync.Mutex
	seen map[string][]string
}

// see records an observation. Observations are ordered only within one observer.
func (w *world) see(observer string, what ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen[observer] = append(w.seen[observer], fmt.Sprint(what...))
}

// lifecycle returns a function that records the lifecycle messages and strings of an actor, and panics on "panic".
func (w *world) lifecycle(observer string) actor.ReceiveFunc {
	return func(ctx actor.Context) {
		switch m := ctx.Message().(type) {
		case string:
			w.see(observer, m)
			if m == "panic" {
				panic(m)
			}
		case *actor.Started, *actor.Restarting, *actor.Stopping, *actor.Stopped:
			w.see(observer, fmt.Sprintf("%T", m))
		}
	}
}

// urgent is a message for a priority mailbox.
type urgent int8

func (u urgent) GetPriority() int8 { return int8(u) }

// programs start when the actor "a" receives the text "start". Afterwards both actors are stopped.
var programs = map[string]func(w *world) *actor.Props{
	"one identity": func(w *world) *actor.Props {
		return actor.PropsFromFunc(func(ctx actor.Context) {
			switch m := ctx.Message().(type) {
			case *wrapperspb.StringValue:
				w.see("a", ctx.Self().Equal(w.pid("a")))
				ctx.Request(w.pid("b"), ctx.Self())
			case *actor.PID:
				w.see("b", m.Equal(ctx.Sender()), actor.NewPIDSet(m).Contains(w.pid("a")))
				ctx.Send(m, wrapperspb.Bool(true))
			case *wrapperspb.BoolValue:
				w.see("a", "reached")
			}
		})
	},
	"burst with replies": func(w *world) *actor.Props {
		return actor.PropsFromFunc(func(ctx actor.Context) {
			switch m := ctx.Message().(type) {
			case *wrapperspb.StringValue:
				for i := range int64(2500) {
					ctx.Request(w.pid("b"), wrapperspb.Int64(i))
				}
				reply, err := ctx.RequestFuture(w.pid("b"), wrapperspb.Int64(-1), time.Minute).Result()
				w.see("a", reply != nil, err)
			case *wrapperspb.Int64Value:
				time.Sleep(time.Millisecond)
				w.see("b", m.GetValue())
				ctx.Respond(wrapperspb.Int32(int32(m.GetValue())))
			case *wrapperspb.Int32Value:
				w.see("a", m.GetValue())
			}
		})
	},
	"timers, timeouts and continuations": func(w *world) *actor.Props {
		return actor.PropsFromFunc(func(ctx actor.Context) {
			switch m := ctx.Message().(type) {
			case *wrapperspb.StringValue:
				ctx.Send(ctx.Self(), "not protobuf")
				scheduler.NewTimerScheduler(ctx).SendOnce(time.Second, ctx.Self(), "timer")
				ctx.SetReceiveTimeout(2 * time.Second)
				ctx.ReenterAfter(actor.NewFuture(ctx.ActorSystem(), 500*time.Millisecond), func(_ any, err error) {
					w.see("a", errors.Is(err, actor.ErrTimeout))
				})
			case string:
				w.see("a", m)
			case *actor.ReceiveTimeout:
				w.see("a", "idle")
			}
		})
	},
	"supervision of a child": func(w *world) *actor.Props {
		return actor.PropsFromFunc(func(ctx actor.Context) {
			switch m := ctx.Message().(type) {
			case *wrapperspb.StringValue:
				props := actor.PropsFromFunc(func(child actor.Context) {
					w.lifecycle("child")(child)
					if child.Message() == "report" {
						child.Send(child.Parent(), child.Parent().Equal(w.pid("a")))
					}
				})
				child, _ := ctx.SpawnNamed(props, "child")
				_, err := ctx.SpawnNamed(props, "child")
				w.see("a", err, len(ctx.Children()))
				ctx.Send(child, "panic")
				ctx.Send(child, "report")
			case bool:
				w.see("a", m)
				ctx.Poison(ctx.Children()[0]) // not earlier: Terminated is a system message, and could overtake the report
			case *actor.Terminated:
				w.see("a", "terminated", len(ctx.Children()))
			}
		})
	},
	"restart with a stash": func(w *world) *actor.Props {
		stashed := false
		return actor.PropsFromFunc(func(ctx actor.Context) {
			if !ctx.Self().Equal(w.pid("a")) {
				return
			}
			w.lifecycle("a")(ctx)
			if _, ok := ctx.Message().(*wrapperspb.StringValue); ok {
				w.see("a", "start")
				if !stashed {
					stashed = true
					ctx.Stash()
					ctx.Send(ctx.Self(), "panic")
				}
			}
		})
	},
	"priority mailbox": func(w *world) *actor.Props {
		return actor.PropsFromFunc(func(ctx actor.Context) {
			switch m := ctx.Message().(type) {
			case *wrapperspb.StringValue:
				for _, u := range []urgent{1, 7, 3} {
					ctx.Send(ctx.Self(), u)
				}
			case urgent:
				w.see("a", m)
			}
		}, actor.WithMailbox(actor.UnboundedPriority()))
	},
	"middleware": func(w *world) *actor.Props {
		return actor.PropsFromFunc(func(ctx actor.Context) {
			switch ctx.Message().(type) {
			case *wrapperspb.StringValue:
				ctx.Send(w.pid("b"), wrapperspb.Bool(true))
				ctx.Send(ctx.Self(), 1)
			case *wrapperspb.BoolValue:
				w.see("b", ctx.MessageHeader().Get("from"))
			case int:
				w.see("a", ctx.MessageHeader().Get("from"))
			}
		}, actor.WithOnInit(func(ctx actor.Context) {
			if ctx.Self().Equal(w.pid("a")) {
				w.see("a", "init")
			}
		}), actor.WithSenderMiddleware(func(next actor.SenderFunc) actor.SenderFunc {
			return func(ctx actor.SenderContext, to *actor.PID, e *actor.MessageEnvelope) {
				e.SetHeader("from", "middleware")
				next(ctx, to, e)
			}
		}))
	},
	"pool that its parent stops": func(w *world) *actor.Props {
		return onText(func(ctx actor.Context, _ string) {
			pool := ctx.Spawn(router.NewBroadcastPool(1, actor.WithFunc(w.lifecycle("routee"))))
			ctx.Send(pool, "work")
			time.Sleep(time.Second) // a router does not wait for the queued messages of its routees
			ctx.Poison(pool)
		})
	},
}

func observeInPlainSystem(t *testing.T, program func(w *world) *actor.Props) map[string][]string {
	w := &world{seen: map[string][]string{}}
	synctest.Test(t, func(t *testing.T) {
		system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
		w.pid = system.NewLocalPID
		props := program(w)
		for _, name := range []string{"a", "b"} {
			if _, err := system.Root.SpawnNamed(props, name); err != nil {
				t.Fatal(err)
			}
		}
		system.Root.Send(w.pid("a"), text("start"))
		time.Sleep(30 * time.Second)
		system.Root.Poison(w.pid("a"))
		system.Root.Poison(w.pid("b"))
		time.Sleep(time.Minute)
	})
	return w.seen
}

func observeAsEntities(t *testing.T, program func(w *world) *actor.Props) map[string][]string {
	w := &world{seen: map[string][]string{}}
	actors := protoactor.NewType("actor", program(w))
	actors.PassivateAfter = 30 * time.Second
	w.pid = actors.PID
	run(t, func(c *holdfasttest.Cluster) {
		if err := actors.Send(background(), c, "a", text("start")); err != nil {
			c.Fatal(err)
		}
	}, actors)
	return w.seen
}

// The migration guide lists the differences that remain.
func TestSameAsPlainSystem(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(4)
	for name, program := range slowtest.Sorted(programs) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			want, got := observeInPlainSystem(t, program), observeAsEntities(t, program)
			if len(want) == 0 || len(got) != len(want) {
				t.Fatalf("got %d observers, want %d", len(got), len(want))
			}
			for observer := range want {
				if got, want := got[observer], want[observer]; !slices.Equal(got, want) {
					t.Errorf("%s: got %d observations %.300s\nwant %d: %.300s", observer, len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
				}
			}
		})
	}
}

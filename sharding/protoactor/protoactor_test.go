package protoactor_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/router"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

func text(s string) *wrapperspb.StringValue { return wrapperspb.String(s) }

// background replaces T.Context, which belongs to real time.
func background() context.Context { return context.Background() }

// onText returns Props of an actor that calls f for each string.
func onText(f func(ctx actor.Context, s string), options ...actor.PropsOption) *actor.Props {
	return actor.PropsFromFunc(func(ctx actor.Context) {
		if s, ok := ctx.Message().(*wrapperspb.StringValue); ok {
			f(ctx, s.GetValue())
		}
	}, options...)
}

func run(t *testing.T, f func(c *holdfasttest.Cluster), entities ...sharding.Entity) {
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: entities}, func(c *holdfasttest.Cluster) {
		time.Sleep(20 * time.Second) // an actor would lose its state in the initial rebalancing
		f(c)
		time.Sleep(time.Minute) // Proto.Actor's log throttle keeps a goroutine after a dead letter
	})
}

func request(ctx context.Context, r sharding.Router, typ *protoactor.Type, id, s string) (string, error) {
	reply, err := typ.Request(ctx, r, id, text(s))
	value, _ := reply.(*wrapperspb.StringValue)
	return value.GetValue(), err
}

func wantReply(c *holdfasttest.Cluster, typ *protoactor.Type, id, s, want string) {
	if got, err := request(background(), c, typ, id, s); got != want || err != nil {
		c.Errorf("%s: %s = %q, %v; want %q", id, s, got, err, want)
	}
}

func wantCode(ctx context.Context, c *holdfasttest.Cluster, typ *protoactor.Type, s string, code sharding.Code, part string) {
	if _, err := request(ctx, c.Node(0), typ, "a", s); sharding.CodeOf(err) != code || !strings.Contains(fmt.Sprint(err), part) {
		c.Errorf("%s: got %v; want code %v and %q", s, err, code, part)
	}
}

// lamp uses behaviors, and a child that counts and can fail.
type lamp struct {
	behavior actor.Behavior
	child    *actor.PID
}

func (l *lamp) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		l.behavior = actor.NewBehavior()
		l.behavior.Become(l.off)
		l.child = ctx.Spawn(actor.PropsFromProducer(func() actor.Actor {
			n := 0
			return actor.ReceiveFunc(func(ctx actor.Context) {
				if s, ok := ctx.Message().(*wrapperspb.StringValue); ok {
					n++
					if s.GetValue() == "child fails" {
						panic("broken child")
					}
					ctx.Respond(text(fmt.Sprint(protoactor.ID(ctx), " ", n)))
				}
			})
		}))
	case *wrapperspb.StringValue:
		switch m.GetValue() {
		case "toggle":
			l.behavior.Receive(ctx)
		case "fail":
			panic("broken lamp")
		case "stop":
			ctx.Respond(text("stopping"))
			ctx.Stop(ctx.Self())
		case "child fails":
			ctx.Send(l.child, m)
			ctx.Respond(text("sent"))
		default:
			ctx.Forward(l.child)
		}
	}
}

func (l *lamp) off(ctx actor.Context) {
	l.behavior.Become(l.on)
	ctx.Respond(text("on"))
}

func (l *lamp) on(ctx actor.Context) {
	l.behavior.Become(l.off)
	ctx.Respond(text("off"))
}

type postCounter struct{ atomic.Int64 }

func (p *postCounter) MessagePosted(any) { p.Add(1) }
func (*postCounter) MessageReceived(any) {}
func (*postCounter) MailboxStarted()     {}
func (*postCounter) MailboxEmpty()       {}

func TestBehaviorsChildrenAndSupervision(t *testing.T) {
	slowtest.Skip(t)
	var posted postCounter
	resume := actor.NewOneForOneStrategy(10, time.Minute, func(any) actor.Directive { return actor.ResumeDirective })
	filter := func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, e *actor.MessageEnvelope) {
			if s, ok := e.Message.(*wrapperspb.StringValue); !ok || s.GetValue() != "filtered" {
				next(ctx, e)
			}
		}
	}
	lamps := protoactor.NewType("lamp", actor.PropsFromProducer(func() actor.Actor { return &lamp{} },
		actor.WithSupervisor(resume), actor.WithReceiverMiddleware(filter), actor.WithMailbox(actor.Unbounded(&posted))))
	run(t, func(c *holdfasttest.Cluster) {
		for _, id := range []string{"a", "tenant/b#1 %ü"} {
			wantReply(c, lamps, id, "toggle", "on")
			wantReply(c, lamps, id, "count", id+" 1")
			wantReply(c, lamps, id, "child fails", "sent")
			wantReply(c, lamps, id, "count", id+" 3") // resumed, not restarted
		}

		start := time.Now()
		if err := lamps.Send(background(), c.Node(0), "a", text("filtered")); err != nil {
			c.Fatal(err)
		}
		wantCode(background(), c, lamps, "fail", sharding.Failed, "broken lamp")
		if took := time.Since(start); took > time.Second {
			c.Errorf("a message that middleware dropped delayed the next one by %v", took)
		}

		wantReply(c, lamps, "a", "count", "a 1") // restarted with a new child
		for range 20 {
			wantReply(c, lamps, "a", "toggle", "on")
			wantReply(c, lamps, "a", "stop", "stopping")
		}
	}, lamps)
	if posted.Load() == 0 {
		t.Error("the mailbox of the Props was not used")
	}
}

func TestErrors(t *testing.T) {
	slowtest.Skip(t)
	actors := protoactor.NewType("actor", onText(func(ctx actor.Context, s string) {
		switch s {
		case "error":
			ctx.Respond(errors.New("no such order"))
		case "struct":
			ctx.Respond(struct{}{})
		case "stop":
			ctx.Stop(ctx.Self())
		}
	}))
	broken := protoactor.NewType("broken", actor.PropsFromProducer(func() actor.Actor { panic("no database") }))
	run(t, func(c *holdfasttest.Cluster) {
		wantCode(background(), c, actors, "error", sharding.Failed, "no such order")
		wantCode(background(), c, actors, "struct", sharding.Failed, "must be a protobuf message")
		wantCode(background(), c, actors, "stop", sharding.Lost, "stopped without a reply")
		wantCode(background(), c, actors, "silence", sharding.Timeout, "")
		wantCode(background(), c, broken, "anything", sharding.Failed, "no database")
		for _, message := range []proto.Message{nil, (*wrapperspb.StringValue)(nil)} {
			if err := actors.Send(background(), c, "a", message); sharding.CodeOf(err) != sharding.Malformed {
				c.Errorf("sending %#v: got %v; want Malformed", message, err)
			}
		}
	}, actors, broken)
}

func TestInvalidTypes(t *testing.T) {
	props := onText(func(actor.Context, string) {})
	codec, transfer := protoactor.NewType("a", props), protoactor.NewType("a", props)
	codec.Codec, transfer.Handoff = sharding.DefaultCodec{}, sharding.HandoffTransfer
	for part, typ := range map[string]*protoactor.Type{
		"must not be nil": protoactor.NewType("a", nil), "router": protoactor.NewType("a", router.NewRoundRobinPool(2)),
		"Codec": codec, "HandoffTransfer": transfer,
	} {
		if err := typ.Definition().WithDefaults().Validate(); !strings.Contains(fmt.Sprint(err), part) {
			t.Errorf("got %v; want an error about %q", err, part)
		}
	}
}

func TestRouterAsChild(t *testing.T) {
	slowtest.Skip(t)
	worker := actor.WithFunc(func(ctx actor.Context) {
		if s, ok := ctx.Message().(*wrapperspb.StringValue); ok {
			ctx.Respond(s)
		}
	})
	pools := protoactor.NewType("pool", actor.PropsFromProducer(func() actor.Actor {
		var pool *actor.PID
		return actor.ReceiveFunc(func(ctx actor.Context) {
			switch ctx.Message().(type) {
			case *actor.Started:
				pool = ctx.Spawn(router.NewRoundRobinPool(3, worker))
			case *wrapperspb.StringValue:
				ctx.Forward(pool)
			}
		})
	}))
	run(t, func(c *holdfasttest.Cluster) {
		for i := range 5 {
			wantReply(c, pools, "a", fmt.Sprint(i), fmt.Sprint(i))
		}
	}, pools)
}

func TestCommandRunsOnce(t *testing.T) {
	slowtest.Skip(t)
	var handled atomic.Int64
	actors := protoactor.NewType("actor", onText(func(ctx actor.Context, _ string) {
		n := handled.Add(1)
		ctx.ReenterAfter(actor.NewFuture(ctx.ActorSystem(), time.Second), func(any, error) { ctx.Respond(text(fmt.Sprint(n))) })
	}))
	run(t, func(c *holdfasttest.Cluster) {
		ctx := sharding.CommandID(background(), "first")
		repeat := func() {
			if got, err := request(ctx, c, actors, "a", "pay"); got != "1" || err != nil {
				c.Errorf("got %q, %v; want the first reply", got, err)
			}
		}
		var callers sync.WaitGroup
		for range 3 { // while the reply is outstanding
			callers.Go(repeat)
		}
		callers.Wait()
		repeat()
		wantCode(ctx, c, actors, "refund", sharding.CommandReused, "first")
	}, actors)
}

func TestReplyLimit(t *testing.T) {
	slowtest.Skip(t)
	actors := protoactor.NewType("actor", onText(func(ctx actor.Context, s string) {
		if s == "ping" {
			ctx.Respond(text("pong"))
		}
	}))
	actors.Mailbox = 3
	run(t, func(c *holdfasttest.Cluster) {
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() { wantCode(background(), c, actors, "silence", sharding.Timeout, "") })
		}
		time.Sleep(time.Second)
		wantCode(background(), c, actors, "ping", sharding.Overloaded, "3 requests")
		callers.Wait()
		time.Sleep(time.Second)
		wantReply(c, actors, "a", "ping", "pong")
	}, actors)
}

func TestOrderBetweenActors(t *testing.T) {
	slowtest.Skip(t)
	const messages = 60
	var mu sync.Mutex
	got := map[string][]string{}
	record := func(key, s string) {
		mu.Lock()
		defer mu.Unlock()
		got[key] = append(got[key], s)
	}
	sinks := protoactor.NewType("sink", onText(func(ctx actor.Context, s string) {
		record(protoactor.ID(ctx), ctx.MessageHeader().Get("trace")+s)
		ctx.Respond(text("ack"))
	}))
	trace := func(next actor.SenderFunc) actor.SenderFunc {
		return func(ctx actor.SenderContext, to *actor.PID, e *actor.MessageEnvelope) {
			e.SetHeader("trace", "t")
			next(ctx, to, e)
		}
	}
	sources := protoactor.NewType("source", onText(func(ctx actor.Context, s string) {
		if s == "ack" {
			record("acks", s)
			return
		}
		sink := sinks.PID(s)
		var futures []interface{ Wait() error }
		for i := 0; i < messages; i += 3 {
			futures = append(futures, ctx.RequestFuture(sink, text(fmt.Sprint(i)), time.Second))
			ctx.Send(sink, text(fmt.Sprint(i+1)))
			ctx.Request(sink, text(fmt.Sprint(i+2)))
		}

		var errs []error
		for _, f := range futures {
			errs = append(errs, f.Wait())
		}
		errs = append(errs, ctx.RequestFuture(sink, "not protobuf", time.Second).Wait())
		ctx.Respond(text(errors.Join(errs...).Error()))
	}, actor.WithSenderMiddleware(trace)))
	var want []string
	for i := range messages {
		want = append(want, fmt.Sprint("t", i))
	}

	ids := strings.Fields("a b c d e f")
	run(t, func(c *holdfasttest.Cluster) {
		for _, id := range ids {
			wantReply(c, sources, "source", id, actor.ErrDeadLetter.Error())
		}
	}, sinks, sources)
	for _, id := range ids {
		if !slices.Equal(got[id], want) {
			t.Errorf("%s received %v; want %v", id, got[id], want)
		}
	}

	if n, want := len(got["acks"]), len(ids)*messages/3; n != want {
		t.Errorf("the source received %d replies; want %d", n, want)
	}
}

// Context.Self of an entity can be sent to other nodes.
func TestSelfOnAnotherNode(t *testing.T) {
	slowtest.Skip(t)
	var notified atomic.Int64
	rooms := protoactor.NewType("room", actor.PropsFromFunc(func(ctx actor.Context) {
		if member, ok := ctx.Message().(*actor.PID); ok {
			ctx.Send(member, text("welcome"))
		}
	}))
	members := protoactor.NewType("member", onText(func(ctx actor.Context, s string) {
		if s == "welcome" {
			notified.Add(1)
			return
		}
		ctx.Send(rooms.PID(s), ctx.Self())
		ctx.Respond(text("joining"))
	}))
	run(t, func(c *holdfasttest.Cluster) {
		for i := range 12 {
			wantReply(c, members, fmt.Sprint(i), "lobby", "joining")
		}
	}, rooms, members)
	if notified.Load() != 12 {
		t.Errorf("%d of 12 members were notified", notified.Load())
	}
}

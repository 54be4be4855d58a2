package protoactor_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/persistence"
	"github.com/asynkron/protoactor-go/router"
	"github.com/asynkron/protoactor-go/scheduler"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// sharedProvider stands for a database that all nodes use.
type sharedProvider struct{ persistence.ProviderState }

func (p sharedProvider) GetState() persistence.ProviderState { return p.ProviderState }

// diary replies with all strings that it has ever received.
type diary struct {
	persistence.Mixin

	all string
}

func (d *diary) Receive(ctx actor.Context) {
	if s, ok := ctx.Message().(*wrapperspb.StringValue); ok {
		d.all += s.GetValue()
		if !d.Recovering() {
			ctx.Respond(text(d.all))
			d.PersistReceive(s)
		}
	}
}

func diaryProps() *actor.Props {
	return actor.PropsFromProducer(func() actor.Actor { return &diary{} },
		actor.WithReceiverMiddleware(persistence.Using(sharedProvider{persistence.NewInMemoryProvider(100)})))
}

// parentOf returns Props of an actor that forwards strings to a named child. On "hang" it calls hang instead.
func parentOf(child *actor.Props, hang func()) *actor.Props {
	return actor.PropsFromFunc(func(ctx actor.Context) {
		switch m := ctx.Message().(type) {
		case *actor.Started:
			if _, err := ctx.SpawnNamed(child, "child"); err != nil {
				panic(err)
			}
		case *wrapperspb.StringValue:
			if m.GetValue() == "hang" {
				hang()
				return
			}
			ctx.Forward(ctx.Children()[0])
		}
	})
}

func TestPersistencePlugin(t *testing.T) {
	slowtest.Skip(t)
	direct, nested := protoactor.NewType("direct", diaryProps()), protoactor.NewType("nested", parentOf(diaryProps(), nil))
	run(t, func(c *holdfasttest.Cluster) {
		all := ""
		write := func(s string) {
			all += s
			wantReply(c, direct, "a/b", s, all)
			wantReply(c, nested, "a/b", s, all)
		}
		write("first")
		time.Sleep(5 * time.Minute)
		write(", passivated")
		for i := range 3 {
			c.Replace(i)
			write(", moved")
		}
	}, direct, nested)
}

// The children of an abandoned actor still have their names when the next actor starts.
func TestChildrenOfAbandonedActor(t *testing.T) {
	slowtest.Skip(t)
	var release chan struct{}
	hang := func() { <-release }
	plain := protoactor.NewType("plain", parentOf(onText(func(ctx actor.Context, s string) { ctx.Respond(text(s)) }), hang))
	persistent := protoactor.NewType("persistent", parentOf(diaryProps(), hang))
	run(t, func(c *holdfasttest.Cluster) {
		release = make(chan struct{})
		for name, typ := range map[string]*protoactor.Type{"plain": plain, "persistent": persistent} {
			wantReply(c, typ, "a", "x", "x")
			if err := typ.Send(background(), c, "a", text("hang")); err != nil {
				c.Fatal(err)
			}
			time.Sleep(time.Minute)
			freed := false
			for i := range 3 {
				_, err := c.Node(i).FreeEntity(background(), name, "a", false)
				freed = freed || err == nil
			}
			if !freed {
				c.Fatal("no node has freed the entity")
			}
		}

		wantReply(c, plain, "a", "y", "y")
		wantCode(background(), c, persistent, "y", sharding.Failed, "abandoned actor")
		close(release)
		time.Sleep(time.Minute)
		wantReply(c, plain, "a", "z", "z")
		wantReply(c, persistent, "a", "z", "xz")
	}, plain, persistent)
}

func TestSelfAfterPassivation(t *testing.T) {
	slowtest.Skip(t)
	var self atomic.Pointer[actor.PID]
	var starts, received atomic.Int64
	var stop chan struct{}
	sleepers := protoactor.NewType("sleeper", actor.PropsFromFunc(func(ctx actor.Context) {
		switch ctx.Message().(type) {
		case *actor.Started:
			starts.Add(1)
			self.Store(ctx.Self())
			// Canceling the scheduler's SendRepeatedly is a data race in Proto.Actor.
			timers, pid := scheduler.NewTimerScheduler(ctx), ctx.Self()
			go func() {
				for {
					cancel := timers.SendOnce(time.Second, pid, wrapperspb.Bool(true))
					select {
					case <-stop:
						cancel()
						return
					case <-time.After(2 * time.Second):
					}
				}
			}()
		case *wrapperspb.StringValue:
			received.Add(1)
		}
	}))
	sleepers.PassivateAfter = 5 * time.Second
	wakers := protoactor.NewType("waker", onText(func(ctx actor.Context, s string) { ctx.Send(self.Load(), text(s)) }))
	run(t, func(c *holdfasttest.Cluster) {
		stop = make(chan struct{})
		defer close(stop)
		for i, typ := range []*protoactor.Type{sleepers, wakers} {
			if err := typ.Send(background(), c, "a", text("wake up")); err != nil {
				c.Fatal(err)
			}
			time.Sleep(time.Minute)
			// The timer that the actor has left behind must not start the entity again.
			if want := int64(i + 1); starts.Load() != want || received.Load() != want {
				c.Errorf("got %d starts and %d messages, want %d of each", starts.Load(), received.Load(), want)
			}
		}
	}, sleepers, wakers)
}

func TestRouteesStopWithEntity(t *testing.T) {
	slowtest.Long(t)
	var routees atomic.Int64
	worker := func(ctx actor.Context) {
		switch m := ctx.Message().(type) {
		case *actor.Started:
			routees.Add(1)
		case *actor.Stopped:
			routees.Add(-1)
		case *wrapperspb.StringValue:
			ctx.Respond(m)
		}
	}
	jobs := protoactor.NewType("job", parentOf(router.NewRoundRobinPool(3, actor.WithFunc(worker)), nil))
	run(t, func(c *holdfasttest.Cluster) {
		for range 2 {
			wantReply(c, jobs, "a", "work", "work")
			time.Sleep(5 * time.Minute)
			if n := routees.Load(); n != 0 {
				c.Errorf("%d routees are running after passivation", n)
			}
		}
	}, jobs)
}

// Actors on all nodes send more than the receiver's mailbox holds, and their nodes are then replaced.
func TestBurstBetweenActors(t *testing.T) {
	slowtest.Skip(t)
	const senders, messages = 6, 400
	var mu sync.Mutex
	next := map[string]int64{}
	sinks := protoactor.NewType("sink", actor.PropsFromFunc(func(ctx actor.Context) {
		time.Sleep(100 * time.Microsecond)
		mu.Lock()
		defer mu.Unlock()
		switch m := ctx.Message().(type) {
		case *wrapperspb.Int64Value:
			if from := ctx.Sender().GetId(); m.GetValue() == next[from] {
				next[from]++
			}
		case *wrapperspb.StringValue:
			ctx.Respond(text(fmt.Sprint(next[m.GetValue()])))
		}
	}))
	sinks.Mailbox = 100
	sources := protoactor.NewType("source", onText(func(ctx actor.Context, s string) {
		for i := range int64(messages) {
			ctx.Request(sinks.PID("main"), wrapperspb.Int64(i))
		}
		if s == "count" { // a call through the router must not overtake the messages
			s, _ = request(background(), protoactor.Router(ctx), sinks, "main", ctx.Self().GetId())
		}
		ctx.Respond(text(s))
	}))
	run(t, func(c *holdfasttest.Cluster) {
		wantReply(c, sources, "counting", "count", fmt.Sprint(messages))
		for node := range 3 {
			for i := range senders {
				wantReply(c, sources, fmt.Sprint(node, i), "send", "send")
			}
			c.Replace(node)
			time.Sleep(20 * time.Second)
		}
	}, sinks, sources)
	for from, n := range next {
		if n != messages {
			t.Errorf("%s: got %d messages in order, want %d", from, n, messages)
		}
	}

	if len(next) != 3*senders+1 {
		t.Errorf("got messages from %d senders, want %d", len(next), 3*senders+1)
	}
}

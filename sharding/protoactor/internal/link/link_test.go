package link

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
	pb "github.com/holdfast-go/holdfast/proto/protoactor/v1"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	nodeA = member.Node{ID: "a", Addr: "10.0.0.1:1"}
	nodeB = member.Node{ID: "b", Addr: "[fd00::2]:1"}
)

func newSystem() *actor.ActorSystem {
	return actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
}

func start(ctx context.Context, network *remotetest.Network, self member.Node) *Link {
	transport := network.NodeWith(self, remote.Bounds{QueueLen: 8}) //nolint:contextcheck // a constructor
	l := newLink(newSystem(), transport)
	go func() { _ = transport.Run(ctx) }()
	return l
}

func connect(a, b *Link) {
	table := sharding.TableView{Members: []member.Member{{Node: a.transport.Self(), Status: member.Up}, {Node: b.transport.Self(), Status: member.Up}}}
	a.TableReset(table)
	b.TableReset(table)
}

func run(t *testing.T, test func(t *testing.T, network *remotetest.Network, a, b *Link)) {
	synctest.Test(t, func(t *testing.T) {
		network := remotetest.NewNetwork(1)
		a, b := start(t.Context(), network, nodeA), start(t.Context(), network, nodeB)
		connect(a, b)
		test(t, network, a, b)
		time.Sleep(time.Minute) // for Proto.Actor's log throttle
	})
}

// spawn returns a PID that does not refer to the local process.
func spawn(l *Link, receive actor.ReceiveFunc) *actor.PID {
	return DecodePID(EncodePID(l.system.Root.Spawn(actor.PropsFromFunc(receive))))
}

// watchFrom counts the Terminated messages for who.
func watchFrom(l *Link, who *actor.PID) *atomic.Int64 {
	var count atomic.Int64
	spawn(l, func(ctx actor.Context) {
		switch ctx.Message().(type) {
		case *actor.Started:
			ctx.Watch(who)
		case *actor.Terminated:
			count.Add(1)
		}
	})
	time.Sleep(time.Second)
	return &count
}

func TestFullLane(t *testing.T) {
	run(t, func(t *testing.T, network *remotetest.Network, a, b *Link) {
		var next atomic.Int64
		pid := spawn(b, func(ctx actor.Context) {
			if m, ok := ctx.Message().(*wrapperspb.Int64Value); ok {
				next.CompareAndSwap(m.GetValue(), m.GetValue()+1)
			}
		})
		network.Cut(nodeA, nodeB)
		for i := range int64(1000) {
			if i == 8 {
				if err := a.system.Root.RequestFuture(pid, &actor.Touch{}, time.Minute).Wait(); !errors.Is(err, actor.ErrDeadLetter) {
					t.Errorf("got %v while the lane stayed full, want a dead letter", err)
				}
				time.AfterFunc(time.Second, network.Heal)
			}
			a.system.Root.Send(pid, wrapperspb.Int64(i))
		}

		time.Sleep(time.Second)
		if got := next.Load(); got != 1000 {
			t.Errorf("got %d messages in order, want 1000", got)
		}
	})
}

// A blocked event subscriber uses limited memory, and delays no other messages.
func TestFullInbox(t *testing.T) {
	run(t, func(t *testing.T, _ *remotetest.Network, a, b *Link) {
		var received atomic.Int64
		unblock := make(chan struct{})
		b.system.EventStream.Subscribe(func(any) {
			<-unblock
			received.Add(1)
		})
		const fit = 8
		events, event := actor.NewPID(nodeB.Addr, "eventstream"), wrapperspb.Bytes(make([]byte, maxInboxBytes/fit-1000))
		for range fit {
			a.system.Root.Send(events, event)
		}
		if err := a.system.Root.RequestFuture(events, event, time.Minute).Wait(); !errors.Is(err, actor.ErrDeadLetter) {
			t.Errorf("got %v, want a dead letter", err)
		}
		if err := a.system.Root.RequestFuture(spawn(b, func(actor.Context) {}), &actor.Touch{}, time.Minute).Wait(); err != nil {
			t.Errorf("a request to an actor: %v", err)
		}

		close(unblock)
		synctest.Wait()
		a.system.Root.Send(events, event)
		time.Sleep(time.Second)
		if got := received.Load(); got != fit+1 {
			t.Errorf("got %d events, want %d", got, fit+1)
		}
	})
}

func TestWatchAcrossBrokenConnection(t *testing.T) {
	run(t, func(t *testing.T, network *remotetest.Network, a, b *Link) {
		early, late, alive := spawn(b, func(actor.Context) {}), spawn(b, func(actor.Context) {}), spawn(b, func(actor.Context) {})
		ofEarly, ofAlive := watchFrom(a, early), watchFrom(a, alive)
		network.Cut(nodeA, nodeB)
		b.system.Root.Stop(b.system.NewLocalPID(early.GetId()))
		ofLate := watchFrom(a, late)
		time.Sleep(time.Minute)
		network.Heal()
		time.Sleep(time.Minute)
		b.system.Root.Stop(b.system.NewLocalPID(late.GetId()))
		time.Sleep(time.Second)
		if got, want := [3]int64{ofEarly.Load(), ofLate.Load(), ofAlive.Load()}, [3]int64{1, 1, 0}; got != want {
			t.Errorf("got %v terminations, want %v", got, want)
		}
		if err := a.system.Root.StopFuture(alive).Wait(); err != nil {
			t.Errorf("stopping an actor on another node: %v", err)
		}
	})
}

func TestRestartAtSameAddress(t *testing.T) {
	run(t, func(t *testing.T, network *remotetest.Network, a, b *Link) {
		old := actor.NewFuture(b.system, time.Minute).PID()
		terminated := watchFrom(a, spawn(b, func(actor.Context) {}))
		network.Kill(nodeB)
		b = start(t.Context(), network, member.Node{ID: "b2", Addr: nodeB.Addr})
		connect(a, b)
		future := actor.NewFuture(b.system, time.Minute)
		a.system.Root.Send(old, wrapperspb.String("old"))
		a.system.Root.Send(future.PID(), wrapperspb.String("new"))
		reply, err := future.Result()
		synctest.Wait()
		if got, _ := reply.(*wrapperspb.StringValue); got.GetValue() != "new" || terminated.Load() != 1 {
			t.Errorf("got %v, %v and %d terminations, want the new reply and 1", reply, err, terminated.Load())
		}
	})
}

func FuzzReceive(f *testing.F) {
	for _, name := range []string{"actor.Watch", "actor.Terminated", "actor.Stop", "unknown"} {
		seed, _ := proto.Marshal(&pb.Envelope{Type: name, Target: &pb.PID{Address: nodeA.Addr, Id: "$watches"}})
		f.Add(seed)
	}
	l := newLink(newSystem(), remotetest.NewNetwork(1).Node(nodeA))
	f.Fuzz(func(t *testing.T, payload []byte) {
		l.receive(remote.Message{Payload: payload})
		replies := 0
		l.receive(remote.Message{Payload: payload, Reply: func([]byte, error) { replies++ }})
		if replies != 1 {
			t.Errorf("got %d replies, want 1", replies)
		}
	})
}

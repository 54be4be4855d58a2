//go:build system

package grain_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

type newsCounter struct{ atomic.Int64 }

func (n *newsCounter) receive(ctx actor.Context) {
	if text(ctx.Message()) == "news" {
		n.Add(1)
	}
}

// publish sends a message to each of the first topics, and returns the number of deliveries.
func (n *newsCounter) publish(c *holdfasttest.Cluster, from *cluster.Cluster, topics int) int64 {
	for i := range topics {
		if _, err := from.Publisher().Publish(c.Context(), fmt.Sprint(i), wrapperspb.String("news")); err != nil {
			c.Error(err)
		}
	}
	time.Sleep(10 * time.Second)
	return n.Swap(0)
}

// Subscriptions survive a move. A crash loses them only without a journal, and then causes a warning.
func TestSubscriptionsAfterFaults(t *testing.T) {
	const topics = 20
	for _, test := range []struct{ journal, crash bool }{{true, true}, {false, false}, {false, true}} {
		var news newsCounter
		g := grain.New(kind("reader", news.receive))
		entities := g.Entities()
		if last := len(entities) - 1; !test.journal {
			entities[last] = struct{ sharding.Entity }{entities[last]} // a simulated node always has a journal
		}

		lost := test.crash && !test.journal
		var log bytes.Buffer
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: entities, Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(c *holdfasttest.Cluster) {
			first := g.Cluster(c.Node(0))
			for i := range topics {
				topic, gone := fmt.Sprint(i), first.Get("gone", "reader")
				_, grainErr := first.SubscribeByClusterIdentity(topic, cluster.NewClusterIdentity(topic, "reader"))
				_, pidErr := first.SubscribeByPid(topic, first.Get("p/"+topic, "reader"))
				_, actorErr := first.SubscribeWithReceive(topic, news.receive)
				_, goneErr := first.SubscribeByPid(topic, gone)
				_, cancelErr := first.UnsubscribeByPid(topic, gone)
				if err := errors.Join(grainErr, pidErr, actorErr, goneErr, cancelErr); err != nil {
					c.Fatal(err)
				}
			}

			if test.crash {
				c.Kill(2)
				time.Sleep(20 * time.Second)
			}
			c.Replace(1)
			if got := news.publish(c, first, topics); (got != 3*topics) != lost {
				c.Errorf("%+v: %d of %d subscriptions remain", test, got, 3*topics)
			}
		})
		if warned := strings.Contains(log.String(), "topic subscriptions"); warned != lost {
			t.Errorf("%+v: got the warning: %v, want %v", test, warned, lost)
		}
	}
}

// A topic loads multiple pages of subscribers, even if the store is down when it starts.
func TestLargeTopicRestart(t *testing.T) {
	var news newsCounter
	run(t, grain.New(), func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		for range 600 {
			if _, err := at(0).SubscribeWithReceive("0", news.receive); err != nil {
				c.Fatal(err)
			}
		}
		at(0).ActorSystem.Root.Poison(at(0).Get("0", cluster.TopicActorKind))
		time.Sleep(3 * time.Minute)
		c.StoreDown(15 * time.Second)
		at(0).Get("0", cluster.TopicActorKind)
		time.Sleep(25 * time.Second)
		if got := news.publish(c, at(1), 1); got != 600 {
			c.Errorf("got %d deliveries, want 600", got)
		}
	})
}

func TestSubscriberStopsItself(t *testing.T) {
	var news newsCounter
	g := grain.New(kind("reader", func(ctx actor.Context) {
		news.receive(ctx)
		if text(ctx.Message()) == "news" {
			ctx.Stop(ctx.Self())
		}
	}))
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		if _, err := at(0).SubscribeByClusterIdentity("0", cluster.NewClusterIdentity("a", "reader")); err != nil {
			c.Fatal(err)
		}
		if got := news.publish(c, at(1), 1); got != 1 {
			c.Errorf("got %d deliveries, want 1", got)
		}
	})
}

// Slow grains receive every message in order, while they and their topics move.
func TestPublishDuringUpdate(t *testing.T) {
	var sent, received [10]atomic.Int64
	g := grain.New(kind("reader", func(ctx actor.Context) {
		if m, ok := ctx.Message().(*wrapperspb.Int64Value); ok {
			time.Sleep(30 * time.Millisecond)
			received[len(cluster.GetClusterIdentity(ctx).GetIdentity())-1].CompareAndSwap(m.GetValue()-1, m.GetValue())
		}
	}))
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		first := at(0)
		for i := range sent {
			if _, err := first.SubscribeByClusterIdentity(fmt.Sprint(i), cluster.NewClusterIdentity(strings.Repeat("r", i+1), "reader")); err != nil {
				c.Fatal(err)
			}
		}

		during(len(sent), func(i int) {
			if _, err := first.Publisher().Publish(c.Context(), fmt.Sprint(i), wrapperspb.Int64(sent[i].Add(1))); err != nil {
				c.Error(err)
			}
		}, func() {
			c.Replace(1)
			c.Replace(2)
		})
		time.Sleep(20 * time.Second)
		for i := range sent {
			if got, want := received[i].Load(), sent[i].Load(); got != want {
				c.Errorf("topic %d: got %d messages in order, want %d", i, got, want)
			}
		}
	})
}

//go:build system

package grain_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

const (
	droppedWarning = "confirmed publications are dropped"
	growthWarning  = "backlog of a topic keeps growing"
)

// runLogged is like run, but passes the cluster of node 0, and returns the log of all nodes.
func runLogged(t *testing.T, g *grain.Grains, test func(c *holdfasttest.Cluster, front *cluster.Cluster)) string {
	t.Helper()
	var logs bytes.Buffer
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: g.Entities(), Logger: slog.New(slog.NewTextHandler(&logs, nil))}, func(c *holdfasttest.Cluster) {
		time.Sleep(5 * time.Second)
		test(c, g.Cluster(c.Node(0)))
		time.Sleep(2 * time.Second) // for Proto.Actor's log throttle
	})
	return logs.String()
}

// findID returns an ID of the kind that the given node owns.
func findID(c *holdfasttest.Cluster, name string, node int) string {
	for i := 0; ; i++ {
		if fmt.Sprint(c.Node(0).Owner(name, strconv.Itoa(i))) == string(c.Node(node).Self().ID) {
			return strconv.Itoa(i)
		}
	}
}

// meters are slow subscribers. A meter subscribes with its own PID when it receives the name of a topic.
type meters struct {
	*grain.Grains

	mu sync.Mutex
	// received has the serial numbers that each meter has handled.
	received map[string][]uint32
}

func newMeters(work time.Duration) *meters {
	m := &meters{received: map[string][]uint32{}}
	m.Grains = grain.New(kind("meter", func(ctx actor.Context) {
		switch message := ctx.Message().(type) {
		case *wrapperspb.StringValue:
			if _, err := cluster.GetCluster(ctx.ActorSystem()).SubscribeByPid(message.GetValue(), ctx.Self()); err == nil {
				ctx.Respond(message)
			}
		case *actor.PID: // used as a number with padding
			time.Sleep(work)
			m.mu.Lock()
			defer m.mu.Unlock()
			m.received[protoactor.ID(ctx)] = append(m.received[protoactor.ID(ctx)], message.GetRequestId())
		}
	}))
	return m
}

func (m *meters) subscribe(c *holdfasttest.Cluster, id, topic string) {
	if _, err := m.Cluster(c.Node(0)).Request(id, "meter", wrapperspb.String(topic)); err != nil {
		c.Fatal(err)
	}
}

// publish publishes count messages of the given size, whose serial numbers start at first.
func (m *meters) publish(c *holdfasttest.Cluster, topic string, first, count, size int) {
	for i := range count {
		message := &actor.PID{RequestId: uint32(first + i), Id: strings.Repeat("x", size)}
		if _, err := m.Cluster(c.Node(0)).Publisher().Publish(c.Context(), topic, message); err != nil {
			c.Fatal(err)
		}
	}
}

// checkDeliveries checks the total number of deliveries, and their order.
func (m *meters) checkDeliveries(c *holdfasttest.Cluster, least, most int) {
	m.mu.Lock()
	defer m.mu.Unlock()

	total := 0
	for id, serials := range m.received {
		total += len(serials)
		if !slices.IsSorted(serials) {
			c.Errorf("meter %s: got the order %v", id, serials)
		}
	}

	if total < least || total > most {
		c.Errorf("got %d deliveries, want %d to %d", total, least, most)
	}
}

// A topic moves promptly, although its subscribers are waiting to publish to it.
func TestChatDuringUpdate(t *testing.T) {
	const rooms, seats, lines = 10, 3, 12
	var heard atomic.Int64
	g := grain.New(kind("user", func(ctx actor.Context) {
		switch m := ctx.Message().(type) {
		case *wrapperspb.StringValue:
			time.Sleep(200 * time.Millisecond)
			if _, err := cluster.GetCluster(ctx.ActorSystem()).Publisher().Publish(context.Background(), m.GetValue(), &emptypb.Empty{}); err == nil {
				ctx.Respond(m)
			}
		case *emptypb.Empty:
			heard.Add(1)
		}
	}))

	runLogged(t, g, func(c *holdfasttest.Cluster, front *cluster.Cluster) {
		for i := range rooms * seats {
			if _, err := front.SubscribeByClusterIdentity(fmt.Sprint("room", i/seats), cluster.NewClusterIdentity(fmt.Sprint(i), "user")); err != nil {
				c.Fatal(err)
			}
		}

		var users sync.WaitGroup
		for i := range rooms * seats {
			users.Go(func() {
				time.Sleep(time.Duration(i) * 33 * time.Millisecond)
				for range lines {
					if _, err := front.Request(fmt.Sprint(i), "user", wrapperspb.String(fmt.Sprint("room", i/seats)), cluster.WithTimeout(2*time.Second)); err != nil {
						c.Error(err)
					}
					time.Sleep(800 * time.Millisecond)
				}
			})
		}

		for _, node := range []int{1, 2} {
			time.Sleep(3 * time.Second)
			c.Replace(node)
		}
		users.Wait()

		time.Sleep(3 * time.Second)
		if got, want := heard.Load(), int64(rooms*seats*lines*seats); got != want {
			c.Errorf("got %d deliveries, want %d", got, want)
		}
	})
}

// An ordinary subscriber on the topic's node does not stall the move either, and the shutdown waits for it.
func TestActorPublishesToMovingTopic(t *testing.T) {
	g := grain.New()
	runLogged(t, g, func(c *holdfasttest.Cluster, front *cluster.Cluster) {
		var published atomic.Bool
		host, topic := g.Cluster(c.Node(1)), findID(c, cluster.TopicActorKind, 1)
		_, err := host.SubscribeWithReceive(topic, func(ctx actor.Context) {
			if text(ctx.Message()) == "question" {
				time.Sleep(1500 * time.Millisecond)
				_, err := host.Publisher().Publish(c.Context(), topic, &emptypb.Empty{}, cluster.WithTimeout(time.Second))
				published.Store(err == nil)
			}
		})
		if err != nil {
			c.Fatal(err)
		}

		if _, err := front.Publisher().Publish(c.Context(), topic, wrapperspb.String("question")); err != nil {
			c.Fatal(err)
		}
		c.Replace(1)
		if !published.Load() {
			c.Error("the subscriber could not publish within a second")
		}
	})
}

// A backlog survives the moves of its topic, and later publications do not overtake it.
func TestBacklogDuringUpdate(t *testing.T) {
	const topics, burst, later = 10, 100, 20
	m := newMeters(100 * time.Millisecond)
	logs := runLogged(t, m.Grains, func(c *holdfasttest.Cluster, _ *cluster.Cluster) {
		var publishers sync.WaitGroup
		for i := range topics {
			m.subscribe(c, fmt.Sprint(i), fmt.Sprint("site", i))
			publishers.Go(func() {
				m.publish(c, fmt.Sprint("site", i), 0, burst, 0)
				for serial := range later {
					time.Sleep(time.Second)
					m.publish(c, fmt.Sprint("site", i), burst+serial, 1, 0)
				}
			})
		}

		time.Sleep(time.Second)
		c.Replace(1)
		c.Replace(2)
		publishers.Wait()
		time.Sleep(3 * time.Second)
		m.checkDeliveries(c, topics*(burst+later), topics*(burst+later))
	})

	if strings.Contains(logs, droppedWarning) || strings.Contains(logs, growthWarning) {
		t.Error("got a warning about a healthy backlog")
	}
}

// A backlog that outlasts the shutdown is logged. It neither fails the shutdown nor blocks the topic.
func TestBacklogOutlastsShutdown(t *testing.T) {
	m := newMeters(time.Second)
	var topic string
	logs := runLogged(t, m.Grains, func(c *holdfasttest.Cluster, _ *cluster.Cluster) {
		topic = findID(c, cluster.TopicActorKind, 1)
		id, leaving := findID(c, "meter", 0), c.Node(1)
		m.subscribe(c, id, topic)
		for i := range 35 {
			m.publish(c, topic, 10*i, 10, 0)
			time.Sleep(time.Second)
		}

		time.AfterFunc(10*time.Second, func() { m.publish(c, topic, 1000, 1, 0) })
		c.Replace(1)
		if err := leaving.Shutdown(c.Context()); err != nil {
			c.Errorf("the shutdown has failed: %v", err)
		}

		time.Sleep(10 * time.Second)
		m.checkDeliveries(c, 50, 150)
		m.mu.Lock()
		defer m.mu.Unlock()
		if !slices.Contains(m.received[id], 1000) {
			c.Error("the publication after the move has not arrived")
		}
	})

	for _, want := range []string{droppedWarning, growthWarning} {
		if got := strings.Count(logs, want); got != 1 {
			t.Errorf("got the warning %q %d times, want once", want, got)
		}
	}
}

// The last node logs the publications that it cannot deliver.
func TestBacklogOnLastNode(t *testing.T) {
	m := newMeters(30 * time.Millisecond)
	var logs bytes.Buffer
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: m.Entities(), Logger: slog.New(slog.NewTextHandler(&logs, nil))}, func(c *holdfasttest.Cluster) {
		m.subscribe(c, "a", "site")
		m.publish(c, "site", 0, 100, 0)
		c.Replace(0)
	})

	if got := strings.Count(logs.String(), droppedWarning); got != 1 {
		t.Errorf("got %d warnings, want 1", got)
	}
}

// A request waits for at most one batch from each node, regardless of the number of topics.
func TestRequestDuringBacklog(t *testing.T) {
	for _, activationPIDs := range []bool{false, true} {
		m := newMeters(200 * time.Millisecond)
		m.ActivationPIDs = activationPIDs
		runLogged(t, m.Grains, func(c *holdfasttest.Cluster, _ *cluster.Cluster) {
			const topics, each = 20, 3
			for i := range topics {
				m.subscribe(c, "a", fmt.Sprint(i))
			}
			for i := range topics * each {
				m.publish(c, fmt.Sprint(i%topics), 0, 1, 0)
			}

			for node := range 3 {
				if _, err := m.Cluster(c.Node(node)).Request("a", "meter", &actor.Touch{}, cluster.WithTimeout(2*time.Second)); err != nil {
					c.Errorf("ActivationPIDs=%v: %v", activationPIDs, err)
				}
			}

			time.Sleep(13 * time.Second)
			m.checkDeliveries(c, topics*each, topics*each)
		})
	}
}

// With a copy for each subscriber, this backlog would exceed the limit of the outbox.
func TestBacklogWithLargeFanOut(t *testing.T) {
	m := newMeters(time.Second)
	runLogged(t, m.Grains, func(c *holdfasttest.Cluster, _ *cluster.Cluster) {
		for i := range 40 {
			m.subscribe(c, fmt.Sprint(i), "site")
		}
		m.publish(c, "site", 0, 20, 100_000)

		time.Sleep(25 * time.Second)
		m.checkDeliveries(c, 800, 800)
	})
}

// The crash of a subscriber's node loses only the delivery in progress.
func TestBacklogAfterSubscriberCrash(t *testing.T) {
	m := newMeters(500 * time.Millisecond)
	runLogged(t, m.Grains, func(c *holdfasttest.Cluster, _ *cluster.Cluster) {
		topic := findID(c, cluster.TopicActorKind, 0)
		m.subscribe(c, findID(c, "meter", 2), topic)
		m.publish(c, topic, 0, 30, 0)

		c.Kill(2)
		time.Sleep(35 * time.Second)
		m.checkDeliveries(c, 29, 30)
	})
}

// A publication restarts a grain that has subscribed with its PID, unless ActivationPIDs is set.
func TestSubscriptionOfStoppedGrain(t *testing.T) {
	for activationPIDs, want := range map[bool]int{false: 10, true: 5} {
		m := newMeters(0)
		m.ActivationPIDs = activationPIDs
		run(t, m.Grains, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
			for i := range 10 {
				m.subscribe(c, fmt.Sprint(i), "world")
			}
			for i := range 5 {
				if err := at(0).ActorSystem.Root.PoisonFuture(m.Type("meter").PID(fmt.Sprint(i))).Wait(); err != nil {
					c.Fatal(err)
				}
			}

			m.publish(c, "world", 0, 1, 0)
			time.Sleep(time.Second)
			m.checkDeliveries(c, want, want)
			if got := activations(at, "meter"); int(got) != want {
				c.Errorf("ActivationPIDs=%v: got %d activations, want %d", activationPIDs, got, want)
			}
		})
	}
}

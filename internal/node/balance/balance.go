// Package balance moves long-lived connections from a node that is near its limit to nodes that have room. A load
// balancer distributes only new connections, so the node that was replaced first in a rolling update keeps the most.
//
// A node that is near its limit subscribes to a pubsub topic. While the topic has a subscriber, all ready nodes
// publish their load to it. A fleet that fits therefore causes no messages, however uneven it is. A node whose
// load is unknown counts as full.
package balance

import (
	"context"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/server/connections"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/pubsub"
)

const (
	topicName = "holdfast/sockets"
	// stepEvery is the interval between two reports, and between two steps of the planner.
	stepEvery = 5 * time.Second
	// batches is the number of parts in which the clients of one step are asked.
	batches = 10
	// maxReports limits the reports that can arrive during one step.
	maxReports = 1024
)

// Config connects a node's parts.
type Config struct {
	Self        member.NodeID
	Connections *connections.Registry
	PubSub      *pubsub.PubSub
	// Ready reports whether a load balancer would send clients to the node.
	Ready  func(ctx context.Context) bool
	Logger *slog.Logger
}

// report is the message of the topic.
type report struct {
	Load

	Node member.NodeID `json:"node"`
}

// Run reports the node's load and sheds its connections as needed, until ctx is done.
func Run(ctx context.Context, c Config) {
	b := balancer{Config: c, topic: pubsub.NewTopic[report](topicName)}
	defer b.unsubscribe()
	for ctx.Err() == nil {
		n := b.step(ctx)
		if n == 0 {
			wait.Sleep(ctx, stepEvery)
			continue
		}
		for i := 0; i < batches && ctx.Err() == nil; i++ {
			c.Connections.Shed(n*(i+1)/batches - n*i/batches)
			wait.Sleep(ctx, stepEvery/batches)
		}
	}
}

type balancer struct {
	Config

	topic   pubsub.Topic[report]
	reports *pubsub.Subscription[report] // nil unless the planner is interested
	planner planner
	// latest has the reports of the previous step, because the steps of the nodes are not synchronized.
	latest map[member.NodeID]Load
}

// step returns the number of clients to ask to reconnect.
func (b *balancer) step(ctx context.Context) int {
	wanted := b.PubSub.HasSubscribers(topicName)
	if (!wanted && b.Connections.Len() == 0) || b.Connections.Draining() {
		b.unsubscribe()
		return 0
	}

	var own Load
	own.Open, own.Capacity = b.Connections.Load()
	if wanted && own.room() > 0 && b.Ready(ctx) {
		_ = b.topic.Publish(ctx, b.PubSub, report{own, b.Self}) // the next step repeats it
	}

	if !b.planner.needsOtherLoads(own) {
		b.unsubscribe()
	} else if b.reports == nil {
		b.reports, _ = b.topic.Subscribe(b.PubSub, pubsub.Options{Buffer: maxReports, DropOldest: true}) // the next step tries again
	}

	shedding := b.planner.budget > 0
	n := b.planner.step(time.Now(), own, b.takeOtherLoads())
	if n > 0 && !shedding {
		b.Logger.InfoContext(ctx, "asking clients to reconnect, because other nodes have more room",
			slog.Int("sockets", own.Open), slog.Int("capacity", own.Capacity), slog.Int("target", b.planner.target))
	}
	return n
}

// takeOtherLoads consumes the queued reports, and returns the loads that other nodes have reported during the last two
// steps.
func (b *balancer) takeOtherLoads() (loads []Load) {
	previous := b.latest
	b.latest = map[member.NodeID]Load{}
	for b.reports != nil && len(b.reports.C()) > 0 {
		if r := <-b.reports.C(); r.Node != b.Self {
			b.latest[r.Node] = r.Load
			delete(previous, r.Node)
		}
	}
	for _, reported := range []map[member.NodeID]Load{previous, b.latest} {
		for _, l := range reported {
			loads = append(loads, l)
		}
	}
	return loads
}

func (b *balancer) unsubscribe() {
	if b.reports != nil {
		b.reports.Close()
		b.reports = nil
	}
}

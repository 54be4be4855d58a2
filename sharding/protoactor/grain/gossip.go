package grain

import (
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"

	"github.com/holdfast-go/holdfast/sharding/protoactor/internal/private"
)

//nolint:gochecknoglobals // constant
var (
	gossiperPID         = private.Find[cluster.Gossiper, *actor.PID]("pid")
	gossipActorThrottle = private.Find[cluster.GossipActor, actor.ShouldThrottle]("throttler")
)

// startGossip replaces Gossiper.StartGossiping, which would block members on its own, and leave goroutines running for
// a minute after the node has stopped.
func startGossip(c *cluster.Cluster) {
	system, config := c.ActorSystem, c.Config
	unsubscribeMemberList(system.EventStream)
	root := system.Root.Copy()
	onConsensus := reportConsensus(system.Logger())
	pid, _ := root.SpawnNamed(actor.PropsFromProducer(func() actor.Actor { // the name is still free
		a := cluster.NewGossipActor(config.GossipRequestTimeout, system.ID, c.GetBlockedMembers, config.GossipFanOut, config.GossipMaxSend, system)
		*gossipActorThrottle.Of(a) = func() actor.Valve { return actor.Closed }
		return newGossipActor(a, onConsensus)
	}), cluster.DefaultGossipActorName)
	*gossiperPID.Of(c.Gossip) = pid
	*topologyConsensus.Of(c.MemberList) = onConsensus

	var round func()
	round = func() {
		if _, running := system.ProcessRegistry.Get(pid); !running || system.IsStopped() {
			return
		}
		c.Gossip.SetState(cluster.HeartbeatKey, &cluster.MemberHeartbeat{ActorStatistics: &cluster.ActorStatistics{ActorCount: c.Gossip.GetActorCount()}})
		c.Gossip.SendState()
		time.AfterFunc(max(config.GossipInterval, time.Millisecond), round)
	}
	start := sync.OnceFunc(func() { go round() }) // not before the node has joined
	system.EventStream.Subscribe(func(event any) {
		if _, ok := event.(*cluster.ClusterTopology); ok {
			root.Send(pid, event)
			start()
		}
	})
}

package grain_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

func TestGossipStateIsCopied(t *testing.T) {
	g := grain.New()
	g.Gossip = true
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		state, err := at(0).Gossip.GetState(cluster.HeartbeatKey)
		own := state[at(0).ActorSystem.ID]
		if own == nil {
			c.Fatalf("got %v, %v, want the node's heartbeat", state, err)
		}
		before := proto.Clone(own)
		time.Sleep(time.Second)
		if !proto.Equal(own, before) {
			c.Errorf("the returned entry has changed from %v to %v", before, own)
		}
	})
}

func TestGossipConsensusIsReported(t *testing.T) {
	for _, tt := range []struct {
		name string
		use  func(*cluster.Cluster)
		want int
	}{
		{"unused", func(*cluster.Cluster) {}, 0},
		{"topology", func(c *cluster.Cluster) { c.MemberList.TopologyConsensus(t.Context()) }, 1},
		{"custom", func(c *cluster.Cluster) { c.Gossip.RegisterConsensusCheck("mood", nil) }, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			g := grain.New()
			g.Gossip = true
			var log bytes.Buffer
			cfg := holdfasttest.Config{Nodes: 1, Runs: 1, Entities: g.Entities(), Logger: slog.New(slog.NewTextHandler(&log, nil))}
			holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
				for range 2 {
					tt.use(g.Cluster(c.Node(0)))
					time.Sleep(time.Second)
				}
			})
			if got := strings.Count(log.String(), "consensus check will never succeed"); got != tt.want {
				t.Errorf("got %d log entries, want %d", got, tt.want)
			}
		})
	}
}

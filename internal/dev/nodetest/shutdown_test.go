package nodetest_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// A node that regains its session in any phase before cluster-exiting leaves the cluster.
func TestSessionReturnsDuringShutdown(t *testing.T) {
	const delay = 2 * time.Second
	for phase, limit := range map[string]time.Duration{
		coordinatedshutdown.ServiceStop: delay + 2*time.Second,
		// The regions have already stopped, so the node cannot hand its shards over.
		coordinatedshutdown.ClusterLeave: delay + 5*time.Second,
	} {
		t.Run(phase, func(t *testing.T) {
			counters := persistence.NewState[int]("counter")
			persistence.Query(counters, "read", func(n int, _ struct{}) (int, error) { return n, nil })
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{counters}}, func(c *holdfasttest.Cluster) {
				node := c.Node(2)
				_, err := node.CoordinatedShutdown().AddTask(phase, "reconnect", 0, func(context.Context) error {
					c.Go(func(context.Context) { c.Heal() })
					time.Sleep(delay)
					return nil
				})
				if err != nil {
					c.Fatal(err)
				}

				c.Cut(2, 0)
				c.Cut(2, 1)
				for ready := true; ready; ready, _ = node.Ready(c.Context()) {
					time.Sleep(50 * time.Millisecond)
				}

				began := time.Now()
				err = node.Shutdown(c.Context())
				if took := time.Since(began); err != nil || took > limit {
					c.Errorf("Shutdown: got %v after %v, want success within %v", err, took, limit)
				}
				if m, ok := c.Node(0).View().Find(node.Self().ID); ok && m.Status == member.Up {
					c.Error("the node has stopped, but still has the status up")
				}
			})
		})
	}
}

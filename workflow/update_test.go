package workflow_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Thirty one-minute steps each run once while the cluster changes, and no call fails.
func TestLongStepsInDeployment(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	const steps = 30
	for _, change := range []string{"update", "update with a long StopTimeout", "new node"} {
		t.Run(change, func(t *testing.T) {
			sample.Select(t)
			var started, nodeStarts atomic.Int64
			replies := workflow.New("reply", func(ctx context.Context, w *workflow.Run, slow bool) (bool, error) {
				if !slow {
					return true, nil
				}
				return workflow.Step(ctx, w, "generate", func(ctx context.Context) (bool, error) {
					started.Add(1)
					return true, work(ctx, time.Minute)
				})
			})
			replies.Shards = 12
			if change == "update with a long StopTimeout" {
				replies.StopTimeout = 70 * time.Second
			}

			var admit chan struct{} // delays the restart of a node, which is the only way to add one
			cfg := holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{replies}, Configure: func(node int, c *holdfast.Config) {
				c.Handoff.Drain = replies.StopTimeout
				if change == "new node" && node == 2 && nodeStarts.Add(1) == 2 {
					<-admit
				}
			}}
			holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
				admit = make(chan struct{})
				add := sync.OnceFunc(func() { close(admit) })
				defer add()
				if change == "new node" {
					c.Go(func(context.Context) { c.Replace(2) })
					time.Sleep(20 * time.Second)
				}

				for i := range steps {
					if err := replies.Start(c.Context(), c, fmt.Sprint(i), true); err != nil {
						c.Fatal(err)
					}
				}

				for i := range 70 {
					c.Go(func(ctx context.Context) {
						time.Sleep(time.Duration(i) * time.Second)
						if err := replies.Start(ctx, c, fmt.Sprint("quick-", i), false); err != nil {
							c.Errorf("a call failed: %v", err)
						}
					})
				}

				if change == "new node" {
					add()
					time.Sleep(45 * time.Second)
					if n := c.Node(2); n == nil || n.Running() == 0 {
						c.Fatal("no shard has moved to the new node")
					}
				} else {
					for node := range 3 {
						c.Replace(node)
					}
				}

				for i := range steps {
					if _, err := replies.Wait(c.Context(), c, fmt.Sprint(i)); err != nil {
						c.Fatal(err)
					}
				}
			})
			if started.Load() != steps {
				t.Errorf("%d steps were started %d times", steps, started.Load())
			}
		})
	}
}

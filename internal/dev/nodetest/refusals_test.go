package nodetest_test

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// A firewall resets the connections of a node's peers, and drops the node's own packets. The peers take over its shards
// quickly, and by then it runs neither calls nor timers. Its daemons start elsewhere only after it has stopped them.
func TestUnnoticedRefusalsKeepOneOwner(t *testing.T) {
	slowtest.Skip(t)
	for victim := range 3 {
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			var old *holdfast.Node
			var moved atomic.Bool
			desks := sharding.NewType[int]("desk")
			desks.Shards = 12
			owner := sharding.HandleContext(desks, "owner", func(ctx context.Context, _ string, _ *int, timer bool) (string, error) {
				node := holdfast.NodeOf(ctx)
				if moved.Load() && node == old {
					t.Errorf("node %d runs a call after its shard has moved", victim)
				}
				if timer {
					return "", sharding.StartTimer(ctx, sharding.Timer{Name: "tick", Method: "owner", Request: false, After: 10 * time.Millisecond, Repeat: true})
				}
				return string(node.Self().ID), nil
			})

			var running [6]atomic.Int32
			workers := daemon.New(daemon.Config{Name: "worker", Count: len(running), Run: func(ctx context.Context, p daemon.Process) error {
				defer running[p.Index].Add(-1)
				if running[p.Index].Add(1) > 1 {
					t.Errorf("process %d runs twice after node %d was refused", p.Index, victim)
				}
				<-ctx.Done()
				return nil
			}})

			nodes := startClusterWith(t, l, 3, newBank(), memory.New(), func(c *holdfast.Config) { c.Entities = []sharding.Entity{desks, workers} })
			time.Sleep(30 * time.Second) // the shards are balanced
			old = nodes[victim]
			var id string
			for i := 0; ; i++ {
				if i == 1000 {
					t.Fatalf("node %d has no entities", victim)
				}
				id = strconv.Itoa(i)
				got, err := owner.Ask(within(t, time.Second), old, id, false)
				if err != nil {
					t.Fatal(err)
				}
				if got == string(old.Self().ID) {
					break
				}
			}
			if _, err := owner.Ask(within(t, time.Second), old, id, true); err != nil {
				t.Fatal(err)
			}

			others := slices.Delete(slices.Clone(nodes), victim, victim+1)
			for _, n := range others {
				l.Refuse(old.Self(), n.Self())
				l.Refuse(n.Self(), old.Self())
			}
			synctest.Wait() // the open connections break
			for _, n := range others {
				l.Mend(old.Self(), n.Self())
				l.CutOneWay(old.Self(), n.Self())
			}

			began := time.Now()
			_, err := owner.Ask(within(t, 5*time.Second), others[0], id, false)
			for err != nil && time.Since(began) < time.Second { // its connection has broken
				_, err = owner.Ask(within(t, 5*time.Second), others[0], id, false)
			}
			if took := time.Since(began); err != nil || took > 200*time.Millisecond {
				t.Errorf("the failover of node %d took %v, %v", victim, took, err)
			}

			moved.Store(true)
			if _, err := owner.Ask(within(t, time.Second), old, id, false); err == nil {
				t.Errorf("node %d has replied for a shard that it has lost", victim)
			}
			time.Sleep(5 * time.Second)
			for i := range running {
				if got := running[i].Load(); got != 1 {
					t.Errorf("process %d runs %d times, want once", i, got)
				}
			}
			l.Heal()
		})
	}
}

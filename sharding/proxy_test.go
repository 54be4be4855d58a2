package sharding_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// A proxy can call entities across moves, and hosts none itself.
func TestProxyCallsAcrossMoves(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		var background atomic.Int64
		typ.Background = func(ctx context.Context, _ sharding.Local) {
			background.Add(1)
			<-ctx.Done()
		}
		w := newWorld(t, 2, nil, typ)
		w.start(nil, sharding.Proxy(typ))
		proxy := w.Nodes[2]
		ctx := within(t, time.Minute)
		for i := range 100 {
			if i%20 == 19 {
				w.Move(shard0, w.Nodes[(i/20+1)%2])
			}
			shardtest.MustTell(ctx, t, put, proxy, "e", note{Sender: "s", N: i})
			elapse(time.Millisecond)
		}

		elapse(time.Second)
		typ.wantSequence(t, "e/s", 100)
		if s := proxy.Stats()["log"]; s.Running != 0 || s.Entities != 0 || proxy.Lost.Load() != 0 {
			t.Errorf("got %+v, want nothing hosted and no tell lost", s)
		}
		if got := background.Load(); got != 2 {
			t.Errorf("got %d background functions, want none at the proxy", got)
		}
	})
}

func TestMoveAwaitsProxyBarrier(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		w := newWorld(t, 2, nil, typ)
		w.start(nil, sharding.Proxy(typ))
		synctest.Wait()
		w.Hold(w.Nodes[2])
		began := time.Now()
		w.Move(shard0, w.Nodes[1])
		elapse(time.Second)
		if row := w.Row(shard0); row.State != placement.Moving {
			t.Errorf("got %+v before the proxy has said that it sends nothing more", row)
		}

		w.LetSee(w.Nodes[2])
		shardtest.MustAsk(within(t, time.Minute), t, put, w.Nodes[2], "e", note{})
		if took := time.Since(began); took > 1100*time.Millisecond {
			t.Errorf("got %s, want the move to end with the last barrier", took)
		}
		if s := <-w.Nodes[0].Stops; s.MissingBarriers != 0 {
			t.Errorf("got %+v, want no barrier missing", s)
		}
	})
}

func TestEveryNodeKnowsEntityOwner(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, _ := logType()
		w := ownerless(t, 2, nil, typ)
		w.start(nil, sharding.Proxy(typ))
		wantOwner := func(want member.NodeID) {
			t.Helper()
			for _, n := range w.Nodes {
				if got := n.Owner(typ.Definition().Name, "e"); got != want {
					t.Errorf("got owner %q, want %q", got, want)
				}
			}
		}
		wantOwner("")
		w.Assign(shard0, w.Nodes[0])
		elapse(100 * time.Millisecond)
		wantOwner(w.Nodes[0].ID)
		w.Move(shard0, w.Nodes[1])
		elapse(time.Second)
		wantOwner(w.Nodes[1].ID)
		if got := w.Nodes[0].Owner("unknown", "e"); got != "" {
			t.Errorf("got owner %q of a type that nobody has", got)
		}
	})
}

// A shard that is assigned to a proxy is not served, and the reason is reported.
func TestShardAssignedToProxyIsNotServed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		w := ownerless(t, 1, nil, typ)
		w.start(nil, sharding.Proxy(typ))
		proxy := w.Nodes[1]
		w.Assign(shard0, proxy)
		for _, n := range w.Nodes {
			_, err := put.Ask(within(t, time.Second), n, "e", note{Sender: "s"})
			wantCode(t, err, sharding.Unavailable)
			if n == proxy && !strings.Contains(fmt.Sprint(err), "set a role on the type that this node does not have") {
				t.Errorf("got %v, want the reason and the remedy", err)
			}
		}

		if info, _ := proxy.Shard(shard0); info.Host != "" {
			t.Errorf("got %+v, want no host", info)
		}
		w.Expire(proxy)
		w.Assign(shard0, w.Nodes[0])
		if _, err := put.Ask(within(t, time.Second), proxy, "e", note{Sender: "later"}); err != nil {
			t.Errorf("got %v, want it served by one that may", err)
		}

		synctest.Wait()
		if got := typ.get("e/s"); got != nil {
			t.Errorf("got %v run, want nothing", got)
		}
	})
}

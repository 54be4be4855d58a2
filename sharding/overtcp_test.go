package sharding_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/sharding"
)

// overTCP has nodes talk over real connections, where calls run in the goroutines that receive them.
type overTCP struct {
	*remote.Endpoint

	addrs map[member.NodeID]string
}

func (o overTCP) Lane(to member.Node, c remote.Class) remote.Lane {
	to.Addr = o.addrs[to.ID]
	return o.Endpoint.Lane(to, c)
}

func TestBlockedInlineCallDelaysNoOthers(t *testing.T) {
	release := make(chan struct{})
	free := sync.OnceFunc(func() { close(release) })
	defer free()
	typ := sharding.NewType[[]int]("list")
	typ.Shards, typ.StuckAfter = 4, 50*time.Millisecond
	add := sharding.Handle(typ, "add", func(s *[]int, n int) (int, error) {
		*s = append(*s, n)
		switch n {
		case -1:
			<-release
		case -2:
			runtime.Goexit()
		case -3:
			panic("test")
		}
		return len(*s), nil
	})
	list := sharding.Query(typ, "list", func(s []int, _ int) ([]int, error) { return slices.Clone(s), nil })

	ctx, cancel := context.WithCancel(context.Background())
	var endpoints sync.WaitGroup
	t.Cleanup(func() { cancel(); endpoints.Wait() }) // after the nodes
	w := shardtest.Empty(t)
	addrs := map[member.NodeID]string{}
	for range 2 {
		var e *remote.Endpoint
		w.Start(shardtest.Setup{Entities: []sharding.Entity{typ}, Configure: func(c *sharding.Config) {
			self := member.Node{ID: c.Cluster.Self().ID, Addr: "127.0.0.1:0"}
			var err error
			if e, err = remote.New(remote.Config{Self: self, Cluster: "test"}); err != nil {
				t.Fatal(err)
			}
			addrs[self.ID] = e.Self().Addr
			c.Transport = overTCP{e, addrs}
		}, Before: func(*shardtest.Node) {
			endpoints.Go(func() {
				if err := e.Run(ctx); err != nil {
					t.Errorf("Run: got %v, want nil", err)
				}
			})
		}})
	}

	w.Place()
	var ids []string // of entities on the second node
	for i := 0; len(ids) < 20; i++ {
		id := fmt.Sprint("list-", i)
		if w.Owner(placement.Key{Type: "list", Shard: sharding.ShardOf(id, 4)}) == w.Nodes[1] {
			ids = append(ids, id)
		}
	}

	from := w.Nodes[0]
	for _, id := range ids { // into memory
		shardtest.MustAsk(t.Context(), t, add, from, id, 0)
	}
	shardtest.MustTell(t.Context(), t, add, from, ids[0], -1)
	for n := 1; n <= 100; n++ {
		shardtest.MustTell(t.Context(), t, add, from, ids[0], n) // waits behind the first
		for _, id := range ids[1:] {
			shardtest.MustTell(t.Context(), t, add, from, id, n)
		}
	}

	for _, id := range ids[1:] {
		if got := shardtest.MustAsk(t.Context(), t, list, from, id, 0); len(got) != 101 || !slices.IsSorted(got) {
			t.Errorf("%s: got %d, want 0 to 100", id, got)
		}
	}

	waittest.Until(t, "the report of the stuck entity", func() bool {
		stuck := w.Nodes[1].StuckEntities()
		return len(stuck) == 1 && stuck[0].ID == ids[0] && stuck[0].Method == "add"
	})
	free()
	if got := shardtest.MustAsk(t.Context(), t, list, from, ids[0], 0); len(got) != 102 || got[1] != -1 || !slices.IsSorted(got[1:]) {
		t.Errorf("the entity that was stuck: got %d, want 0, -1 and 1 to 100", got)
	}

	for n, id := range map[int]string{-2: ids[1], -3: ids[2]} {
		if _, err := add.Ask(t.Context(), from, id, n); err == nil {
			t.Errorf("a call that ends its goroutine or panics: got no error")
		}
		if got := shardtest.MustAsk(t.Context(), t, add, from, id, 1); got != 1 {
			t.Errorf("%s: got %d elements, want 1 because the entity started again", id, got)
		}
	}
}

package sharding_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestSamplingFindsHottestEntities(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		typ, add := counterType(20)
		other := sharding.NewType[counter]("other")
		other.Shards = 5
		put := sharding.Handle(other, "add", (*counter).Add)
		w := newWorld(t, 1, nil, typ, placed{other})
		n := w.Nodes[0]
		ctx := within(t, time.Hour)
		if got := n.Hot(5); len(got.All) != 0 || len(got.Types) != 0 {
			t.Errorf("got %+v without a call, want nothing", got)
		}

		// 2000 calls a second for 15 s: a half for one entity, a quarter for another,
		// the rest for many, and a tenth as many for one of another type.
		rng := rand.New(rand.NewPCG(1, 2))
		for i := range 30_000 {
			id := "hot"
			switch rng.IntN(4) {
			case 0:
				id = "warm"
			case 1:
				id = fmt.Sprint(rng.IntN(2000))
			}
			shardtest.MustAsk(ctx, t, add, n, id, 1)
			if i%10 == 0 {
				shardtest.MustAsk(ctx, t, put, n, "3", 1)
			}
			elapse(500 * time.Microsecond)
		}

		near := func(what string, got, want float64) {
			t.Helper()
			if got < 0.6*want || got > 1.5*want {
				t.Errorf("%s: got %.2f, want about %.2f", what, got, want)
			}
		}
		got := n.Hot(3)
		counters, others := got.Types["counter"], got.Types["other"]
		if len(counters) < 2 || counters[0].ID != "hot" || counters[1].ID != "warm" || len(others) != 1 || others[0].ID != "3" {
			t.Fatalf("got %+v, want hot and warm before others, and 3", got.Types)
		}
		if others[0].Shard != 3 || counters[0].Shard != sharding.ShardOf("hot", 20) {
			t.Errorf("got %+v, want each in its type's shard", got.Types)
		}

		near("calls of hot", counters[0].PerSecond, 1000)
		near("share of hot", counters[0].Share, 0.5)
		near("calls of warm", counters[1].PerSecond, 500)
		near("calls of 3", others[0].PerSecond, 200)
		near("share of 3", others[0].Share, 1)
		if len(got.All) != 3 || got.All[0].ID != "hot" || got.All[1].ID != "warm" || got.All[2].Type != "other" { // many others have one sample or two
			t.Errorf("got %+v, want the hottest of both types", got.All)
		}

		near("share of hot in all", got.All[0].Share, 0.5/1.1)
		near("share of 3 in all", got.All[2].Share, 0.1/1.1)
		// What was long ago does not count.
		elapse(time.Minute)
		if got := n.Hot(3); len(got.All) != 0 {
			t.Errorf("got %+v after a minute without calls, want nothing", got)
		}

		for range 2000 {
			shardtest.MustAsk(ctx, t, add, n, "new", 1)
			elapse(time.Millisecond)
		}
		if got := n.Hot(3); len(got.All) != 1 || got.All[0].ID != "new" {
			t.Errorf("got %+v, want only what is called now", got)
		} else {
			near("calls of new", got.All[0].PerSecond, 1000)
		}
	})
}

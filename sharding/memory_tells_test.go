package sharding_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Under a memory limit, a sender is slowed down by slow entities, and gets an error if they are blocked. No
// accepted tell is lost, and a handler can still send.
func TestTellMemoryLimit(t *testing.T) {
	const tells, limit = 120, 32 << 20
	page := strings.Repeat("x", 100_000)
	for name, tc := range map[string]struct {
		limit    int64
		sender   int
		work     time.Duration
		accepted int
	}{
		"no limit":       {0, 1, 9 * time.Second, tells},
		"slow":           {limit, 1, time.Second, tells},
		"blocked":        {limit, 1, 9 * time.Second, 84},
		"blocked, local": {limit, 0, 9 * time.Second, 84},
	} {
		subtest(t, name, func(t *testing.T) {
			var ran atomic.Int64
			typ, add := tallyType()
			printPage := sharding.Handle(typ, "print", func(_ *tally, q string) (int, error) {
				elapse(tc.work)
				ran.Add(int64(len(q) / len(page)))
				return 0, nil
			})
			relay := sharding.HandleContext(typ, "relay", func(ctx context.Context, _ string, _ *tally, n int) (int, error) {
				return 0, add.Tell(ctx, sharding.RouterOf(ctx), "other", n)
			})
			w := newWorld(t, 2, nil, typ)
			for _, n := range w.Nodes {
				sharding.LimitTells(n.Regions, tc.limit)
			}

			elapse(time.Second)
			for range 2 { // the memory is available again
				accepted := 0
				for ; accepted < tells; accepted++ {
					if err := printPage.Tell(t.Context(), w.Nodes[tc.sender], fmt.Sprint(accepted%20), page); err != nil {
						wantCode(t, err, sharding.Overloaded)
						break
					}
				}
				shardtest.MustAsk(within(t, time.Second), t, relay, w.Nodes[0], "relay", 1)
				elapse(time.Minute)
				if got := ran.Swap(0); accepted != tc.accepted || got != int64(accepted) {
					t.Errorf("got %d accepted tells and %d runs, want %d", accepted, got, tc.accepted)
				}
			}
		})
	}
}

// Entities that pass a flood on can send even if it has filled the node's memory, because only they can free it.
func TestTellPipelineUnderMemoryLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const tells = 7000 // 27 MB
		typ, add := tallyType()
		forward := sharding.HandleContext(typ, "forward", func(ctx context.Context, _ string, _ *tally, _ string) (int, error) {
			elapse(10 * time.Millisecond)
			return 0, add.Tell(ctx, sharding.RouterOf(ctx), "sum", 1)
		})
		flood := sharding.HandleContext(typ, "flood", func(ctx context.Context, _ string, _ *tally, page string) (int, error) {
			for i := range tells {
				if err := forward.Tell(ctx, sharding.RouterOf(ctx), fmt.Sprint(i%20), page); err != nil {
					return i, err
				}
			}
			return tells, nil
		})
		node := newWorld(t, 1, nil, typ).Nodes[0]
		sharding.LimitTells(node.Regions, 32<<20)
		shardtest.MustAsk(t.Context(), t, flood, node, "source", strings.Repeat("x", 2800))
		elapse(10 * time.Second)
		if got := shardtest.MustAsk(t.Context(), t, add, node, "sum", 0); got != tells {
			t.Errorf("got %d tells, want %d", got, tells)
		}
	})
}

// A node has room for tells from two nodes that each use their whole share.
func TestTellFanInUnderMemoryLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const tells = 80
		page := strings.Repeat("x", 100_000)
		typ, add := tallyType()
		printPage := sharding.Handle(typ, "print", func(s *tally, _ string) (int, error) {
			elapse(100 * time.Millisecond)
			s.N++
			return s.N, nil
		})
		w := newWorld(t, 3, nil, typ)
		for _, n := range w.Nodes {
			sharding.LimitTells(n.Regions, 32<<20)
		}

		elapse(time.Second)
		for i := range 2 * tells {
			shardtest.MustTell(t.Context(), t, printPage, w.Nodes[1+i%2], "printer", page)
		}
		elapse(time.Minute)
		if got := shardtest.MustAsk(t.Context(), t, add, w.Nodes[0], "printer", 0); got != 2*tells {
			t.Errorf("got %d tells, want %d", got, 2*tells)
		}
	})
}

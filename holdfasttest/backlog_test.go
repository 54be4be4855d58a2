package holdfasttest_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// campaigns is an in-memory type with one shard, whose entities count the mails that arrive in order.
type campaigns struct {
	*sharding.Type[int]

	send sharding.Method[int, int]
	read sharding.Method[struct{}, int]
	sent atomic.Int64
}

func newCampaigns(perMail time.Duration) *campaigns {
	s := &campaigns{Type: sharding.NewType[int]("campaign")}
	s.Handoff, s.Shards = sharding.HandoffTransfer, 1

	s.read = sharding.Query(s.Type, "read", func(count int, _ struct{}) (int, error) { return count, nil })
	s.send = sharding.HandleContext(s.Type, "send", func(ctx context.Context, _ string, count *int, mail int) (int, error) {
		if !wait.Sleep(ctx, perMail) {
			return 0, ctx.Err()
		}

		s.sent.Add(1)
		if mail == *count {
			*count++
		}
		return *count, nil
	})
	return s
}

// queue sends mails to the campaign "spring" through a node.
func (s *campaigns) queue(c *holdfasttest.Cluster, node, mails int) {
	for mail := range mails {
		if err := s.send.Tell(c.Context(), c.Node(node), "spring", mail); err != nil {
			c.Fatal(err)
		}
	}
}

// A backlog that outlasts a move runs in order, and does not reset the state, even if its sender is leaving.
func TestTransferWithBacklog(t *testing.T) {
	for i, perMail := range []time.Duration{70 * time.Millisecond, 4 * time.Second} {
		s, mails := newCampaigns(perMail), int(16*time.Second/perMail)
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{s.Type}}, func(c *holdfasttest.Cluster) {
			time.Sleep(5 * time.Second)
			owner := ownerOf(c, "campaign", "spring")
			s.queue(c, (owner+i)%3, mails)

			c.Replace(owner)
			time.Sleep(20 * time.Second)
			if got, err := s.read.Ask(c.Context(), c, "spring", struct{}{}); got != mails {
				c.Errorf("with %v per mail: got %d, %v; want %d", perMail, got, err, mails)
			}
		})
	}
}

func TestLastNodeRunsBacklog(t *testing.T) {
	s := newCampaigns(100 * time.Millisecond)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{s.Type}}, func(c *holdfasttest.Cluster) {
		time.Sleep(5 * time.Second)
		s.queue(c, 0, 40)

		err := c.Node(0).Shutdown(c.Context())
		if got := s.sent.Swap(0); got != 40 || err != nil {
			c.Errorf("got %d mails and %v, want 40", got, err)
		}
	})
}

// A move must not return a call for which a handler of the same shard is waiting.
func TestTransferWithNestedCallInBacklog(t *testing.T) {
	s := newCampaigns(100 * time.Millisecond)
	copyCount := sharding.HandleContext(s.Type, "copy", func(ctx context.Context, _ string, count *int, from string) (_ int, err error) {
		*count, err = s.read.Ask(ctx, sharding.RouterOf(ctx), from, struct{}{})
		return *count, err
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{s.Type}}, func(c *holdfasttest.Cluster) {
		time.Sleep(5 * time.Second)
		owner := ownerOf(c, "campaign", "spring")
		s.queue(c, (owner+1)%3, 30)
		if err := copyCount.Tell(c.Context(), c.Node((owner+1)%3), "summer", "spring"); err != nil {
			c.Fatal(err)
		}

		time.Sleep(100 * time.Millisecond)
		c.Replace(owner)
		if got, err := s.read.Ask(c.Context(), c, "summer", struct{}{}); got != 30 {
			c.Errorf("got %d, %v; want 30", got, err)
		}
	})
}

// findNeighbors returns two IDs for each shard that a node owns.
func (s *campaigns) findNeighbors(c *holdfasttest.Cluster, node int) (pairs [][]string) {
	byShard := map[int][]string{}
	for i := range 100 {
		id := strconv.Itoa(i)
		shard := sharding.ShardOf(id, s.Shards)

		byShard[shard] = append(byShard[shard], id)
		if len(byShard[shard]) == 2 && ownerOf(c, "campaign", id) == node {
			pairs = append(pairs, byShard[shard])
		}
	}
	return pairs
}

// A handler that depends on a backlog of 3 s survives a move, however its call has reached that backlog.
func TestTransferWithIndirectCallInBacklog(t *testing.T) {
	slowtest.Skip(t)

	for _, route := range []string{"other node", "mutual shards", "detached context"} {
		s := newCampaigns(100 * time.Millisecond)
		s.Shards = 6

		var copyCount sharding.Method[[]string, int]
		copyCount = sharding.HandleContext(s.Type, "copy", func(ctx context.Context, _ string, count *int, path []string) (_ int, err error) {
			if route == "detached context" {
				ctx = context.WithoutCancel(ctx)
			}
			if len(path) > 0 {
				*count, err = copyCount.Ask(ctx, sharding.RouterOf(ctx), path[0], path[1:])
			}
			return *count, err
		})

		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{s.Type}}, func(c *holdfasttest.Cluster) {
			time.Sleep(5 * time.Second)
			moving, staying := s.findNeighbors(c, 1), s.findNeighbors(c, 0)
			paths := map[string][][]string{
				"other node":       {{moving[0][0], staying[0][0], moving[0][1]}},
				"mutual shards":    {{moving[0][0], moving[1][1]}, {moving[1][0], moving[0][1]}},
				"detached context": {moving[0]},
			}[route]

			for _, path := range paths {
				for mail := range 30 {
					if err := s.send.Tell(c.Context(), c.Node(2), path[len(path)-1], mail); err != nil {
						c.Fatal(err)
					}
				}

				time.Sleep(50 * time.Millisecond)
				if err := copyCount.Tell(c.Context(), c.Node(2), path[0], path[1:]); err != nil {
					c.Fatal(err)
				}
			}

			time.Sleep(100 * time.Millisecond)
			c.Replace(1)
			for _, path := range paths {
				if got, err := s.read.Ask(c.Context(), c, path[0], struct{}{}); got != 30 {
					c.Errorf("%s: got %d, %v; want 30", route, got, err)
				}
			}
		})
	}
}

package holdfasttest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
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

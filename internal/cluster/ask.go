package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// askLeader sends a request to the known leader. If there is none, it asks another
// member, whose reply identifies the leader.
func (c *Cluster) askLeader(ctx context.Context, s remote.Service, payload []byte) (wire.LeaderReply, error) {
	raw, err := c.askLeaderRaw(ctx, s, payload)
	if err != nil {
		return wire.LeaderReply{}, err
	}
	return wire.DecodeLeaderReply(raw)
}

// errNoOtherMember means that the request was not sent because this node knows no other
// member.
var errNoOtherMember = fmt.Errorf("cluster: no other member is known: %w", remote.ErrClosed)

// askLeaderRaw is askLeader for services with another reply type. It returns the raw
// reply.
func (c *Cluster) askLeaderRaw(ctx context.Context, s remote.Service, payload []byte) ([]byte, error) {
	to, ok := c.leaderOrOther()
	if !ok {
		return nil, errNoOtherMember
	}
	return c.askMember(ctx, to, s, payload)
}

// askMember asks one member. When the request fails it forgets the member as leader,
// and probes it if the connection is gone.
func (c *Cluster) askMember(ctx context.Context, to member.Node, s remote.Service, payload []byte) ([]byte, error) {
	raw, err := c.transport.Ask(ctx, to, s, payload)
	if err != nil {
		if c.replica.Leader().Node == to {
			c.replica.ForgetLeader(to) // the next request goes to another member
		}
		if notSent(err) {
			c.suspect(to)
		}
		return nil, fmt.Errorf("cluster: ask %s of %s: %w", s, to, err)
	}
	c.onContact(to.ID)
	return raw, nil
}

// notSent reports whether the request never left this node because the connection is
// gone.
func notSent(err error) bool {
	var re *remote.Error
	return errors.Is(err, remote.ErrClosed) || (errors.As(err, &re) && re.Code == remote.CodeNotSent)
}

// leaderOrOther returns the leader, or a random other member if this node knows no leader.
func (c *Cluster) leaderOrOther() (member.Node, bool) {
	if l := c.replica.Leader().Node; l.ID != "" && l.ID != c.self.ID {
		return l, true
	}
	var others []member.Node
	for _, m := range c.View().Members {
		if m.ID != c.self.ID && m.Status != member.Down {
			others = append(others, m.Node)
		}
	}
	if len(others) == 0 {
		return member.Node{}, false
	}
	return others[rand.IntN(len(others))], true
}

// propose asks the leader to commit this node's status change or shard releases.
// It retries until the change is committed or permanently rejected, or ctx is
// done.
func (c *Cluster) propose(ctx context.Context, p wire.Propose) error {
	p.ID = c.self.ID
	retry := wait.Backoff{Min: 10 * time.Millisecond, Max: 200 * time.Millisecond}
	var last error
	for {
		p.Generation = c.generation.Load() // may change between attempts
		reply, err := c.proposeOnce(ctx, p)
		switch {
		case err != nil:
			last = err
		case reply.OK:
			return nil
		case reply.Gone:
			return fmt.Errorf("%w: %s", ErrNotRunning, reply.Refusal)
		case reply.NotLeader:
			c.learnLeader(reply)
			last = errNotLeader
		case reply.Final:
			return &RefusedError{Reason: reply.Refusal, Permanent: true}
		default:
			last = errors.New(reply.Refusal)
		}

		select {
		case <-time.After(retry.Next()):
		case <-c.membershipOver:
			return fmt.Errorf("%w: %w", ErrNotRunning, c.endReason)
		case <-ctx.Done():
			return fmt.Errorf("cluster: propose: %w (last attempt: %w)", ctx.Err(), last)
		}
	}
}

// proposeOnce makes one attempt of propose.
func (c *Cluster) proposeOnce(ctx context.Context, p wire.Propose) (wire.LeaderReply, error) {
	if l := c.leading.Load(); l != nil {
		return l.commitProposal(ctx, p), nil
	}
	payload, err := wire.EncodePropose(p)
	if err != nil {
		return wire.LeaderReply{}, err
	}
	actx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return c.askLeader(actx, servicePropose, payload)
}

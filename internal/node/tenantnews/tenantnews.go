// Package tenantnews spreads the fact that a service has tenants among the members of its cluster. It implements
// [tenant.Peers] with one kind of message, whose request and reply both state whether their sender knows of tenants.
package tenantnews

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	service remote.Service = "tenants"
	// hasTenants is the payload of a node that knows of tenants. Other nodes send an empty one.
	hasTenants = "1"

	// replyTimeout limits one round of messages, and retryAfter is the time between rounds.
	replyTimeout, retryAfter = time.Second, 50 * time.Millisecond
)

type peers struct {
	transport remote.Transport
	view      func() *member.View
}

// Connect connects p to the other members in view. It must be called before the transport runs.
func Connect(p *tenant.Presence, transport remote.Transport, view func() *member.View) {
	p.Connect(peers{transport, view})
	transport.Handle(service, func(m remote.Message) {
		if string(m.Payload) == hasTenants {
			p.OnAnnouncement()
		}

		var reply []byte
		if p.InCluster() {
			reply = []byte(hasTenants)
		}
		if m.Reply != nil {
			m.Reply(reply, nil)
		}
	})
}

// Announce implements tenant.Peers. It includes members that join while it waits, and stops waiting for downed members.
func (p peers) Announce(ctx context.Context) error {
	notified := map[member.NodeID]bool{}
	for {
		others, isMember := p.otherMembers()
		others = slices.DeleteFunc(others, func(m member.Member) bool { _, ok := notified[m.ID]; return ok })
		if isMember && len(others) == 0 {
			return nil
		}

		replies := p.exchange(ctx, others, []byte(hasTenants))
		maps.Copy(notified, replies)
		if len(replies) == 0 && !wait.Sleep(ctx, retryAfter) {
			return ctx.Err()
		}
	}
}

// Ask implements tenant.Peers. One reply is enough, because an announcement reaches all members.
func (p peers) Ask(ctx context.Context) (bool, error) {
	for {
		others, isMember := p.otherMembers()
		replies := p.exchange(ctx, others, nil)
		if isMember && (len(others) == 0 || len(replies) > 0) {
			return slices.Contains(slices.Collect(maps.Values(replies)), true), nil
		}
		if !wait.Sleep(ctx, retryAfter) {
			return false, ctx.Err()
		}
	}
}

func (p peers) otherMembers() (others []member.Member, isMember bool) {
	for _, m := range p.view().Members {
		if m.ID == p.transport.Self().ID {
			isMember = true
		} else if m.Status != member.Down {
			others = append(others, m)
		}
	}
	return others, isMember
}

// exchange sends a payload to members concurrently. For each that has replied, it returns whether it knows of tenants.
func (p peers) exchange(ctx context.Context, members []member.Member, payload []byte) map[member.NodeID]bool {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()

	var mu sync.Mutex
	var asks sync.WaitGroup
	replies := map[member.NodeID]bool{}
	for _, m := range members {
		asks.Go(func() {
			reply, err := p.transport.Ask(ctx, m.Node, service, payload)

			// Release 15 nodes: they lack the service, and do not confine callers without a tenant.
			if failure, ok := errors.AsType[*remote.Error](err); err == nil || (ok && failure.Code == remote.CodeNoService) {
				mu.Lock()
				defer mu.Unlock()
				replies[m.ID] = string(reply) == hasTenants
			}
		})
	}
	asks.Wait()
	return replies
}

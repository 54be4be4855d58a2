package rig

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// liveTick is how often Live looks.
const liveTick = 50 * time.Millisecond

// Live waits until all shards are served in one cluster of all wanted places, and
// returns why that is not so when ctx ends.
func (r *Rig) Live(ctx context.Context) error {
	for {
		why := r.whyNotLive()
		if why == "" {
			return nil
		}
		if !Sleep(ctx, liveTick) {
			return fmt.Errorf("%s: %w", why, context.Cause(ctx))
		}
	}
}

// whyNotLive returns the reason why the cluster is not fully live, or "" if it is.
func (r *Rig) whyNotLive() string {
	members := map[member.NodeID]bool{}
	var in []*Process
	for _, at := range r.places {
		p := at.Now()
		if p != nil && p.Dead() {
			p = nil
		}
		wanted, _ := at.state()
		switch {
		case !wanted && p == nil:
			continue
		case p == nil:
			return fmt.Sprintf("node %d has not been started again", at.Index)
		case !wanted, p.isLeaving():
			return p.String() + " is still leaving"
		case p.Node() == nil:
			return p.String() + " is not in a cluster"
		case !p.Cluster().SessionValid():
			return p.String() + " has no session"
		}
		members[p.ID] = true
		in = append(in, p)
	}

	for _, p := range in {
		if why := p.whyIncomplete(in[0], members); why != "" {
			return why
		}
	}
	return ""
}

// whyIncomplete describes how the view of p is incomplete, compared with the process first and the full set of members.
func (p *Process) whyIncomplete(first *Process, members map[member.NodeID]bool) string {
	v := p.Cluster().View()
	if g := first.Cluster().View().Generation; v.Generation != g {
		return fmt.Sprintf("%s is in generation %d, %s in %d", p, v.Generation, first, g)
	}
	if len(v.Members) != len(members) {
		return fmt.Sprintf("%s sees %d members, there are %d", p, len(v.Members), len(members))
	}

	for _, m := range v.Members {
		if !members[m.ID] || m.Status != member.Up {
			return fmt.Sprintf("%s sees %s as %s", p, m.ID, m.Status)
		}
	}

	for _, name := range p.Types {
		rows, ok := p.Cluster().Shards(name)
		if !ok {
			return fmt.Sprintf("%s has no table of %q", p, name)
		}
		for i, row := range rows {
			if row.State != placement.Running || !members[row.Owner] {
				return fmt.Sprintf("shard %d of %q is %s at %q on %s", i, name, row.State, row.Owner, p)
			}
		}
	}
	return ""
}

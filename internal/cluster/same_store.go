package cluster

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// A physical copy of a store has the same cluster ID as the original. The version of the claim distinguishes the
// two, because the leader keeps rewriting the claim. A joining node reads its claim, asks a member to read its own,
// and reads again. If both use one store, the member's result lies between the other two.

const (
	// confirmations is how many uncached comparisons must fail, because a failover of the store can disturb one.
	confirmations = 2
	// absentVersion is a version that no claim reaches, so a swap that expects it only returns the row.
	absentVersion = 1 << 30
)

// claimRequest asks a member for the position of its claim.
type claimRequest struct {
	// Uncached asks for a read that no cache or replica can serve.
	Uncached bool `json:"uncached,omitempty"`
}

// claimPosition identifies a state of the claim. It is zero if the claim could not be read.
type claimPosition struct {
	Generation uint64 `json:"generation"`
	Version    uint64 `json:"version"`
}

// isAfter reports whether p has a higher generation or version than other.
func (p claimPosition) isAfter(other claimPosition) bool {
	return p.Generation > other.Generation || p.Version > other.Version
}

// readClaimPosition reads the position of this node's claim.
func (c *Cluster) readClaimPosition(ctx context.Context, q claimRequest) claimPosition {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	row, err := c.cfg.Arbiter.ReadClaim(ctx)
	if err == nil && q.Uncached {
		row, _, err = c.cfg.Arbiter.SwapClaim(ctx, absentVersion, row)
	}
	if err != nil {
		return claimPosition{}
	}
	return claimPosition{row.Generation, row.Version}
}

// onClaim reads the claim for a node that wants to join.
func (c *Cluster) onClaim(m remote.Message) {
	var q claimRequest
	if err := json.Unmarshal(m.Payload, &q); err != nil {
		m.Reply(nil, &remote.Error{Code: remote.CodeMalformed, Text: err.Error()})
		return
	}
	unknown := func(wire.LeaderReply) ([]byte, error) { return json.Marshal(claimPosition{}) }
	c.serveAs(m, func(ctx context.Context) ([]byte, error) {
		if c.cfg.Arbiter == nil || c.generation.Load() == 0 {
			return unknown(wire.LeaderReply{})
		}
		return json.Marshal(c.readClaimPosition(ctx, q))
	}, unknown)
}

// checkSameStore returns a permanent rejection if this node and a member use different copies of one store.
func (c *Cluster) checkSameStore(ctx context.Context, n member.Node) error {
	for round := range 1 + confirmations {
		if !c.storesDiffer(ctx, n, claimRequest{Uncached: round > 0}) {
			return nil
		}
	}
	return &RefusedError{Permanent: true, Reason: fmt.Sprintf(
		"this node and %s use different copies of one store, such as a restored backup or a former primary: give all nodes the same store, or stop all nodes before switching to the copy", n)}
}

// storesDiffer compares the claims once. It returns false if either claim cannot be read.
func (c *Cluster) storesDiffer(ctx context.Context, n member.Node, q claimRequest) bool {
	var unknown, theirs claimPosition
	before := c.readClaimPosition(ctx, q)
	if before == unknown {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, 2*storeTimeout)
	defer cancel()
	request, _ := json.Marshal(q) // cannot fail
	reply, err := c.transport.Ask(asking, n, serviceClaim, request)
	if err != nil || json.Unmarshal(reply, &theirs) != nil || theirs == unknown {
		return false
	}
	after := c.readClaimPosition(ctx, q)
	return after != unknown && (before.isAfter(theirs) || theirs.isAfter(after))
}

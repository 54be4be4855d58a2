package cluster

import (
	"context"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Evidence is an external source of proof that a node's process has stopped, such as the
// API of Kubernetes or ECS. The cluster queries it only about nodes that are not
// responding.
type Evidence interface {
	// Stopped returns the IDs of those nodes that have definitely stopped and will never
	// run again. It must omit any node whose state it does not know. It must return when
	// ctx is done, and must be safe for concurrent use.
	Stopped(ctx context.Context, nodes []member.Node) ([]member.NodeID, error)
}

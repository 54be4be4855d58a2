package cluster

import "github.com/holdfast-go/holdfast/cluster"

// Programs use these names, so the public package declares and documents them.
type (
	// Timing holds the timeouts of the membership protocol.
	Timing = cluster.Timing
	// Evidence is an external source of proof that a node has stopped.
	Evidence = cluster.Evidence
)

// [Cluster.Ended] delivers one of these errors, once.
var (
	ErrDowned     = cluster.ErrDowned
	ErrLostQuorum = cluster.ErrLostQuorum
	ErrSuperseded = cluster.ErrSuperseded
	ErrDissolved  = cluster.ErrDissolved
)

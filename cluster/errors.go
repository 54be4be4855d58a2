package cluster

import "errors"

// Errors that terminate a node's membership. holdfast.Node.Err returns them.
// The node then shuts down, and may restart as a new member.
var (
	// ErrDowned means that the cluster declared this node down. Its shards have new
	// owners.
	ErrDowned = errors.New("cluster: this node was downed by the cluster")
	// ErrLostQuorum means that this node cannot get a leader to renew its session (its
	// permission to run entities), and that its side of the network partition is not
	// allowed to continue alone. The error that wraps ErrLostQuorum describes both sides
	// and the split-brain rule that applied.
	ErrLostQuorum = errors.New("cluster: no session, and this side must not continue alone")
	// ErrSuperseded means that a newer generation of the cluster runs without this
	// node.
	ErrSuperseded = errors.New("cluster: a newer generation of the cluster exists")
	// ErrDissolved means that the split-brain strategy stopped this node's side of a
	// network partition even though that side had the majority. The strategy either
	// prefers another side or stops all sides.
	ErrDissolved = errors.New("cluster: the split-brain resolver stopped this side")
)

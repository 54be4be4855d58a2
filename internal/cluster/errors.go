package cluster

import (
	"errors"
	"fmt"
)

// Errors that terminate a node's membership. [Cluster.Ended] delivers one of them,
// once. The node must then shut down, and may restart as a new member.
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

// ErrClaimed is returned by [Cluster.Form] if the store shows that other nodes may still
// be running the cluster. The caller should keep looking for those nodes and join them.
var ErrClaimed = errors.New("cluster: a generation of this cluster may be alive")

// ErrNotRunning means that Run is not running, or that this node is not a member yet.
var ErrNotRunning = errors.New("cluster: this node is not a member of a running cluster")

// errNotLeader means that this node is not, or is no longer, the leader.
var errNotLeader = errors.New("cluster: this node does not lead")

// RefusedError is returned when the cluster refuses to let this node join.
type RefusedError struct {
	// Reason describes the mismatched setting and both values.
	Reason string
	// Permanent is true when retrying cannot help until the configuration changes.
	Permanent bool
}

// Error implements error.
func (e *RefusedError) Error() string { return fmt.Sprintf("cluster: join refused: %s", e.Reason) }

// Final reports whether the rejection is permanent.
func (e *RefusedError) Final() bool { return e.Permanent }

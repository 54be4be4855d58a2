package cluster

import (
	"errors"
	"fmt"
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

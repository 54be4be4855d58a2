// Package cluster has the settings and errors of a node's membership.
package cluster

import "github.com/holdfast-go/holdfast/internal/cluster"

type (
	// Timing is the type of holdfast.Config.Timing.
	Timing = cluster.Timing
	// Evidence is the type of holdfast.Config.Evidence.
	Evidence = cluster.Evidence
)

// The errors with which a node loses its membership; see holdfast.Node.Err.
var (
	ErrDowned     = cluster.ErrDowned
	ErrLostQuorum = cluster.ErrLostQuorum
	ErrSuperseded = cluster.ErrSuperseded
	ErrDissolved  = cluster.ErrDissolved
)

// DefaultTiming returns the timing of the profile default.
func DefaultTiming() Timing { return cluster.DefaultTiming() }

// FastTiming returns the timing of the profile fast.
func FastTiming() Timing { return cluster.FastTiming() }

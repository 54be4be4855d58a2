// Package voting passes facts about the cluster's voters from the node to package protoactor, which uses them to pause
// its actors during an election instead of stopping them.
package voting

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Elections holds the sources and settings for detecting an election.
type Elections struct {
	Membership

	// Renew is the time between the renewals of a session.
	Renew time.Duration
	// MaxVoters is holdfast.SplitBrain.MaxVoters.
	MaxVoters int
}

// Membership is implemented by cluster.Cluster.
type Membership interface {
	SessionValid() bool
	SessionEnds() time.Time
	View() *member.View
	Voters() ([]member.NodeID, bool)
}

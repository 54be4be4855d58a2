package placement

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

// Policy limits the changes that [Plan] proposes. The zero value is the default policy.
type Policy struct {
	// MaxMoves limits how many shards may be moving concurrently, across all entity types.
	// Defaults to 50.
	//
	// The limit is ten times as high for shards that were just assigned for the first
	// time; see Input.Fresh. It does not apply to the shards of a leaving node, because
	// that node has only a limited time to hand them over.
	MaxMoves int
	// MaxOps limits the number of ops in one Decision, which keeps each update of the
	// table small. Any remaining ops are proposed by the next call to Plan. Defaults to
	// 4096.
	MaxOps int
	// Eager makes Plan correct even small differences in load. By default, small
	// differences are tolerated so that shards do not move whenever the load fluctuates.
	Eager bool
}

// Defaults of [Policy].
const (
	DefaultMaxMoves = 50
	DefaultMaxOps   = 4096
)

// WithDefaults returns the policy with zero fields replaced by their defaults.
func (p Policy) WithDefaults() Policy {
	p.MaxMoves = cmp.Or(p.MaxMoves, DefaultMaxMoves)
	p.MaxOps = cmp.Or(p.MaxOps, DefaultMaxOps)
	return p
}

// Validate reports all problems of the policy at once.
func (p Policy) Validate() error {
	var errs []error
	if p.MaxMoves < 0 {
		errs = append(errs, fmt.Errorf("placement: Policy.MaxMoves is %d: use a positive number, or 0 for %d", p.MaxMoves, DefaultMaxMoves))
	}
	if p.MaxOps < 0 {
		errs = append(errs, fmt.Errorf("placement: Policy.MaxOps is %d: use a positive number, or 0 for %d", p.MaxOps, DefaultMaxOps))
	}
	return errors.Join(errs...)
}

// Input is the input of the coordinator. Plan does not change it.
type Input struct {
	Table   *Table
	Members []member.Member
	// Suspended reports whether a member has stopped responding. Such a member receives no
	// shards. If Suspended is nil, no member is suspended.
	Suspended func(member.NodeID) bool
	// Cordoned returns the restriction that an operator has placed on a member. If
	// Cordoned is nil, all members are Open.
	Cordoned func(member.NodeID) Cordon
	// Strategy returns the strategy of a type. A nil function or result means allocation.Balanced{}.
	Strategy func(entityType string) allocation.Strategy
	// Loads has the measured loads, or is nil. Planning updates a cache in it, so concurrent plans must not share it.
	Loads *Loads
	// Young reports whether a shard with the given epoch was assigned too recently to be
	// moved again because of its load. If Young is nil, no shard is young.
	Young func(epoch uint64) bool
	// Fresh reports whether a shard with the given epoch was assigned only moments ago.
	// Such shards are cheap to move, because few of their entities have started. They are
	// common while a cluster forms, when the first members own all shards. If Fresh is
	// nil, no shard is fresh.
	Fresh func(epoch uint64) bool
	// Pulled returns the member to which a shard was pulled, or "". Rebalancing leaves the shard there. Optional.
	Pulled func(Key) member.NodeID
	// Progress is the state of the rolling update while members run different app versions.
	Progress Progress
}

// Progress is the state of a rolling update. The caller measures the times.
type Progress uint8

const (
	// Progressing means that members are being replaced, so rebalancing waits.
	Progressing Progress = iota
	// Stalled means that no member has been replaced for a while, so rebalancing resumes.
	// If there are enough updated members to take over all shards, rebalancing uses only
	// those members.
	Stalled
	// Abandoned means that the mix of versions is permanent, so versions are ignored.
	Abandoned
)

// A Cordon is a restriction that an operator places on a member's shards. The numeric
// values are sent to other nodes, so new values must be added at the end.
type Cordon uint8

// Cordons of a member.
const (
	// Open members may own shards.
	Open Cordon = iota
	// Cordoned members get no new shards and keep what they have.
	Cordoned
	// Draining members get no new shards, and theirs move away.
	Draining
)

// String returns the lower-case name of the cordon.
func (c Cordon) String() string {
	switch c {
	case Open:
		return "open"
	case Cordoned:
		return "cordoned"
	case Draining:
		return "draining"
	}
	return fmt.Sprintf("cordon(%d)", uint8(c))
}

// Action is the purpose of the ops of a [Reason]. The texts appear in logs.
type Action string

// Actions.
const (
	// Place gives unassigned shards to members.
	Place Action = "place"
	// Evacuate moves shards away from members that leave, are drained, or do not
	// host the type.
	Evacuate Action = "evacuate"
	// Replace moves shards to the new members in a rolling update.
	Replace Action = "replace"
	// FollowPins moves shards to the members that they are pinned to.
	FollowPins Action = "follow-pins"
	// Rebalance moves shards to even out the load.
	Rebalance Action = "rebalance"
	// Renumber takes the shards of a type from their owners because their number is about to change.
	Renumber Action = "renumber"
	// Wait means that a change is needed but is not yet possible. It has no ops. Every
	// plan reports it again until the change becomes possible.
	Wait Action = "wait"
)

// Reason explains the ops of one entity type and action, or why there are none.
type Reason struct {
	Type   string
	Action Action
	// Shards is the number of ops. For the action Wait, it is the number of waiting
	// shards, or 0 if that number is unknown.
	Shards int
	// Text is a human-readable explanation, including the values behind the decision.
	Text string
}

// Decision has the changes that Plan proposes.
type Decision struct {
	// Ops are the changes to pass to [Table.Apply]. They are grouped by entity type.
	// Within a type, assignments come before moves.
	Ops []Op
	// Reasons has one entry for each type and action.
	Reasons []Reason
	// More is set if Ops was cut off at Policy.MaxOps. Apply the ops and call Plan again.
	More bool
}

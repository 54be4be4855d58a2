package table

import (
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// A Command changes the table. All implementations are in this file.
type Command interface{ command() }

// Form is the first command of a generation.
type Form struct {
	Generation uint64
	// Settings holds the values that must be equal on all members, by name.
	Settings map[string]string
	// Types are the entity types and their numbers of shards.
	Types map[string]int
	// Roles maps each entity type to the role required to host it. Types without a role are
	// omitted.
	Roles map[string]string
	// Member is the founding member. Its status is Up immediately.
	Member member.Member
	// Held means that sessions of an earlier generation may still be valid, see [Open].
	Held bool
}

// Join accepts a member as Joining.
type Join struct{ Member member.Member }

// SetStatus changes a member's status.
type SetStatus struct {
	ID     member.NodeID
	Status member.Status
}

// Expire declares a member's session expired: its shards become unassigned. A later
// session of the member is valid only after the member has applied this command.
type Expire struct{ ID member.NodeID }

// Place applies placement operations.
type Place struct{ Ops []placement.Op }

// Cordon controls whether shards may be assigned to a member. The setting is kept until the
// member is removed.
type Cordon struct {
	ID    member.NodeID
	Level placement.Cordon
}

// Recover is the first command of a generation whose predecessor lost its quorum. It keeps the
// members and shard owners, assigns new epochs, and cancels moves in progress.
type Recover struct {
	Generation uint64
	// Table is the previous generation's table, from its most up-to-date survivor.
	Table Snapshot
	// Held means that the table may lack the last commits, so that unknown sessions may
	// still be valid, see [Open]. The new generation is also held when Table is.
	Held bool
}

// Open declares that all sessions of earlier generations have expired. A held generation grants
// no sessions until then. Open is replicated so that later leaders and successor generations
// know whether they must still wait.
type Open struct{}

// Dissolve stops the generation on this side of a partition, as decided by the split-brain
// resolver. No sessions are confirmed afterwards.
type Dissolve struct{ Reason string }

func (Form) command()      {}
func (Recover) command()   {}
func (Open) command()      {}
func (Dissolve) command()  {}
func (Join) command()      {}
func (SetStatus) command() {}
func (Expire) command()    {}
func (Place) command()     {}
func (Cordon) command()    {}

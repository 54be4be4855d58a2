package table

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// Table is the replicated state. It is not safe for concurrent use, so its replica must
// synchronize access.
type Table struct {
	// Generation is the cluster's generation, or 0 before Form.
	Generation uint64
	// Index is the index of the last applied command.
	Index uint64
	// Settings holds the values that are equal on all members.
	Settings map[string]string
	// Types are the entity types and their numbers of shards.
	Types map[string]int
	// Shards is the placement of all types.
	Shards *placement.Table
	// Born is the index of the Recover command, or 0 if the generation started from scratch. A
	// node's session is valid only after it has applied this index.
	Born uint64
	// Base is added to the index of a join to get the member's JoinedAt, so that
	// members from before a Recover stay older.
	Base uint64
	// Held means that sessions of earlier generations may still be valid. None is
	// granted before Open.
	Held bool
	// Dissolved is the reason from the Dissolve command, or empty if there was none.
	Dissolved string
	// Retyped is the index of the last command that added, removed or resized entity types.
	// It is 0 in a table built from a snapshot.
	Retyped uint64
	// Resized is the index of the last command that changed a type's number of shards.
	Resized uint64

	members members
	expired map[member.NodeID]uint64
	cordons map[member.NodeID]placement.Cordon // those that are not Open
}

// Delta describes the changes made by one command.
type Delta struct {
	Index uint64
	// Members lists the changed members with their new status. A removed member appears once.
	Members []member.Member
	// Shards lists the changed shards.
	Shards []placement.Change
}

// Errors returned by Apply. A failed command advances the index but changes nothing else.
var (
	// ErrNotFormed means that the first command was not Form or Recover.
	ErrNotFormed = errors.New("table: the cluster has not formed")
	// ErrFormed means that Form or Recover was applied to a table that is already formed.
	ErrFormed = errors.New("table: the cluster has formed already")
	// ErrUnknownMember means that the command refers to a member that is not in the table.
	ErrUnknownMember = errors.New("table: unknown member")
	// ErrMemberExists means that the node id has joined already.
	ErrMemberExists = errors.New("table: member exists already")
	// ErrAddrTaken means that the address belongs to another member, which is not down.
	ErrAddrTaken = errors.New("table: address belongs to another member")
	// ErrEnding means that only exiting members are left, so no node may join any more.
	ErrEnding = errors.New("table: the cluster is shutting down")
	// ErrOwnsShards means that a member cannot exit while it owns shards.
	ErrOwnsShards = errors.New("table: member still owns shards")
)

// New returns an empty table.
func New() *Table {
	return &Table{
		Settings: map[string]string{},
		Types:    map[string]int{},
		Shards:   placement.NewTable(),
		members:  members{byID: map[member.NodeID]member.Member{}},
		expired:  map[member.NodeID]uint64{},
		cordons:  map[member.NodeID]placement.Cordon{},
	}
}

// Member returns a member by id.
func (t *Table) Member(id member.NodeID) (member.Member, bool) {
	m, ok := t.members.byID[id]
	return m, ok
}

// Members returns all members in address order. The slice is shared and never changes;
// do not modify it.
func (t *Table) Members() []member.Member { return t.members.list() }

// Expired returns the index that a member must apply before its session is valid. This is the
// index of its last Expire or of the table's Recover, whichever is later.
func (t *Table) Expired(id member.NodeID) uint64 { return max(t.Born, t.expired[id]) }

// Cordon returns the cordon of a member.
func (t *Table) Cordon(id member.NodeID) placement.Cordon { return t.cordons[id] }

// Cordons returns the cordons of all members that are cordoned or draining.
func (t *Table) Cordons() map[member.NodeID]placement.Cordon { return maps.Clone(t.cordons) }

// Apply applies the command at index, which must be above t.Index.
func (t *Table) Apply(index uint64, c Command) (Delta, error) {
	if index <= t.Index {
		return Delta{}, fmt.Errorf("table: index %d is not above %d", index, t.Index)
	}

	// A rejected command also advances the index, because it occupies an entry of the log.
	t.Index = index
	d := Delta{Index: index}
	switch c := c.(type) { // before d is copied
	case Form:
		err := t.form(&d, c)
		return d, err
	case Recover:
		err := t.recover(&d, c)
		return d, err
	}

	if t.Generation == 0 {
		return d, ErrNotFormed
	}

	var err error
	switch c := c.(type) {
	case Join:
		if err = t.join(&d, c.Member); err == nil {
			err = t.addTypes(&d, c.Member.Types)
		}
	case SetStatus:
		err = t.setStatus(&d, c)
		t.forgetTypes(d)
	case Expire:
		if _, ok := t.members.byID[c.ID]; !ok {
			return d, fmt.Errorf("%w: %s", ErrUnknownMember, c.ID)
		}
		t.expired[c.ID] = index
		d.Shards = t.Shards.Drop(index, c.ID)
	case Place:
		d.Shards = t.Shards.Apply(index, c.Ops, t.isEligible)
	case Cordon:
		err = t.cordon(c)
	case Open:
		t.Held = false
	case Dissolve:
		if t.Dissolved == "" {
			t.Dissolved = c.Reason
		}
	default:
		err = fmt.Errorf("table: unknown command %T", c)
	}

	// The command may have released the last shard of a type that is waiting to be resized.
	t.resizeTypes(&d)
	return d, err
}

func (t *Table) cordon(c Cordon) error {
	if _, ok := t.members.byID[c.ID]; !ok {
		return fmt.Errorf("%w: %s", ErrUnknownMember, c.ID)
	}
	switch c.Level {
	case placement.Open:
		delete(t.cordons, c.ID)
	case placement.Cordoned, placement.Draining:
		t.cordons[c.ID] = c.Level
	default:
		return fmt.Errorf("table: unknown cordon %d", c.Level)
	}
	return nil
}

func (t *Table) form(d *Delta, f Form) error {
	if t.Generation != 0 {
		return ErrFormed
	}
	if f.Generation == 0 || f.Member.ID == "" {
		return errors.New("table: form needs a generation and a member")
	}

	shards := placement.NewTable()
	for _, name := range slices.Sorted(maps.Keys(f.Types)) {
		if err := shards.Register(name, f.Types[name]); err != nil {
			return err
		}
	}

	t.Generation, t.Shards, t.Held = f.Generation, shards, f.Held
	t.Settings, t.Types = maps.Clone(f.Settings), maps.Clone(f.Types)
	if t.Settings == nil {
		t.Settings = map[string]string{}
	}
	if t.Types == nil {
		t.Types = map[string]int{}
	}

	for name, role := range f.Roles {
		shards.SetRole(name, role)
	}
	m := f.Member
	m.Status, m.JoinedAt = member.Up, d.Index
	t.members.put(m)
	shards.Watch(t.members.ordered)
	d.Members = append(d.Members, m)
	d.Shards = shards.Rows()
	return nil
}

// recover continues with the table of an earlier generation.
func (t *Table) recover(d *Delta, r Recover) error {
	if t.Generation != 0 {
		return ErrFormed
	}
	if r.Generation <= r.Table.Generation {
		return fmt.Errorf("table: recover to generation %d from %d", r.Generation, r.Table.Generation)
	}
	if r.Table.Generation == 0 {
		return errors.New("table: recover from the table of a generation that has not formed")
	}

	old, err := FromSnapshot(r.Table)
	if err != nil {
		return err
	}
	old.Shards.Restamp(d.Index)
	old.Index, old.Generation, old.Born, old.Dissolved = d.Index, r.Generation, d.Index, ""
	old.Held = old.Held || r.Held
	clear(old.expired)
	for _, m := range old.members.byID {
		old.Base = max(old.Base, m.JoinedAt)
	}

	*t = *old
	d.Members, d.Shards = t.Members(), t.Shards.Rows()
	return nil
}

func (t *Table) join(d *Delta, m member.Member) error {
	if m.ID == "" || m.Addr == "" {
		return errors.New("table: join needs a node id and an address")
	}
	if _, ok := t.members.byID[m.ID]; ok {
		return fmt.Errorf("%w: %s", ErrMemberExists, m.ID)
	}

	for _, have := range t.members.withAddress(m.Addr) {
		if have.Addr == m.Addr && have.Status != member.Down {
			return fmt.Errorf("%w: %s is %s at %s", ErrAddrTaken, have.ID, have.Status, have.Addr)
		}
	}

	if t.allExiting() {
		return ErrEnding
	}
	m.Status, m.JoinedAt = member.Joining, t.Base+d.Index
	t.members.put(m)
	t.Shards.Watch(t.members.ordered)
	d.Members = append(d.Members, m)
	return nil
}

// allExiting reports whether all remaining members are exiting. No node may join then, because the
// last member records in the store that the cluster is empty.
func (t *Table) allExiting() bool {
	exits := false
	for _, m := range t.members.ordered {
		switch m.Status {
		case member.Joining, member.Up, member.Leaving:
			return false
		case member.Exiting:
			exits = true
		case member.Down, member.Removed:
		}
	}
	return exits
}

func (t *Table) setStatus(d *Delta, c SetStatus) error {
	m, ok := t.members.byID[c.ID]
	if !ok {
		return fmt.Errorf("%w: %s", ErrUnknownMember, c.ID)
	}
	if m.Status == c.Status {
		return nil
	}
	if !m.Status.CanBecome(c.Status) {
		return &member.TransitionError{ID: c.ID, From: m.Status, To: c.Status}
	}
	if n := t.Shards.Owned(c.ID); c.Status == member.Exiting && n > 0 {
		return fmt.Errorf("%w: %s owns %d", ErrOwnsShards, c.ID, n)
	}

	m.Status = c.Status
	t.members.put(m)
	if c.Status == member.Down || c.Status == member.Removed {
		d.Shards = t.Shards.Drop(d.Index, c.ID)
	}

	if c.Status == member.Removed {
		t.members.remove(m)
		delete(t.expired, c.ID)
		delete(t.cordons, c.ID)
		d.Shards = append(d.Shards, t.Shards.Forget(c.ID)...)
	}

	t.Shards.Watch(t.members.ordered)
	d.Members = append(d.Members, m)
	return nil
}

func (t *Table) isEligible(id member.NodeID) bool {
	m, ok := t.members.byID[id]
	return ok && m.Status == member.Up && t.cordons[id] == placement.Open
}

// Snapshot is a serializable copy of a table.
type Snapshot struct {
	Generation, Index uint64
	Settings          map[string]string
	Types             map[string]int
	Members           []member.Member
	Shards            []placement.Change
	Expired           map[member.NodeID]uint64
	Born, Base        uint64
	Held              bool
	Dissolved         string
	// Roles maps each entity type to its required role. Types without a role are omitted.
	Roles map[string]string
	// Cordons of members that are cordoned or draining.
	Cordons map[member.NodeID]placement.Cordon
	// Updates are the rolling updates, by role.
	Updates map[string]placement.Update
}

// Snapshot copies the table.
func (t *Table) Snapshot() Snapshot {
	return Snapshot{
		Generation: t.Generation, Index: t.Index,
		Settings: maps.Clone(t.Settings), Types: maps.Clone(t.Types),
		Members: t.Members(), Shards: t.Shards.Rows(), Expired: maps.Clone(t.expired),
		Born: t.Born, Base: t.Base, Held: t.Held, Dissolved: t.Dissolved,
		Roles: t.roles(), Cordons: maps.Clone(t.cordons), Updates: t.Shards.Updates(),
	}
}

func (t *Table) roles() map[string]string {
	out := map[string]string{}
	for _, name := range t.Shards.Types() {
		if role := t.Shards.Role(name); role != "" {
			out[name] = role
		}
	}
	return out
}

// FromSnapshot builds the table of a snapshot.
func FromSnapshot(s Snapshot) (*Table, error) {
	shards, err := placement.Load(s.Shards)
	if err != nil {
		return nil, err
	}
	t := New()
	t.Generation, t.Index, t.Shards = s.Generation, s.Index, shards
	t.Born, t.Base, t.Held, t.Dissolved = s.Born, s.Base, s.Held, s.Dissolved
	maps.Copy(t.Settings, s.Settings)
	maps.Copy(t.Types, s.Types)
	maps.Copy(t.expired, s.Expired)
	maps.Copy(t.cordons, s.Cordons)
	for name, role := range s.Roles {
		shards.SetRole(name, role)
	}

	shards.SetUpdates(s.Updates)
	for name, n := range s.Types {
		if got := len(shards.Shards(name)); got != n {
			return nil, fmt.Errorf("table: snapshot has %d shards of %q, its types say %d", got, name, n)
		}
	}

	for _, m := range s.Members {
		if m.ID == "" {
			return nil, errors.New("table: snapshot has a member without id")
		}
		t.members.put(m)
	}
	return t, nil
}

package placement

import (
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
)

func TestFollowAssignsPlannedOwner(t *testing.T) {
	up := func(id member.NodeID, status member.Status, roles ...string) member.Member {
		return member.Member{Node: member.Node{ID: id, Addr: string(id) + ":1"}, Status: status, Roles: roles}
	}
	everybody := func(member.NodeID) bool { return true }
	key := Key{Type: "t", Shard: 0}
	for name, c := range map[string]struct {
		to      member.Member
		epoch   uint64
		running bool
		in      func(*Input)
		want    bool
	}{
		"up":               {to: up("b", member.Up), epoch: 5, want: true},
		"leaving":          {to: up("b", member.Leaving), epoch: 5},
		"down":             {to: up("b", member.Down), epoch: 5},
		"another epoch":    {to: up("b", member.Up), epoch: 4},
		"not moving":       {to: up("b", member.Up), epoch: 5, running: true},
		"silent":           {to: up("b", member.Up), epoch: 5, in: func(in *Input) { in.Suspended = everybody }},
		"cordoned":         {to: up("b", member.Up), epoch: 5, in: func(in *Input) { in.Cordoned = func(member.NodeID) Cordon { return Cordoned } }},
		"drained":          {to: up("b", member.Up), epoch: 5, in: func(in *Input) { in.Cordoned = func(member.NodeID) Cordon { return Draining } }},
		"an older version": {to: up("b", member.Up), epoch: 5, in: func(in *Input) { in.Members[0].AppVersion = "2" }},
		"not in the list":  {to: up("c", member.Up), epoch: 5},
	} {
		t.Run(name, func(t *testing.T) {
			table := NewTable()
			if err := table.Register("t", 1); err != nil {
				t.Fatal(err)
			}
			table.Apply(5, []Op{{Kind: Assign, Key: key, Node: "a"}}, everybody)
			if !c.running {
				table.Apply(6, []Op{{Kind: BeginMove, Key: key, Node: "b", Epoch: 5}}, everybody)
			}

			in := Input{Table: table, Members: []member.Member{up("a", member.Up), c.to}}
			if c.in != nil {
				c.in(&in)
			}
			release := []Op{{Kind: Release, Key: key, Epoch: c.epoch}}
			got := Follow(in, release)
			if c.want != (len(got) == 1) {
				t.Fatalf("got %+v, want an assignment: %v", got, c.want)
			}
			if !c.want {
				return
			}

			changes := table.Apply(7, slices.Concat(release, got), everybody)
			row, _ := table.Get(key)
			if len(changes) != 2 || changes[0].Row.State != Unassigned || row.State != Running || row.Owner != "b" || row.Epoch != 7 {
				t.Errorf("got %+v and %+v, want it released, then running at b under a new epoch", changes, row)
			}
		})
	}
}

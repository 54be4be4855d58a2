package placement_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// bigCluster has 100,000 shards of 100 types and 100 members in three zones.
func bigCluster(b *testing.B) (*placement.Table, []member.Member) {
	b.Helper()
	tab := placement.NewTable()
	for i := range 100 {
		if err := tab.Register(fmt.Sprintf("type-%02d", i), 1000); err != nil {
			b.Fatal(err)
		}
	}
	var members []member.Member
	for i := range 100 {
		members = append(members, member.Member{
			Node:   member.Node{ID: member.NodeID(fmt.Sprintf("%016x", i)), Addr: fmt.Sprintf("10.0.%d.%d:25520", i/250, i%250)},
			Status: member.Up, Zone: string(rune('a' + i%3)), AppVersion: "1.4.2",
		})
	}
	return tab, members
}

// settleAll plans and applies until everything runs.
func settleAll(b *testing.B, tab *placement.Table, members []member.Member) {
	b.Helper()
	for index := uint64(1); ; index++ {
		d := placement.Plan(placement.Input{Table: tab, Members: members}, placement.Policy{})
		if len(d.Ops) == 0 {
			return
		}
		tab.Apply(index, d.Ops, all)
	}
}

// A leader gives 100,000 shards to 100 members, in commands of the usual size.
func BenchmarkAFullCluster(b *testing.B) {
	for b.Loop() {
		tab, members := bigCluster(b)
		settleAll(b, tab, members)
	}
}

// One member of 100 leaves, or dies, with its thousand shards: what the leader
// plans and applies for it. Encoding is measured in internal/wire.
func BenchmarkOneMembershipChange(b *testing.B) {
	b.Run("leaves", func(b *testing.B) {
		tab, members := bigCluster(b)
		settleAll(b, tab, members)
		members[42].Status = member.Leaving
		b.ResetTimer()
		for b.Loop() {
			d := placement.Plan(placement.Input{Table: tab, Members: members}, placement.Policy{})
			if len(d.Ops) != 1000 {
				b.Fatalf("got %d ops, want 1000", len(d.Ops))
			}
		}
	})
	b.Run("dies", func(b *testing.B) {
		tab, members := bigCluster(b)
		settleAll(b, tab, members)
		index := uint64(1 << 20)
		victim := members[42].ID
		up := append(append([]member.Member(nil), members[:42]...), members[43:]...)
		b.ResetTimer()
		for b.Loop() {
			index += 2
			lost := tab.Drop(index, victim)
			d := placement.Plan(placement.Input{Table: tab, Members: up}, placement.Policy{})
			tab.Apply(index+1, d.Ops, all)
			b.StopTimer() // give them back
			var back []placement.Op
			for _, c := range lost {
				back = append(back, placement.Op{Kind: placement.Release, Key: c.Key, Epoch: index + 1}, placement.Op{Kind: placement.Assign, Key: c.Key, Node: victim})
			}
			index++
			tab.Apply(index+1, back, all)
			index++
			b.StartTimer()
		}
	})
	b.Run("nothing to do", func(b *testing.B) {
		tab, members := bigCluster(b)
		settleAll(b, tab, members)
		b.ResetTimer()
		for b.Loop() {
			placement.Plan(placement.Input{Table: tab, Members: members}, placement.Policy{})
		}
	})
	b.Run("with measured loads", func(b *testing.B) {
		tab, members := bigCluster(b)
		settleAll(b, tab, members)
		var loads placement.Loads
		for _, m := range members {
			rest := map[string]float64{}
			for _, name := range tab.Types() {
				rest[name] = 1
			}
			loads.Report(tab, placement.LoadReport{Node: m.ID, Rest: rest})
		}
		members[42].Status = member.Leaving
		b.ResetTimer()
		for b.Loop() {
			placement.Plan(placement.Input{Table: tab, Members: members, Loads: &loads}, placement.Policy{})
		}
	})
}

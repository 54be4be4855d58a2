package httpapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

func moveMember(id member.NodeID, status member.Status, version string) member.Member {
	return member.Member{Node: member.Node{ID: id, Addr: string(id) + ":1"}, Status: status, AppVersion: version}
}

func row(shard int, r placement.Shard) []placement.Change {
	return []placement.Change{{Key: placement.Key{Type: "account", Shard: shard}, Row: r}}
}

func TestMoveIsReportedWithPhases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := httpapi.NewMoves(httpapi.MovesConfig{})
		if err != nil {
			t.Fatal(err)
		}
		after := func(d time.Duration) { time.Sleep(d) }
		key := placement.Key{Type: "account"}
		m.Reset(nil, nil) // before there is a cluster
		m.Reset([]member.Member{moveMember("a", member.Up, "1"), moveMember("b", member.Up, "1")}, row(0, placement.Shard{State: placement.Running, Owner: "a", Epoch: 5}))
		if last, open := m.Last(10); len(last) != 0 || open != 0 {
			t.Fatalf("got %+v before any move", last)
		}

		began := time.Now()
		m.Changed([]member.Member{moveMember("a", member.Leaving, "1")}, row(0, placement.Shard{State: placement.Moving, Owner: "a", Epoch: 5, To: "b"}))
		if last, open := m.Last(10); open != 1 || last[0].Phase != "draining" || last[0].Reason != "its owner is leaving" || last[0].To.Addr != "b:1" || last[0].Stopped != nil {
			t.Errorf("got %+v, %d under way, want one that drains because its owner leaves", last, open)
		}

		after(300 * time.Millisecond)
		m.Left(key, 5, httpapi.MoveLeft{BarrierMs: 20, StopMs: 280, Entities: 7})
		m.Changed(nil, row(0, placement.Shard{State: placement.Unassigned, To: "b"}))
		after(50 * time.Millisecond)
		m.Started(key, 9) // before the table tells, as it may
		m.Changed(nil, row(0, placement.Shard{State: placement.Running, Owner: "b", Epoch: 9}))
		m.Waited(key, 12, 340*time.Millisecond)
		m.Waited(key, 1, 10*time.Millisecond)
		m.Left(key, 5, httpapi.MoveLeft{BarrierMs: 20, StopMs: 280, Entities: 7}) // or after it
		last, open := m.Last(10)
		if open != 0 || len(last) != 1 {
			t.Fatalf("got %+v, %d under way", last, open)
		}

		mv := last[0]
		if mv.Phase != "assigned" || mv.DrainMs != 300 || mv.GapMs != 50 || mv.StartMs != 0 || mv.TotalMs != 350 || !mv.Asked.Equal(began) || mv.Started == nil {
			t.Errorf("got %+v, want 300ms of draining and 50ms without an owner", mv)
		}
		if mv.Left == nil || mv.Left.Entities != 7 || mv.Waited == nil || mv.Waited.Calls != 13 || mv.Waited.Ms != 340 {
			t.Errorf("got left %+v and waited %+v, want what the hooks said", mv.Left, mv.Waited)
		}

		after(2 * time.Minute)
		m.Waited(key, 100, time.Hour) // for something else
		if last, _ := m.Last(1); last[0].Waited.Calls != 13 {
			t.Errorf("got %d calls that waited, long after the move", last[0].Waited.Calls)
		}
	})
}

func TestEachMoveHasItsReason(t *testing.T) {
	running := placement.Shard{State: placement.Running, Owner: "a", Epoch: 5}
	moving := placement.Shard{State: placement.Moving, Owner: "a", Epoch: 5, To: "b"}
	with := func(change func(*placement.Shard)) placement.Shard { r := moving; change(&r); return r }
	for _, c := range []struct {
		name    string
		owner   member.Member
		row     placement.Shard
		cordons map[member.NodeID]placement.Cordon
		want    string
	}{
		{"evened out", moveMember("a", member.Up, "2"), moving, nil, "load balancing"},
		{"rolling", moveMember("a", member.Up, "1"), moving, nil, "a rolling update from 1 to 2"},
		{"leaving", moveMember("a", member.Leaving, "1"), moving, nil, "its owner is leaving"},
		{"drained", moveMember("a", member.Up, "2"), moving, map[member.NodeID]placement.Cordon{"a": placement.Draining}, "an operator is draining its owner"},
		{"pinned", moveMember("a", member.Up, "2"), with(func(r *placement.Shard) { r.Pinned = "b" }), nil, "it is pinned to the new owner"},
		{"ordered", moveMember("a", member.Up, "2"), with(func(r *placement.Shard) { r.Ordered = true }), nil, "an operator moved it"},
		{"down", moveMember("a", member.Down, "2"), placement.Shard{State: placement.Unassigned}, nil, "its owner is down"},
		{"removed with it", moveMember("a", member.Removed, "2"), placement.Shard{State: placement.Running, Owner: "b", Epoch: 8}, nil, "its owner is gone"},
		{"silent", moveMember("a", member.Up, "2"), placement.Shard{State: placement.Unassigned}, nil, "its owner's session expired, or the owner released it"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, err := httpapi.NewMoves(httpapi.MovesConfig{})
			if err != nil {
				t.Fatal(err)
			}
			m.Reset([]member.Member{moveMember("a", member.Up, c.owner.AppVersion), moveMember("b", member.Up, "2")}, row(0, running))
			m.Changed([]member.Member{c.owner}, row(0, c.row))
			m.Cordons(c.cordons) // as it is looked at from time to time
			last, _ := m.Last(1)
			if len(last) != 1 || last[0].Reason != c.want {
				t.Errorf("got %+v, want %q", last, c.want)
			}
		})
	}
}

// The number of recorded moves is limited, and a canceled move is removed.
func TestMovesLimitAndCancellation(t *testing.T) {
	if _, err := httpapi.NewMoves(httpapi.MovesConfig{Keep: -1}); err == nil {
		t.Error("a negative bound is taken")
	}
	m, err := httpapi.NewMoves(httpapi.MovesConfig{Keep: 3})
	if err != nil {
		t.Fatal(err)
	}

	var rows []placement.Change
	for i := range 10 {
		rows = append(rows, row(i, placement.Shard{State: placement.Running, Owner: "a", Epoch: 5})...)
	}
	m.Reset([]member.Member{moveMember("a", member.Up, "1"), moveMember("b", member.Up, "1")}, rows)
	for i := range 10 {
		m.Changed(nil, row(i, placement.Shard{State: placement.Moving, Owner: "a", Epoch: 5, To: "b"}))
	}

	m.Changed(nil, row(9, placement.Shard{State: placement.Running, Owner: "a", Epoch: 5}))
	m.Changed(nil, row(0, placement.Shard{State: placement.Running, Owner: "b", Epoch: 6})) // forgotten already
	last, open := m.Last(10)
	if len(last) != 2 || open != 2 || last[0].Shard != 8 || last[1].Shard != 7 {
		t.Errorf("got %+v, %d under way, want those of shards 8 and 7", last, open)
	}
}

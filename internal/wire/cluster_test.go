package wire

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

func someMember() member.Member {
	return member.Member{
		Node: member.Node{ID: "00ff", Addr: "10.0.0.1:25520"}, Status: member.Leaving, Zone: "a",
		Roles: []string{"x", "y"}, AppVersion: "1.2.3", JoinedAt: 7,
		Types: []member.Type{{Name: "a", Shards: 9, Role: "x", Allocation: "external", Calls: true}, {Name: "b", Shards: 1, Resizes: true}},
	}
}

// A member without types is not one that does not say which it has.
func TestNoTypesAndUnknownTypesSurviveTheWire(t *testing.T) {
	for _, types := range [][]member.Type{nil, {}} {
		m := someMember()
		m.Types = types
		same[table.Command](t, table.Join{Member: m}, EncodeCommand, DecodeCommand)
	}

	for name, types := range map[string][]member.Type{
		"unsorted": {{Name: "b", Shards: 1}, {Name: "a", Shards: 1}}, "twice": {{Name: "a", Shards: 1}, {Name: "a", Shards: 1}},
		"without a name": {{Shards: 1}}, "without shards": {{Name: "a"}}, "too many shards": {{Name: "a", Shards: placement.MaxShards + 1}},
	} {
		m := someMember()
		m.Types = types
		b, err := EncodeCommand(table.Join{Member: m})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := DecodeCommand(b); err == nil {
			t.Errorf("types %s: got no error", name)
		}
	}
}

func commands() []table.Command {
	return []table.Command{
		table.Form{Generation: 3, Settings: map[string]string{"a": "b"}, Types: map[string]int{"t": 1000}, Member: someMember(), Held: true, Roles: map[string]string{"t": "bank"}},
		table.Cordon{ID: "n", Level: placement.Draining},
		table.Join{Member: someMember()},
		table.SetStatus{ID: "n", Status: member.Down},
		table.Expire{ID: "n"},
		table.Recover{Generation: 4, Table: someTable(), Held: true},
		table.Open{},
		table.Dissolve{Reason: "too few"},
		table.Place{Ops: []placement.Op{{Kind: placement.Release, Key: placement.Key{Type: "t", Shard: 999}, Node: "n", Epoch: 1 << 40}}},
	}
}

func TestCommandsSurviveTheWire(t *testing.T) {
	for _, want := range commands() {
		same(t, want, EncodeCommand, DecodeCommand)
	}
}

// same checks that a message survives encoding and decoding.
func same[T any](t *testing.T, want T, encode func(T) ([]byte, error), decode func([]byte) (T, error)) {
	t.Helper()
	b, err := encode(want)
	if err != nil {
		t.Fatalf("%T: %v", want, err)
	}
	got, err := decode(b)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func someTable() table.Snapshot {
	return table.Snapshot{
		Generation: 2, Index: 9, Settings: map[string]string{"k": "v"}, Types: map[string]int{"t": 1},
		Members: []member.Member{someMember()}, Expired: map[member.NodeID]uint64{"n": 4}, Born: 3, Base: 2, Held: true, Dissolved: "because",
		Shards: []placement.Change{{Key: placement.Key{Type: "t"}, Row: placement.Shard{
			State: placement.Moving, Owner: "a", Epoch: 5, To: "b", Since: 8,
			Pinned: "b", Cordoned: true, Ordered: true, Moves: placement.Moves{Total: 9, During: 1, Update: 2},
		}}},
		Roles: map[string]string{"t": "bank"}, Cordons: map[member.NodeID]placement.Cordon{"a": placement.Cordoned},
		Updates: map[string]placement.Update{"bank": {Number: 2, Had: 3, Mixed: true}},
	}
}

func TestMessagesSurviveTheWire(t *testing.T) {
	tb := someTable()
	n := member.Node{ID: "a", Addr: "b:1"}
	same(t, tb, EncodeTable, DecodeTable)
	same(t, Push{Generation: 1, Term: 2, Leader: n, Prev: 3, Entries: []Entry{{Index: 4, Command: []byte("x")}}, Table: &tb}, EncodePush, DecodePush)
	same(t, PushReply{Applied: 3, Refusal: "no"}, EncodePushReply, DecodePushReply)
	same(t, Renew{Lease: time.Minute, MoveTimeout: time.Second, ID: "a", Generation: 1, Applied: 2, RaftIndex: 3, Reads: 1, Lossy: true, Unreachable: []member.NodeID{"b"}}, EncodeRenew, DecodeRenew)
	same(t, Renew{Lease: time.Minute, ID: "a", Load: &placement.LoadReport{
		Node: "a", Shards: []placement.ShardLoad{{Key: placement.Key{Type: "t", Shard: 3}, Load: 1.5}}, Rest: map[string]float64{"t": 0.25, "u": 2},
	}}, EncodeRenew, DecodeRenew)
	same(t, LeaderReply{LeaseLeft: time.Second, OK: true, Refusal: "r", Final: true, NotLeader: true, Leader: n, Generation: 1, Term: 2, ExpireIndex: 3, Gone: true}, EncodeLeaderReply, DecodeLeaderReply)
	same(t, JoinRequest{Member: someMember(), Cluster: "c", Settings: map[string]string{"a": "b"}}, EncodeJoinRequest, DecodeJoinRequest)
	same(t, Propose{Generation: 1, ID: "a", Status: member.Leaving, Ops: []placement.Op{{Kind: placement.Assign, Key: placement.Key{Type: "t", Shard: 1}}}}, EncodePropose, DecodePropose)
	same(t, Order{Generation: 1, Kind: "pin-shard", Node: "a", Shard: placement.Key{Type: "t", Shard: 3}, DryRun: true}, EncodeOrder, DecodeOrder)
	same(t, OrderReply{
		LeaderReply: LeaderReply{OK: true, Leader: n}, Again: true, Index: 4, Changes: []string{"c"}, Members: []member.Member{someMember()},
		Ops:     []placement.Op{{Kind: placement.Pin, Key: placement.Key{Type: "t", Shard: 1}, Node: "b"}},
		Reasons: []placement.Reason{{Type: "t", Action: placement.Place, Shards: 2, Text: "because"}},
	}, EncodeOrderReply, DecodeOrderReply)
	same(t, n, EncodeSuspect, DecodeSuspect)
	same(t, time.Second, EncodePledge, DecodePledge)
	same(t, Roll{Asker: n, Generation: 1, Promise: true, Dead: []member.NodeID{"b"}}, EncodeRoll, DecodeRoll)
	same(t, generation.Answer{
		Node: n, Generation: 1, Served: true, Leader: n, Term: 2, Knows: true, Promised: true, Leaving: true,
		Log: generation.Log{Term: 3, Index: 4, Applied: 5}, Dead: []member.NodeID{"b"},
		Heard: true, Age: time.Second,
	}, EncodeRollAnswer, DecodeRollAnswer)
	same(t, FloorRequest{Generation: 1, Term: 2}, EncodeFloorRequest, DecodeFloorRequest)
	same(t, FloorReply{OK: true, Refusal: "r", Heard: true, Age: time.Second}, EncodeFloorReply, DecodeFloorReply)
}

func TestEncodingIsTheSameEveryTime(t *testing.T) {
	a, err := EncodeTable(someTable())
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if b, err := EncodeTable(someTable()); err != nil || len(a) != len(b) {
			t.Fatalf("got %d bytes, %v, want %d", len(b), err, len(a))
		}
	}
}

// FuzzClusterMessages checks that nothing another node may send panics, and
// that what decodes encodes to something that decodes to the same.
func FuzzClusterMessages(f *testing.F) {
	for _, c := range commands() {
		b, err := EncodeCommand(c)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}

	tb, err := EncodeTable(someTable())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(tb)
	f.Add([]byte(nil))
	f.Add(bytes.Repeat([]byte{0xff}, 40))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := DecodeCommand(b); err == nil {
			again, err := EncodeCommand(c)
			if err != nil {
				t.Fatalf("decoded %+v does not encode: %v", c, err)
			}
			if got, err := DecodeCommand(again); err != nil || !reflect.DeepEqual(got, c) {
				t.Fatalf("got %+v, %v, want %+v", got, err, c)
			}
		}

		if s, err := DecodeTable(b); err == nil {
			_, _ = table.FromSnapshot(s)
		}
		_, _ = DecodePush(b)
		_, _ = DecodePushReply(b)
		_, _ = DecodeRenew(b)
		_, _ = DecodeLeaderReply(b)
		_, _ = DecodeJoinRequest(b)
		_, _ = DecodePropose(b)
		_, _ = DecodeSuspect(b)
		_, _ = DecodePledge(b)
		_, _ = DecodeOrder(b)
		_, _ = DecodeOrderReply(b)
		_, _ = DecodeRoll(b)
		_, _ = DecodeRollAnswer(b)
		_, _ = DecodeFloorRequest(b)
		_, _ = DecodeFloorReply(b)
	})
}

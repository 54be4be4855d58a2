package wire

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	clusterv1 "github.com/holdfast-go/holdfast/proto/cluster/v1"
)

// Roll asks a node for its state.
type Roll struct {
	Asker      member.Node
	Generation uint64
	// Promise asks the node to stop taking part in Generation.
	Promise bool
	// Dead lists the members that the sender knows to be proved dead.
	Dead []member.NodeID
}

// EncodeRoll encodes a Roll.
func EncodeRoll(r Roll) ([]byte, error) {
	return proto.Marshal(&clusterv1.Roll{Asker: nodeToPB(r.Asker), Generation: r.Generation, Promise: r.Promise, Dead: idsToPB(r.Dead)})
}

// DecodeRoll decodes a Roll.
func DecodeRoll(b []byte) (Roll, error) {
	var pb clusterv1.Roll
	if err := proto.Unmarshal(b, &pb); err != nil {
		return Roll{}, fmt.Errorf("wire: roll: %w", err)
	}
	return Roll{Asker: nodeFromPB(pb.Asker), Generation: pb.Generation, Promise: pb.Promise, Dead: idsFromPB(pb.Dead)}, nil
}

// EncodeRollAnswer encodes the reply to a Roll.
func EncodeRollAnswer(a generation.Answer) ([]byte, error) {
	return proto.Marshal(&clusterv1.RollAnswer{
		Node: nodeToPB(a.Node), Generation: a.Generation, Served: a.Served, Leader: nodeToPB(a.Leader), Term: a.Term, Knows: a.Knows,
		Promised: a.Promised, LogTerm: a.Log.Term, LogIndex: a.Log.Index, Applied: a.Log.Applied, Dead: idsToPB(a.Dead),
		Heard: a.Heard, AgeNanos: uint64(max(0, a.Age)), Leaving: a.Leaving,
	})
}

// DecodeRollAnswer decodes the reply to a Roll.
func DecodeRollAnswer(b []byte) (generation.Answer, error) {
	var pb clusterv1.RollAnswer
	if err := proto.Unmarshal(b, &pb); err != nil {
		return generation.Answer{}, fmt.Errorf("wire: roll answer: %w", err)
	}
	return generation.Answer{
		Node: nodeFromPB(pb.Node), Generation: pb.Generation, Served: pb.Served, Leader: nodeFromPB(pb.Leader), Term: pb.Term, Knows: pb.Knows,
		Promised: pb.Promised, Log: generation.Log{Term: pb.LogTerm, Index: pb.LogIndex, Applied: pb.Applied}, Dead: idsFromPB(pb.Dead),
		Leaving: pb.Leaving, Heard: pb.Heard, Age: time.Duration(min(pb.AgeNanos, uint64(1<<62))),
	}, nil
}

func idsToPB(ids []member.NodeID) []string {
	var out []string
	for _, id := range ids {
		out = append(out, string(id))
	}
	return out
}

func idsFromPB(ids []string) []member.NodeID {
	var out []member.NodeID
	for _, id := range ids {
		out = append(out, member.NodeID(id))
	}
	return out
}

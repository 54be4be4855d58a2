package wire

import (
	"fmt"
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	clusterv1 "github.com/holdfast-go/holdfast/proto/cluster/v1"
)

// Order is an operator's request to the leader.
type Order struct {
	Generation uint64
	Kind       string
	Node       member.NodeID
	Shard      placement.Key
	DryRun     bool
}

// OrderReply is the reply to an Order.
type OrderReply struct {
	LeaderReply
	// Again is set if the operation is still in progress. Resend the Order to get its result.
	Again   bool
	Index   uint64
	Changes []string
	Ops     []placement.Op
	Reasons []placement.Reason
	Members []member.Member
}

// EncodeOrder encodes an Order.
func EncodeOrder(o Order) ([]byte, error) {
	if o.Shard.Shard < 0 || o.Shard.Shard >= placement.MaxShards {
		return nil, fmt.Errorf("wire: order: shard %d is out of range: it must be 0 to %d", o.Shard.Shard, placement.MaxShards-1)
	}
	return proto.Marshal(&clusterv1.Order{
		Generation: o.Generation, Kind: o.Kind, Node: string(o.Node), Type: o.Shard.Type, Shard: uint32(o.Shard.Shard), DryRun: o.DryRun,
	})
}

// DecodeOrder decodes an Order.
func DecodeOrder(b []byte) (Order, error) {
	var pb clusterv1.Order
	if err := proto.Unmarshal(b, &pb); err != nil {
		return Order{}, fmt.Errorf("wire: order: %w", err)
	}
	if pb.Shard >= placement.MaxShards {
		return Order{}, fmt.Errorf("wire: order: shard %d is over the bound of %d", pb.Shard, placement.MaxShards)
	}
	return Order{
		Generation: pb.Generation, Kind: pb.Kind, Node: member.NodeID(pb.Node),
		Shard: placement.Key{Type: pb.Type, Shard: int(pb.Shard)}, DryRun: pb.DryRun,
	}, nil
}

// EncodeOrderReply encodes an OrderReply.
func EncodeOrderReply(r OrderReply) ([]byte, error) {
	pb := &clusterv1.OrderReply{Reply: leaderReplyToPB(r.LeaderReply), Again: r.Again, Index: r.Index, Changes: r.Changes, Ops: opsToPB(r.Ops)}
	for _, s := range r.Reasons {
		pb.Reasons = append(pb.Reasons, &clusterv1.Reason{Type: s.Type, Action: string(s.Action), Shards: uint32(max(0, s.Shards)), Text: s.Text})
	}
	for _, m := range r.Members {
		pb.Members = append(pb.Members, memberToPB(m))
	}
	return proto.Marshal(pb)
}

// DecodeOrderReply decodes an OrderReply.
func DecodeOrderReply(b []byte) (OrderReply, error) {
	var pb clusterv1.OrderReply
	if err := proto.Unmarshal(b, &pb); err != nil {
		return OrderReply{}, fmt.Errorf("wire: order reply: %w", err)
	}
	r := OrderReply{LeaderReply: leaderReplyFromPB(pb.Reply), Again: pb.Again, Index: pb.Index, Changes: pb.Changes}
	var err error
	if len(pb.Ops) > 0 {
		if r.Ops, err = opsFromPB(pb.Ops); err != nil {
			return OrderReply{}, err
		}
	}

	for _, s := range pb.Reasons {
		r.Reasons = append(r.Reasons, placement.Reason{
			Type: s.GetType(), Action: placement.Action(s.GetAction()), Shards: int(min(s.GetShards(), math.MaxInt32)), Text: s.GetText(),
		})
	}

	for _, m := range pb.Members {
		mm, err := memberFromPB(m)
		if err != nil {
			return OrderReply{}, err
		}
		r.Members = append(r.Members, mm)
	}
	return r, nil
}

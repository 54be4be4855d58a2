package cluster

import (
	"context"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/raftnet"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// askFloor asks a voter for its part of the session floor: when it last heard a leader of an
// earlier term.
func (l *leadership) askFloor(ctx context.Context, e protocol.AskFloor) protocol.Event {
	ctx, cancel := context.WithTimeout(ctx, raftnet.Timeout)
	defer cancel()
	reply := l.in.lastHeard(l.term)
	if e.To.ID != l.c.self.ID {
		reply = l.requestFloor(ctx, e.To)
	}
	return protocol.FloorHeard{Ref: e.Ref, Lost: !reply.OK, Heard: reply.Heard, Age: reply.Age}
}

// requestFloor sends the question of askFloor to another node.
func (l *leadership) requestFloor(ctx context.Context, v member.Node) (reply wire.FloorReply) {
	payload, err := wire.EncodeFloorRequest(wire.FloorRequest{Generation: l.in.generation, Term: l.term})
	if err != nil {
		return reply
	}
	raw, err := l.c.transport.Ask(ctx, v, serviceFloor, payload)
	if err != nil {
		return reply
	}
	if reply, err = wire.DecodeFloorReply(raw); err != nil {
		return wire.FloorReply{}
	}
	return reply
}

// onFloor serves askFloor. It replies with the last time this node heard from a
// leader of an earlier term than the requester's. This node must have reached the
// requester's term, or it could still hear from an earlier leader after replying.
func (c *Cluster) onFloor(m remote.Message) {
	req, err := wire.DecodeFloorRequest(m.Payload)
	if err != nil {
		m.Reply(nil, &remote.Error{Code: remote.CodeMalformed, Text: err.Error()})
		return
	}
	in := c.instance()
	reply := wire.FloorReply{Refusal: "not a voter of that generation"}
	switch {
	case in == nil || req.Generation != in.generation:
	case in.raft.CurrentTerm() < req.Term:
		reply = wire.FloorReply{Refusal: "not in that term yet"}
	default:
		reply = in.lastHeard(req.Term)
	}
	m.Reply(wire.EncodeFloorReply(reply))
}

package raftnet

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// purpose names raft's streams on the cluster port.
const purpose = "raft"

// Timeout limits one raft RPC and the wait for a place in raft's queue. Raft's
// default of 10 s would keep a dead connection for too long.
const Timeout = time.Second

// Address returns a node's address in Raft. It contains the node's ID, so that a raft
// connection reaches exactly the intended process. Otherwise a new process at a dead
// voter's address would vote in its place with an empty log, and committed entries
// could be lost.
func Address(n member.Node) raft.ServerAddress { return raft.ServerAddress(n.String()) }

// ParseAddress is the inverse of Address.
func ParseAddress(a raft.ServerAddress) (member.Node, error) {
	id, addr, ok := strings.Cut(string(a), "@")
	if !ok || id == "" || addr == "" {
		return member.Node{}, fmt.Errorf("cluster: raft server address %q is not id@host:port", a)
	}
	return member.Node{ID: member.NodeID(id), Addr: addr}, nil
}

// Transport is raft's network transport with two additions. For the session floor, it records
// by term when this node last heard a leader that it may have followed, or confirmed a session as
// the leader. When the leader is proved dead, it can make this node stand for election immediately.
// Embedding keeps WithPreVote.
type Transport struct {
	*raft.NetworkTransport
	conns    *connections
	consumer chan raft.RPC
	now      func() time.Time
	appended func()                   // called after each AppendEntries of a leader
	received func(from member.NodeID) // called for each RPC
	// server is nil while raft starts.
	server atomic.Pointer[raft.Raft]

	mu    sync.Mutex
	heard map[uint64]time.Time // term -> last AppendEntries received, or last session confirmed
	ended bool                 // this server confirms no more sessions
}

// NewTransport returns the transport for this node's server in a generation. From then on, s passes incoming
// streams only to that transport. The transport dials until ctx is done.
//
// It calls received for each RPC, and appended after each AppendEntries of a leader that the server may follow.
func (s *Switch) NewTransport(ctx context.Context, generation uint64, appended func(), received func(member.NodeID), log *slog.Logger) *Transport {
	layer := streamLayer{s.replaceListener(generation), s.network, ctx, generation, &connections{}}
	return &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: layer, MaxPool: 3, Timeout: Timeout, Logger: raftLogger(log),
			// Disable pipelining. If a follower rejects an append, as happens on a
			// change of leader, Raft's pipeline may block forever and prevent shutdown.
			MaxRPCsInFlight: 1,
		}),
		conns:    layer.conns,
		consumer: make(chan raft.RPC),
		now:      time.Now,
		appended: appended,
		received: received,
		heard:    map[uint64]time.Time{},
	}
}

// SetServer sets the server that uses t. It must be called before Confirm.
func (t *Transport) SetServer(r *raft.Raft) { t.server.Store(r) }

// Disconnect closes t and all of its connections, even if they are in use.
func (t *Transport) Disconnect() error {
	t.CloseStreams()
	err := t.Close()
	t.conns.close()
	return err
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.consumer }

// SetHeartbeatHandler implements raft.Transport.
func (t *Transport) SetHeartbeatHandler(cb func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		t.recordContact(rpc)
		cb(rpc)
	})
}

// Run passes RPCs from the network to Raft until ctx is done.
func (t *Transport) Run(ctx context.Context) {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			t.recordContact(rpc)
			select {
			case t.consumer <- rpc:
			case <-ctx.Done():
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// recordContact records when this node heard a leader. It ignores leaders of a lower term than
// this server's, because raft refuses them. Such a message can arrive many seconds late, when a
// host is reachable again.
func (t *Transport) recordContact(rpc raft.RPC) {
	if h, ok := rpc.Command.(raft.WithRPCHeader); ok {
		t.received(member.NodeID(h.GetRPCHeader().ID))
	}
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	if r := t.server.Load(); r != nil && req.Term < r.CurrentTerm() {
		return
	}
	defer t.appended()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recordLeader(req.Term)
}

// recordLeader records that the leader of a term is active. The caller holds the lock.
func (t *Transport) recordLeader(term uint64) {
	t.heard[term] = t.now()
	for len(t.heard) > 16 { // delete the lowest terms
		oldest := term
		for have := range t.heard {
			oldest = min(oldest, have)
		}
		delete(t.heard, oldest)
	}
}

// Confirm calls grant, which confirms the sessions covered by a commit in term. It returns false
// without the call if the server has left that term or is isolated. It may then have told a new
// leader already when it last confirmed a session, and must confirm none later.
func (t *Transport) Confirm(term uint64, grant func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended || t.server.Load().CurrentTerm() != term {
		return false
	}
	t.recordLeader(term)
	grant()
	return true
}

// StopConfirming makes Confirm return false from now on.
func (t *Transport) StopConfirming() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
}

// HeardBefore returns when this node last heard a leader of a term before term, or confirmed a
// session as one.
func (t *Transport) HeardBefore(term uint64) (last time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for have, at := range t.heard {
		if have < term && at.After(last) {
			last = at
		}
	}
	return last
}

// Campaign makes raft stand for election now, as if the leader had requested a
// leadership transfer to this node.
func (t *Transport) Campaign(ctx context.Context, self member.Node) error {
	resp := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{
		Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self.ID), Addr: []byte(Address(self)),
		}},
		RespChan: resp,
	}
	select {
	case t.consumer <- rpc:
	case <-ctx.Done():
		return ctx.Err()
	}

	select {
	case r := <-resp:
		return r.Error
	case <-ctx.Done():
		return ctx.Err()
	}
}

package raftnet

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// serverTerm is the term of the server that startServer starts.
const serverTerm = 5

// pipeNetwork sends the other end of each dialed stream to its channel.
type pipeNetwork chan net.Conn

func (n pipeNetwork) DialStream(context.Context, member.Node, string) (net.Conn, error) {
	dialed, accepted := net.Pipe()
	n <- accepted
	return dialed, nil
}

func (pipeNetwork) AcceptStreams(string) net.Listener {
	return &streamListener{addr: &net.TCPAddr{}, closed: make(chan struct{})}
}

// startServer returns the transport of a server that has no peers, and so stays in its term.
func startServer(t *testing.T, network Network) *Transport {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	trans := NewSwitch(network).NewTransport(t.Context(), 1, func() {}, func(member.NodeID) {}, log)
	store := raft.NewInmemStore()
	if err := store.SetUint64([]byte("CurrentTerm"), serverTerm); err != nil {
		t.Fatal(err)
	}

	server, err := raft.NewRaft(Config("a", time.Second, time.Second, nil, log), &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), trans)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
	trans.SetServer(server)
	return trans
}

// A message that a former leader sent before it was cut off can arrive after the network heals. It
// must not make the next leader wait, because the former one can have confirmed no session since.
func TestDeposedLeaderDoesNotMoveSessionFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans := startServer(t, pipeNetwork(nil))
		trans.recordContact(raft.RPC{Command: &raft.AppendEntriesRequest{Term: serverTerm - 1}})
		if at := trans.HeardBefore(serverTerm); !at.IsZero() {
			t.Errorf("leader of an earlier term: got contact at %v, want none", at)
		}
		trans.recordContact(raft.RPC{Command: &raft.AppendEntriesRequest{Term: serverTerm}})
		if at := trans.HeardBefore(serverTerm + 1); !at.Equal(time.Now()) {
			t.Errorf("leader of the current term: got contact at %v, want %v", at, time.Now())
		}
	})
}

func TestConfirmRequiresCurrentTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans := startServer(t, pipeNetwork(nil))
		check := func(when string, term uint64, want bool) {
			granted := false
			if ok := trans.Confirm(term, func() { granted = true }); ok != want || granted != want {
				t.Errorf("%s: got result %v and grant %v, want %v", when, ok, granted, want)
			}
		}
		check("earlier term", serverTerm-1, false)
		check("current term", serverTerm, true)
		if at := trans.HeardBefore(serverTerm + 1); !at.Equal(time.Now()) {
			t.Errorf("got the last confirmation at %v, want %v", at, time.Now())
		}
		trans.StopConfirming()
		check("after StopConfirming", serverTerm, false)
	})
}

// Raft's own transport would leave a connection open while it waits for a response.
func TestDisconnectClosesOpenConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := make(pipeNetwork)
		trans := startServer(t, network)
		go func() { _, _ = io.Copy(io.Discard, <-network) }() // the peer never responds
		failed := make(chan error, 1)
		go func() {
			failed <- trans.RequestVote("b", "b@b:1", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		}()
		synctest.Wait()
		start := time.Now()
		if err := trans.Disconnect(); err != nil {
			t.Fatal(err)
		}
		if err := <-failed; err == nil || time.Since(start) > 0 {
			t.Errorf("got %v after %v, want an immediate error", err, time.Since(start))
		}
	})
}

// A pipeline may block forever if its follower rejects an append.
func TestRaftPipeliningIsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := startServer(t, pipeNetwork(nil)).AppendEntriesPipeline("b", "b@b:1")
		if !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Errorf("got %v, want %v", err, raft.ErrPipelineReplicationNotSupported)
		}
	})
}

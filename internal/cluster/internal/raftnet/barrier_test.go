package raftnet

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// stalledLog delays the first entry of a term, during which Raft accepts no other.
type stalledLog struct{ *raft.InmemStore }

func (s stalledLog) StoreLogs(logs []*raft.Log) error {
	if logs[0].Type == raft.LogNoop {
		time.Sleep(5 * Timeout)
	}
	return s.InmemStore.StoreLogs(logs)
}

func TestLeaderOutlastsBarrierTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := stalledLog{raft.NewInmemStore()}
		addr, transport := raft.NewInmemTransport("a")
		r, err := raft.NewRaft(Config("a", time.Second, time.Second, nil, slog.New(slog.DiscardHandler)),
			&raft.MockFSM{}, store, store, new(Snapshots), transport)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Shutdown().Error() }()
		if err := r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: addr}}}).Error(); err != nil {
			t.Fatal(err)
		}
		<-r.LeaderCh()

		if err := r.Barrier(Timeout).Error(); !errors.Is(err, raft.ErrEnqueueTimeout) {
			t.Fatalf("a single barrier: got %v, want a timeout", err)
		}
		if err := AwaitApplied(t.Context(), r); err != nil {
			t.Errorf("got %v, want nil", err)
		}
	})
}

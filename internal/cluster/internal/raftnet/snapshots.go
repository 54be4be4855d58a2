package raftnet

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// Snapshots is a raft.SnapshotStore that keeps the latest snapshot in memory. Unlike raft.InmemSnapshotStore, it
// publishes a snapshot only when its sink is closed, so an interrupted transfer cannot replace a complete snapshot.
// The zero value is an empty store.
type Snapshots struct {
	mu      sync.Mutex
	created int
	latest  *snapshotSink // closed, and therefore immutable
}

// Create implements raft.SnapshotStore.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.created++
	return &snapshotSink{store: s, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d-%d", term, index, s.created), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{new(s.latest.meta)}, nil
}

// Open implements raft.SnapshotStore.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil || s.latest.meta.ID != id {
		return nil, nil, fmt.Errorf("raftnet: snapshot %s does not exist", id)
	}
	return new(s.latest.meta), io.NopCloser(bytes.NewReader(s.latest.data.Bytes())), nil
}

// snapshotSink collects the data of one snapshot.
type snapshotSink struct {
	store    *Snapshots
	meta     raft.SnapshotMeta
	data     bytes.Buffer
	finished bool
}

// ID implements raft.SnapshotSink.
func (k *snapshotSink) ID() string { return k.meta.ID }

// Write implements raft.SnapshotSink.
func (k *snapshotSink) Write(p []byte) (int, error) {
	if k.finished {
		return 0, io.ErrClosedPipe
	}
	return k.data.Write(p)
}

// Cancel implements raft.SnapshotSink.
func (k *snapshotSink) Cancel() error {
	k.finished = true
	return nil
}

// Close publishes the snapshot, unless it was canceled or a newer one has been published in the meantime.
func (k *snapshotSink) Close() error {
	if k.finished {
		return nil
	}
	k.finished, k.meta.Size = true, int64(k.data.Len())

	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	if k.store.latest == nil || k.store.latest.meta.Index <= k.meta.Index {
		k.store.latest = k
	}
	return nil
}

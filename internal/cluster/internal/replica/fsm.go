package replica

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// FSM returns the state machine for the Raft server of a generation. Its Apply returns a *[Result].
func (r *Replica) FSM(generation uint64) raft.FSM { return fsm{r, generation} }

// A Result is the state machine's response to the leader that proposed a command.
type Result struct {
	delta table.Delta
	err   error
}

// Take returns the changes that the command has made, and its error. It may be called only once. It releases
// the changed shards, because Raft retains the response for as long as the log entry.
func (r *Result) Take() (table.Delta, error) {
	delta := r.delta
	r.delta.Shards = nil
	return delta, r.err
}

// fsm adapts the replica to the raft server of one generation.
type fsm struct {
	r          *Replica
	generation uint64
}

// Apply implements raft.FSM.
func (f fsm) Apply(l *raft.Log) any {
	res := f.r.apply(f.generation, l.Index, l.Data)
	return &res
}

// Snapshot implements raft.FSM. The table may be ahead of Raft's applied index. It
// carries its own index, so entries that it already includes are skipped on
// replay.
func (f fsm) Snapshot() (raft.FSMSnapshot, error) {
	var s table.Snapshot
	f.r.Read(func(t *table.Table) { s = t.Snapshot() })
	b, err := wire.EncodeTable(s)
	return fsmSnapshot(b), err
}

// Restore implements raft.FSM.
func (f fsm) Restore(rc io.ReadCloser) error {
	defer rc.Close() //nolint:errcheck // nothing was written
	b, err := io.ReadAll(rc)
	if err != nil {
		return fmt.Errorf("cluster: read table snapshot: %w", err)
	}
	if len(b) == 0 { // it would decode to an empty table, and Raft would skip the entries that it stands for
		return errors.New("cluster: the table snapshot is empty")
	}

	s, err := wire.DecodeTable(b)
	if err != nil {
		return err
	}
	return f.r.restore(f.generation, s)
}

// fsmSnapshot is the encoded table.
type fsmSnapshot []byte

// Persist implements raft.FSMSnapshot.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (fsmSnapshot) Release() {}

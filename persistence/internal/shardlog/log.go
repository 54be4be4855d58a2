package shardlog

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// A Log stores a small record of a shard as a snapshot and the changes since. It belongs to one assignment of
// the shard, and is not safe for concurrent use.
type Log struct {
	logs       *Logs
	store      journal.Streams
	stream     journal.Stream
	assignment Assignment
	node       string

	// fence is nil unless the log is open.
	fence *Fence
	seq   uint64
	// changes counts the events since the snapshot.
	changes int
}

// Content receives the data of a Log.
type Content interface {
	// Restore is called first, if there is a snapshot.
	Restore(snapshot []byte) error
	// Change is called for each later event.
	Change(e journal.Event) error
}

// IsOpen reports whether the log can be written. It is false after a write whose result is unknown.
func (l *Log) IsOpen() bool { return l.fence != nil }

// Close makes IsOpen return false until the next call of Open.
func (l *Log) Close() { l.fence = nil }

// Changes returns the number of events that have been read or added since the last attempt to replace them.
func (l *Log) Changes() int { return l.changes }

// Open fences earlier writers, and then reads the log. node is the ID of this node.
func (l *Log) Open(ctx context.Context, node string, into Content) error {
	l.node = node
	fence, err := l.logs.fences.Acquire(ctx, l.stream.Index, l.assignment, node)
	if err != nil {
		return err
	}
	if err := l.Read(ctx, into); err != nil {
		return err
	}
	l.fence = fence
	return nil
}

// Read reads the log without fencing its writer.
func (l *Log) Read(ctx context.Context, into Content) error {
	snap, ok, err := l.store.Snapshot(ctx, l.stream)
	if err != nil {
		return err
	}
	if ok {
		if err := into.Restore(snap.Payload); err != nil {
			return fmt.Errorf("snapshot at event %d: %w", snap.Seq, err)
		}
	}

	l.seq, l.changes = snap.Seq, 0
	for rec, err := range storeio.Read(ctx, l.store, l.stream, snap.Seq, false) {
		if err != nil {
			return err
		}
		if err := into.Change(rec.Event); err != nil {
			return fmt.Errorf("event %d: %w", rec.Seq, err)
		}
		l.seq = rec.Seq
		l.changes++
	}
	return nil
}

// Add stores changes in an open log.
func (l *Log) Add(ctx context.Context, events []journal.Event) error {
	if err := l.append(ctx, journal.Append{Events: events}); err != nil {
		return err
	}
	l.seq += uint64(len(events))
	l.changes += len(events)
	return nil
}

// Replace stores a snapshot that replaces all changes. It resets [Log.Changes] even if it fails, so that callers do not
// retry immediately.
func (l *Log) Replace(ctx context.Context, snapshot []byte) error {
	l.changes = 0
	return l.append(ctx, journal.Append{Forget: true, Snapshot: &journal.Snapshot{Seq: l.seq, Payload: snapshot}})
}

// Rewrite is like Replace, for content that does not fit into a snapshot. It calls addAll, which must add the whole
// content as changes, and then replaces the earlier changes with an empty snapshot. The log is valid after each write.
func (l *Log) Rewrite(ctx context.Context, empty []byte, addAll func() error) error {
	defer func() { l.changes = 0 }()
	before := l.seq
	if err := addAll(); err != nil {
		return err
	}
	return l.append(ctx, journal.Append{Forget: true, ForgetTo: before, Snapshot: &journal.Snapshot{Seq: before, Payload: empty}})
}

func (l *Log) append(ctx context.Context, a journal.Append) error {
	a.Stream, a.Token, a.Expected = l.stream, l.fence.Token(), l.seq
	err := storeio.AppendOne(ctx, l.store, a)
	_, large := errors.AsType[*journal.TooLargeError](err)
	if err != nil && !large && !errors.Is(err, journal.ErrUnavailable) {
		// The write has failed, or its result is unknown. The log has to be read again, after a
		// new token has fenced pending writes.
		l.fence.Invalidate()
		l.fence = nil
	}
	return err
}

// Removed returns the logs of the shards that the type no longer has, and that the owner of this log takes over.
// l must be open. The caller should read each one, add its content to l, and then clear it.
func (l *Log) Removed(ctx context.Context) ([]*Log, error) {
	most, err := l.logs.mostShards(ctx)
	if err != nil {
		return nil, err
	}
	var removed []*Log
	for shard := l.stream.Index + l.logs.cfg.Shards; shard < most; shard += l.logs.cfg.Shards {
		other := l.logs.Log(l.store, shard, l.assignment)
		other.node = l.node
		removed = append(removed, other)
	}
	return removed, nil
}

// Shard returns the number of the log's shard.
func (l *Log) Shard() int { return l.stream.Index }

// Clear stores an empty snapshot in a log that Removed has returned, after it has been read.
func (l *Log) Clear(ctx context.Context, empty []byte) (err error) {
	if l.fence, err = l.logs.fences.Acquire(ctx, l.stream.Index, l.assignment, l.node); err != nil {
		return err
	}
	return l.Replace(ctx, empty)
}

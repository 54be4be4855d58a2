package shardlog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Config describes one kind of log for the shards of an entity type.
type Config struct {
	// Type is the name of the entity type, and Suffix is appended to it for the logs' streams.
	Type, Suffix string
	// Shards is the type's current number of shards.
	Shards int
	// StreamID returns the ID of a shard's stream.
	StreamID func(shard int) string
	// Timeout limits each request for a token.
	Timeout time.Duration
}

// Logs creates the logs of one kind. Their fences are separate from the entities' fences. It is safe for
// concurrent use.
type Logs struct {
	cfg    Config
	store  journal.Streams
	fences *Fences

	// most caches the result of mostShards. It has no lock, because that would be held while the store is slow.
	most atomic.Int64
}

// NewLogs returns the logs that cfg describes.
func NewLogs(store journal.Streams, cfg Config) *Logs {
	return &Logs{cfg: cfg, store: store, fences: NewFences(store, cfg.Type+cfg.Suffix, cfg.Timeout)}
}

// Log returns the log of a shard, which is not open yet. It reads and appends through store, which must be the
// argument of NewLogs or a wrapper of it.
func (ls *Logs) Log(store journal.Streams, shard int, a Assignment) *Log {
	stream := journal.Stream{Shard: journal.Shard{Type: ls.cfg.Type + ls.cfg.Suffix, Index: shard}, ID: ls.cfg.StreamID(shard)}
	return &Log{logs: ls, store: store, stream: stream, assignment: a}
}

// Read reads the log of a shard that any node may own.
func (ls *Logs) Read(ctx context.Context, shard int, into Content) error {
	l := Log{store: ls.store, stream: record.ForReading(ls.cfg.Type+ls.cfg.Suffix, ls.cfg.StreamID(shard))}
	return l.Read(ctx, into)
}

// mostShards returns the largest number of shards that the type has ever had.
func (ls *Logs) mostShards(ctx context.Context) (int, error) {
	if most := ls.most.Load(); most != 0 {
		return int(most), nil
	}
	most := ls.cfg.Shards
	if a, ok := journal.As[journal.Arbiter](ls.store); ok {
		owned, err := journal.ReadOwnership(ctx, a, ls.cfg.Type)
		if err != nil {
			return 0, err
		}
		most = max(most, owned.Shards)
	}
	ls.most.Store(int64(most))
	return most, nil
}

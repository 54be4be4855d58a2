package remembered

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/internal/shardlog"
	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// eventType is the type of an event with a batch of starts and stops. format is the first byte of such an event and
	// of a snapshot.
	eventType      = "changed"
	format    byte = 1
	// compactAfter is the number of events after which a snapshot of the set replaces them.
	compactAfter = 100
	// appendOverhead is the part of an append that is not available for the set.
	appendOverhead = 1 << 10
)

var errMalformed = errors.New("the record of remembered entities is malformed: restore it from a backup")

// memory implements sharding.Memory with a log for each shard.
type memory struct {
	typ    string
	shards int
	store  journal.Streams
	logs   *shardlog.Logs
	// limit is the largest set of a shard, in bytes.
	limit int
	log   *slog.Logger
}

// New returns the record of the remembered entities of a type.
func New(entityType string, shards int, store journal.Journal, log *slog.Logger) sharding.Memory {
	limit := journal.MaxSnapshot
	if b, ok := journal.As[journal.Bounded](store); ok {
		limit = min(limit, b.MaxAppend())
	}
	// The stream's ID is the shard's number, because IDs are unique within a type, not within a shard.
	logs := shardlog.NewLogs(store, shardlog.Config{Type: entityType, Suffix: record.RememberedSuffix, Shards: shards, StreamID: strconv.Itoa, Timeout: storeio.DefaultTimeout})
	return &memory{typ: entityType + record.RememberedSuffix, shards: shards, store: store, logs: logs, limit: limit - appendOverhead, log: log}
}

// Open implements sharding.Memory.
func (m *memory) Open(ctx context.Context, s sharding.LocalShard) ([]string, sharding.ShardMemory, error) {
	r := &shardMemory{memory: m, shard: s, record: m.logs.Log(m.store, s.Shard, shardlog.Assignment{Generation: s.Generation, Epoch: s.Epoch})}
	err := r.load(ctx)
	if err == nil {
		err = r.adoptRemovedShards(ctx)
	}
	if err != nil {
		return nil, nil, r.stopIfFenced(err)
	}
	return slices.Sorted(maps.Keys(r.set.ids)), r, nil
}

// shardMemory implements sharding.ShardMemory.
type shardMemory struct {
	*memory
	shard  sharding.LocalShard
	record *shardlog.Log
	set    entitySet
}

func (r *shardMemory) load(ctx context.Context) error {
	var set entitySet
	if err := r.record.Open(ctx, r.shard.Node(), &set); err != nil {
		return err
	}
	r.set = set
	return nil
}

// adoptRemovedShards adds the records of shards that the type no longer has. The region starts each entity in its
// current shard.
func (r *shardMemory) adoptRemovedShards(ctx context.Context) error {
	former, err := r.record.Removed(ctx)
	if err != nil {
		return err
	}
	for _, old := range former {
		var set entitySet
		if err := old.Read(ctx, &set); err != nil {
			return err
		}
		if len(set.ids) == 0 {
			continue
		}

		err := r.Record(ctx, slices.Sorted(maps.Keys(set.ids)), nil)
		if full, ok := errors.AsType[*sharding.Error](err); ok {
			r.log.WarnContext(ctx, "entities of a former shard cannot be remembered", slog.String("entity_type", r.typ), slog.Int("former_shard", old.Shard()), slog.Any("error", full))
			continue
		}
		if err == nil {
			err = old.Clear(ctx, encodeSet(r.shards, nil, nil))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stopIfFenced stops the shard if the store has fenced it.
func (r *shardMemory) stopIfFenced(err error) error {
	if fenced, ok := errors.AsType[*journal.FencedError](err); ok {
		r.shard.Stop(fenced)
	}
	return err
}

// Record implements sharding.ShardMemory.
func (r *shardMemory) Record(ctx context.Context, starts, stops []string) error {
	if !r.record.IsOpen() {
		// The result of a write was unknown. With the new token, the journal is final.
		if err := r.load(ctx); err != nil {
			return r.stopIfFenced(err)
		}
	}

	starts = slices.DeleteFunc(slices.Clone(starts), r.set.has)
	stops = slices.DeleteFunc(slices.Clone(stops), func(id string) bool { return !r.set.has(id) })
	if len(starts)+len(stops) == 0 {
		return nil
	}

	size := r.set.bytes
	for _, id := range starts {
		size += idSize(id)
	}
	if size > r.limit && len(starts) > 0 {
		return sharding.Errorf(sharding.Overloaded, "%d entities of shard %d are remembered in %d bytes, which is all that one record holds: raise Shards of the type, or passivate entities that need not be remembered",
			len(r.set.ids), r.shard.Shard, r.set.bytes)
	}
	if !r.shard.Valid() {
		return fmt.Errorf("%w: this node lost its session or the shard", journal.ErrUnavailable)
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeio.DefaultTimeout)
	defer cancel()
	if err := r.record.Add(ctx, []journal.Event{{Type: eventType, Version: 1, Payload: encodeSet(r.shards, starts, stops)}}); err != nil {
		return r.stopIfFenced(err)
	}

	r.set.apply(starts, stops)

	// The change is already stored, so a failed compaction does not fail the call.
	if r.record.Changes() >= compactAfter {
		if err := r.record.Replace(ctx, encodeSet(r.shards, slices.Sorted(maps.Keys(r.set.ids)), nil)); err != nil {
			r.log.DebugContext(ctx, "record of remembered entities is not compacted", slog.String("entity_type", r.typ), slog.Int("shard", r.shard.Shard), slog.Any("error", err))
		}
	}
	return nil
}

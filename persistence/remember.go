package persistence

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// memorySuffix is added to the name of a type for the record of the entities that are to be in memory.
	// The stream of a shard is named by its number, because names of streams are unique within a type and not
	// a shard.
	memorySuffix = record.RememberedSuffix
	// memoryEvent is a batch of starts and stops, and memoryFormat the format of it and of the snapshot.
	memoryEvent       = "changed"
	memoryFormat byte = 1
	// memoryCompact is the number of events after which a snapshot of the set replaces them.
	memoryCompact = 100
	// memorySlack is the part of an append that is not available for the set.
	memorySlack = 1 << 10
)

var errMemory = errors.New("the record of remembered entities is malformed: restore it from a backup")

// BindMemory connects an in-memory entity type to a journal, so that the journal can record
// which of its entities are active. Settings.Remember needs this record to restart the
// entities after their shard moves. A node calls BindMemory at startup.
//
// BindMemory returns e unchanged if the type does not set Remember. Event-sourced types are
// also returned unchanged, because they already record their active entities.
//
// Deprecated: Internal to Holdfast. Set Remember and add the type to holdfast.Config.Entities.
func BindMemory(e sharding.Entity, store journal.Journal, o BindOptions) sharding.Entity {
	d := e.Definition()
	if store == nil || !d.Remember || d.Memory != nil {
		return e
	}
	c := *d
	c.Shards = cmp.Or(c.Shards, o.Shards)
	switch limit := journal.MaxName - len(memorySuffix); {
	case len(c.Name) > limit:
		c.Err = errors.Join(c.Err, fmt.Errorf("a type with Remember has a name of at most %d bytes", limit))
	case strings.HasSuffix(c.Name, memorySuffix):
		c.Err = errors.Join(c.Err, fmt.Errorf("names that end in %q are reserved: choose another", memorySuffix))
	}
	c.Memory = newShardMemories(c.Name, c.WithDefaults().Shards, store, o)
	bound, _ := e.(boundEntity)
	return boundEntity{&c, bound.b}
}

// shardMemories implements sharding.Memory with a log for each shard. Each log has a fence of its own,
// claimed with the generation and epoch of the shard.
type shardMemories struct {
	typ     string
	numbers *shardNumbers
	store   journal.Streams
	claims  *claims
	// limit is the largest set of a shard, in bytes.
	limit int
	log   *slog.Logger
}

func newShardMemories(typ string, shards int, store journal.Journal, o BindOptions) *shardMemories {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	limit := journal.MaxSnapshot
	if b, ok := journal.As[journal.Bounded](store); ok {
		limit = min(limit, b.MaxAppend())
	}
	name := typ + memorySuffix
	return &shardMemories{
		typ: name, numbers: &shardNumbers{store: store, typ: typ, shards: shards}, store: store,
		claims: newClaims(store, name, DefaultAppendTimeout), limit: limit - memorySlack, log: o.Logger,
	}
}

// Open implements sharding.Memory.
func (m *shardMemories) Open(ctx context.Context, s sharding.LocalShard) ([]string, sharding.ShardMemory, error) {
	r := &remembered{
		shardMemories: m, shard: s,
		record: shardLog{
			store: m.store, claims: m.claims, generation: s.Generation, epoch: s.Epoch, node: s.Node(),
			stream: journal.Stream{Shard: journal.Shard{Type: m.typ, Index: s.Shard}, ID: strconv.Itoa(s.Shard)},
		},
	}
	err := r.load(ctx)
	if err == nil {
		err = r.takeOver(ctx)
	}
	if err != nil {
		return nil, nil, r.failed(err)
	}
	return slices.Sorted(maps.Keys(r.set.ids)), r, nil
}

// remembered implements sharding.ShardMemory.
type remembered struct {
	*shardMemories
	shard  sharding.LocalShard
	record shardLog
	set    entitySet
}

func (r *remembered) load(ctx context.Context) error {
	var set entitySet
	if err := r.record.open(ctx, &set); err != nil {
		return err
	}
	r.set = set
	return nil
}

// takeOver adds the records of shards that the type no longer has. The region starts each entity at its
// present shard.
func (r *remembered) takeOver(ctx context.Context) error {
	former, err := r.numbers.removedShards(ctx, r.shard.Shard)
	if err != nil {
		return err
	}
	for _, shard := range former {
		old, set := r.record.ofShard(shard, strconv.Itoa(shard)), entitySet{}
		if err := old.read(ctx, &set); err != nil {
			return err
		}
		if len(set.ids) == 0 {
			continue
		}
		err := r.Record(ctx, slices.Sorted(maps.Keys(set.ids)), nil)
		if full, ok := errors.AsType[*sharding.Error](err); ok {
			r.log.WarnContext(ctx, "entities of a former shard cannot be remembered", slog.String("entity_type", r.typ), slog.Int("former_shard", shard), slog.Any("error", full))
			continue
		}
		if err == nil {
			err = old.clear(ctx, encodeSet(r.numbers.shards, nil, nil))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// failed stops the shard if err says that the store has fenced it.
func (r *remembered) failed(err error) error {
	if fenced, ok := errors.AsType[*journal.FencedError](err); ok {
		r.shard.Stop(fenced)
	}
	return err
}

// Record implements sharding.ShardMemory.
func (r *remembered) Record(ctx context.Context, starts, stops []string) error {
	if r.record.claim == nil {
		// The result of a write was unknown. After the new claim, the journal is final.
		if err := r.load(ctx); err != nil {
			return r.failed(err)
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
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), DefaultAppendTimeout)
	defer cancel()
	if err := r.record.add(ctx, []journal.Event{{Type: memoryEvent, Version: 1, Payload: encodeSet(r.numbers.shards, starts, stops)}}); err != nil {
		return r.failed(err)
	}
	r.set.apply(starts, stops)
	if r.record.changes >= memoryCompact {
		if err := r.record.replace(ctx, encodeSet(r.numbers.shards, slices.Sorted(maps.Keys(r.set.ids)), nil)); err != nil {
			r.log.DebugContext(ctx, "record of remembered entities is not compacted", slog.String("entity_type", r.typ), slog.Int("shard", r.shard.Shard), slog.Any("error", err))
		}
	}
	return nil
}

// entitySet is a set of ids.
type entitySet struct {
	ids map[string]struct{}
	// bytes is its size in the store.
	bytes int
}

func (s *entitySet) has(id string) bool {
	_, ok := s.ids[id]
	return ok
}

func idSize(id string) int { return len(id) + binary.MaxVarintLen16 }

func (s *entitySet) apply(starts, stops []string) {
	if s.ids == nil {
		s.ids = map[string]struct{}{}
	}
	for _, id := range starts {
		if !s.has(id) {
			s.ids[id] = struct{}{}
			s.bytes += idSize(id)
		}
	}
	for _, id := range stops {
		if s.has(id) {
			delete(s.ids, id)
			s.bytes -= idSize(id)
		}
	}
}

// change implements content.
func (s *entitySet) change(e journal.Event) error {
	if e.Type != memoryEvent || e.Version != 1 {
		return fmt.Errorf("%w: %q version %d is not known", errMemory, e.Type, e.Version)
	}
	return s.restore(e.Payload)
}

// restore implements content. A snapshot is a change that starts all entities.
func (s *entitySet) restore(b []byte) error {
	_, starts, stops, err := decodeSet(b)
	if err != nil {
		return err
	}
	s.apply(starts, stops)
	return nil
}

// encodeSet encodes a change: the format, the type's number of shards and the number of starts as uvarints,
// then the ids, first those of the starts, each with its length as uvarint.
func encodeSet(shards int, starts, stops []string) []byte {
	b := []byte{memoryFormat}
	b = binary.AppendUvarint(b, uint64(shards)) //nolint:gosec // at least 1
	b = binary.AppendUvarint(b, uint64(len(starts)))
	for _, ids := range [][]string{starts, stops} {
		for _, id := range ids {
			b = binary.AppendUvarint(b, uint64(len(id)))
			b = append(b, id...)
		}
	}
	return b
}

func decodeSet(b []byte) (shards int, starts, stops []string, err error) {
	if len(b) == 0 || b[0] != memoryFormat {
		return 0, nil, nil, errMemory
	}
	b = b[1:]
	n, used := binary.Uvarint(b)
	if used <= 0 || n == 0 || n > 1<<31 {
		return 0, nil, nil, errMemory
	}
	shards, b = int(n), b[used:] //nolint:gosec // bound above
	count, used := binary.Uvarint(b)
	if used <= 0 {
		return 0, nil, nil, errMemory
	}
	for b = b[used:]; len(b) > 0; {
		n, used := binary.Uvarint(b)
		if used <= 0 || n == 0 || n > uint64(len(b)-used) {
			return 0, nil, nil, errMemory
		}
		id := string(b[used : used+int(n)]) //nolint:gosec // at most the length of b
		b = b[used+int(n):]                 //nolint:gosec // as above
		if uint64(len(starts)) < count {
			starts = append(starts, id)
		} else {
			stops = append(stops, id)
		}
	}
	if uint64(len(starts)) < count {
		return 0, nil, nil, errMemory
	}
	return shards, starts, stops, nil
}

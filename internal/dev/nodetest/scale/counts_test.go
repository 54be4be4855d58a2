//go:build scale

package scale

import (
	"context"
	"log/slog"
	"net"
	"runtime/pprof"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// count is the total of one kind of operation, and its peak in any second.
type count struct {
	N         int `json:"n"`
	Bytes     int `json:"bytes,omitempty"`
	PeakN     int `json:"peakN"`
	PeakBytes int `json:"peakBytes,omitempty"`

	second   int64
	n, bytes int // in that second
}

// counts holds the counts of the current event, by name.
type counts struct {
	mu     sync.Mutex
	byName map[string]*count
}

func (c *counts) add(name string, n, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.byName[name]
	if x == nil {
		x = &count{}
		c.byName[name] = x
	}
	if now := time.Now().Unix(); now != x.second {
		x.second, x.n, x.bytes = now, 0, 0
	}
	x.N, x.Bytes, x.n, x.bytes = x.N+n, x.Bytes+bytes, x.n+n, x.bytes+bytes
	x.PeakN, x.PeakBytes = max(x.PeakN, x.n), max(x.PeakBytes, x.bytes)
}

// take returns the counts and resets them.
func (c *counts) take() map[string]count {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[string]count{}
	for name, x := range c.byName {
		out[name] = *x
	}
	c.byName = map[string]*count{}
	return out
}

// countedTransport counts the requests that a node receives. Their bytes include the replies, except for sharding.
type countedTransport struct {
	environment.Transport

	w      *world
	labels context.Context //nolint:containedctx // it only holds the node's label for the profile
}

var shardRequests = [...]string{"net call", "net barrier", "net shard probe", "net transfer", "net notice"}

func (t countedTransport) Handle(s remote.Service, h remote.Handler) {
	name := "net " + string(s)
	t.Transport.Handle(s, func(m remote.Message) {
		pprof.SetGoroutineLabels(t.labels) // the goroutine was started by the sender
		if s != "cluster/roll" {           // roll calls use temporary connections
			t.w.recordLane(lane{m.From.ID, t.Self().ID, m.Class})
		}

		if s == "sharding" {
			q, _ := wire.DecodeShardRequest(m.Payload)
			t.w.add(shardRequests[q.Kind], 1, len(m.Payload))
			h(m)
			return
		}

		t.w.add(name, 1, len(m.Payload))
		if reply := m.Reply; reply != nil {
			m.Reply = func(payload []byte, err error) {
				t.w.add(name, 0, len(payload))
				reply(payload, err)
			}
		}
		h(m)
	})
}

func (t countedTransport) Probe(ctx context.Context, to member.Node) remote.Evidence {
	t.w.add("net probe", 1, 0)
	return t.Transport.Probe(ctx, to)
}

func (t countedTransport) DialStream(ctx context.Context, to member.Node, purpose string) (net.Conn, error) {
	c, err := t.Transport.DialStream(ctx, to, purpose)
	if err != nil {
		return nil, err
	}
	return countedStream{c, t.w}, nil
}

// countedStream counts the writes to a connection of Raft.
type countedStream struct {
	net.Conn

	w *world
}

func (s countedStream) Write(b []byte) (int, error) {
	s.w.add("net raft", 1, len(b))
	return s.Conn.Write(b)
}

// countedStore counts the requests of all nodes.
type countedStore struct {
	*memory.Store

	w *world
}

func rowKind(name string) string {
	kind, _, _ := strings.Cut(name, "/")
	return kind
}

func (s countedStore) ReadClaim(ctx context.Context, name string) (journal.Claim, error) {
	row, err := s.Store.ReadClaim(ctx, name)
	s.w.add("store read row "+rowKind(name), 1, len(row.Owner))
	return row, err
}

func (s countedStore) SwapClaim(ctx context.Context, name string, old uint64, next journal.Claim) (journal.Claim, bool, error) {
	s.w.add("store write row "+rowKind(name), 1, len(next.Owner))
	return s.Store.SwapClaim(ctx, name, old, next)
}

func (s countedStore) Claim(ctx context.Context, shard journal.Shard, generation, epoch uint64, owner string) (journal.Token, error) {
	s.w.add("store write shard claim", 1, 0)
	return s.Store.Claim(ctx, shard, generation, epoch, owner)
}

func (s countedStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.w.add("store append", len(batch), 0)
	return s.Store.Append(ctx, batch)
}

func (s countedStore) Read(ctx context.Context, stream journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.w.add("store read entity", 1, 0)
	return s.Store.Read(ctx, stream, after, limit)
}

func (s countedStore) Snapshot(ctx context.Context, stream journal.Stream) (journal.Snapshot, bool, error) {
	s.w.add("store read entity", 1, 0)
	return s.Store.Snapshot(ctx, stream)
}

func (s countedStore) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	s.w.add("store read tail", 1, 0)
	return s.Store.Tail(ctx, slice, after, limit)
}

func (s countedStore) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	s.w.add("store read tail", 1, 0)
	return s.Store.TailSlices(ctx, entityType, after, limit)
}

// countedLog counts warnings and errors by their message.
type countedLog struct{ w *world }

func (countedLog) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (l countedLog) WithAttrs([]slog.Attr) slog.Handler             { return l }
func (l countedLog) WithGroup(string) slog.Handler                  { return l }

func (l countedLog) Handle(_ context.Context, r slog.Record) error {
	l.w.add("log "+r.Message, 1, 0)
	return nil
}

// tableWatch observes one node's table. Each change is counted by the first node that applies it.
type tableWatch struct {
	w          *world
	generation uint64
}

func (o *tableWatch) TableReset(s table.Snapshot) {
	o.generation = s.Generation
	if len(s.Shards) > 0 {
		o.w.add("table reset", 1, 0)
	}
}

func (o *tableWatch) TableChanged(d table.Delta) {
	if !o.w.recordChange(o.generation, d.Index) {
		return
	}
	o.w.add("table command", 1, 0)
	for _, c := range d.Shards {
		if c.Row.State == placement.Running {
			o.w.add("table assignment", 1, 0)
		}
	}
}

// tableSize records the encoded size of the first table that it is shown.
type tableSize struct {
	once  sync.Once
	bytes int
}

func (*tableSize) TableChanged(table.Delta) {}

func (o *tableSize) TableReset(s table.Snapshot) {
	o.once.Do(func() {
		encoded, _ := wire.EncodeTable(s)
		o.bytes = len(encoded)
	})
}

package api_test

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// counter is an entity type with one shard, whose state is a sum.
type counter struct {
	*persistence.Type[int, int]

	add   sharding.Method[int, int]
	get   sharding.Method[struct{}, int]
	erase sharding.Method[struct{}, int]
}

func newCounter(name string) counter {
	t := persistence.NewType(name, func(n, by int) int { return n + by })
	t.Shards = 1
	return counter{
		Type: t,
		add:  persistence.Handle(t, "add", func(_, by int) ([]int, error) { return []int{by}, nil }, func(n int) int { return n }),
		get:  persistence.Query(t, "get", func(n int, _ struct{}) (int, error) { return n, nil }),
	}
}

func (c counter) erasable() counter {
	c.erase = persistence.Erase(c.Type, "erase", func(int, struct{}) ([]int, error) { return nil, nil }, func(n int) int { return n })
	return c
}

// storeCost counts calls of a store. Calls that overlap count as one round trip.
type storeCost struct{ reads, writes, trips int }

// meteredStore counts its calls, each of which takes 10 ms.
type meteredStore struct {
	*memory.Store

	mu   sync.Mutex
	cost storeCost
	// tripEnds is the end of the latest round trip.
	tripEnds time.Time
	byType   map[string]int
}

// call counts a write, or a read if batch is nil. It counts a call when it has finished, so a caller is not charged
// for work that starts with its reply.
func (s *meteredStore) call(batch []journal.Append) {
	began := time.Now()
	time.Sleep(10 * time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	if batch == nil {
		s.cost.reads++
	} else {
		s.cost.writes++
		s.byType[batch[0].Stream.Type]++
	}
	if !began.Before(s.tripEnds) {
		s.cost.trips++
		s.tripEnds = time.Now()
	}
}

// take returns the cost since its last call.
func (s *meteredStore) take() (c storeCost) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, s.cost = s.cost, c
	return c
}

func (s *meteredStore) writesTo(entityType string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byType[entityType]
}

func (s *meteredStore) Self() journal.Streams { return s }

func (s *meteredStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.call(batch)
	return s.Store.Append(ctx, batch)
}

func (s *meteredStore) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	s.call(batch)
	return s.Store.AppendAtomic(ctx, batch)
}

// Load reads the snapshot and the events with one call, as PostgreSQL does.
func (s *meteredStore) Load(ctx context.Context, st journal.Stream) (h journal.Head, err error) {
	s.call(nil)
	if h.Snapshot, _, err = s.Store.Snapshot(ctx, st); err == nil {
		h.Page, err = s.Store.Read(ctx, st, h.Snapshot.Seq, 0)
	}
	return h, err
}

func (s *meteredStore) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.call(nil)
	return s.Store.Read(ctx, st, after, limit)
}

func (s *meteredStore) Snapshot(ctx context.Context, st journal.Stream) (journal.Snapshot, bool, error) {
	s.call(nil)
	return s.Store.Snapshot(ctx, st)
}

func (s *meteredStore) Command(ctx context.Context, st journal.Stream, id string) (journal.Command, bool, error) {
	s.call(nil)
	return s.Store.Command(ctx, st, id)
}

// Tail does not count polls that find nothing.
func (s *meteredStore) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	page, err := s.Store.Tail(ctx, slice, after, limit)
	if len(page.Events) > 0 {
		s.call(nil)
	}
	return page, err
}

// TailSlices does not count polls that find nothing.
func (s *meteredStore) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	pages, err := s.Store.TailSlices(ctx, entityType, after, limit)
	for _, page := range pages {
		if len(page.Events) > 0 {
			s.call(nil)
			break
		}
	}
	return pages, err
}

// meteredNode is a cluster of one node in virtual time.
type meteredNode struct {
	*holdfasttest.Cluster

	store   *meteredStore
	handler http.Handler
	// sockets are closed at the end.
	sockets []*websocket.Conn
}

// runMetered calls f with a node that has finished starting. routes may be nil.
func runMetered(t *testing.T, entities []sharding.Entity, routes func(*holdfast.Node) http.Handler, f func(*meteredNode)) {
	t.Helper()
	m := &meteredNode{store: &meteredStore{Store: memory.New(), byType: map[string]int{}}}
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: entities, Configure: func(_ int, c *holdfast.Config) { c.Journal = m.store }}
	if routes != nil {
		cfg.Handler = func(n *holdfast.Node) http.Handler {
			m.handler = routes(n)
			return m.handler
		}
	}

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		m.Cluster = c
		time.Sleep(2 * time.Minute)
		f(m)
		for _, conn := range m.sockets {
			_ = conn.CloseNow()
		}
	})
}

func (m *meteredNode) check(_ any, err error) {
	if err != nil {
		m.Fatal(err)
	}
}

// post sends a request that must succeed.
func (m *meteredNode) post(h http.Handler, path, body string, header ...string) {
	if w := record(m.Context(), h, http.MethodPost, path, body, append(header, "Content-Type", asJSON)...); w.Code >= http.StatusMultipleChoices {
		m.Errorf("%s: got %d %s", path, w.Code, w.Body)
	}
}

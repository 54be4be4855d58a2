package expiry_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/record/sweep"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

const (
	day = 24 * time.Hour
	// idle is the Expiry.After of the tests that need no complete nodes.
	idle   = 3 * time.Hour
	shards = 4
)

var (
	errPlanned = errors.New("planned failure")
	pass       = shardtest.Elapse
)

type cart struct {
	Items            int
	Ordered, Expired bool
	RemindAt         int64
}

type change struct {
	Add      int   `json:",omitempty"`
	Order    bool  `json:",omitempty"`
	Expired  bool  `json:",omitempty"`
	RemindAt int64 `json:",omitempty"`
	Reminded bool  `json:",omitempty"`
	// Token identifies the command in the simulation.
	Token string `json:",omitempty"`
}

func (c cart) apply(e change) cart {
	c.Items, c.Ordered, c.Expired = c.Items+e.Add, c.Ordered || e.Order, e.Expired
	if e.RemindAt != 0 || e.Reminded {
		c.RemindAt = e.RemindAt
	}
	return c
}

// shop is one release of a program with carts.
type shop struct {
	*persistence.Type[cart, change]

	change sharding.Method[change, cart]
	read   sharding.Method[struct{}, cart]
}

// plainShop returns carts that do not expire.
func plainShop() *shop {
	s := &shop{Type: persistence.NewType("cart", cart.apply)}
	s.Shards = shards
	s.change = persistence.Handle(s.Type, "change", func(_ cart, e change) ([]change, error) { return []change{e}, nil }, func(c cart) cart { return c })
	s.read = persistence.Query(s.Type, "read", func(c cart, _ struct{}) (cart, error) { return c, nil })
	return s
}

func notOrdered(c cart) bool { return !c.Ordered }

func newShop(after time.Duration, allows func(cart) bool) *shop {
	s := plainShop()
	persistence.Expire(s.Type, persistence.Expiry[cart, change]{After: after, If: allows, Last: []change{{Expired: true}}})
	return s
}

func (s *shop) withReminders() *shop {
	persistence.Remind(s.Type, func(c cart) []persistence.Reminder {
		if c.RemindAt == 0 {
			return nil
		}
		return []persistence.Reminder{{Name: "mail", Due: time.Unix(c.RemindAt, 0)}}
	}, func(context.Context, persistence.Result[cart], persistence.Reminder) ([]change, error) {
		return []change{{Reminded: true}}, nil
	})
	return s
}

func (s *shop) view(name string, handle func(e projection.Envelope[change]) error) *projection.Projection[change, projection.NoTx] {
	return projection.New(projection.Config[change, projection.NoTx]{
		Name: name, Source: s.Type, View: projection.Idempotent(nil), AllowGaps: true, Processes: 1,
		Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[change]) error { return handle(e) },
	})
}

func (s *shop) reaction(name string, handle func(e projection.Envelope[change]) error) *projection.Projection[change, projection.NoTx] {
	return projection.React(name, s.Type, projection.From(time.Unix(0, 0)), func(_ context.Context, _ sharding.Router, e projection.Envelope[change]) error {
		return handle(e)
	})
}

// add adds an item to each cart.
func (s *shop) add(t *testing.T, r sharding.Router, ids ...string) {
	t.Helper()
	for _, id := range ids {
		ask(t, s.change, r, id, change{Add: 1})
	}
}

// want checks which of the carts have expired.
func (s *shop) want(t *testing.T, store journal.Streams, expired bool, ids ...string) {
	t.Helper()
	for _, id := range ids {
		r, err := s.Load(t.Context(), store, id)
		check(t, err)
		if events := len(history(t, store, "cart", id)); r.State.Expired != expired || (expired && events != 1) {
			t.Fatalf("cart %s: got %+v with %d events, want expired = %v", id, r.State, events, expired)
		}
	}
}

func history(t *testing.T, store journal.Streams, entityType, id string) []journal.Recorded {
	t.Helper()
	page, err := store.Read(t.Context(), record.ForReading(entityType, id), 0, 0)
	check(t, err)
	return page.Events
}

// node is a node without membership, on which hours pass quickly.
type node struct {
	*shardtest.Node

	services *services.Services
}

func newWorld(tb testing.TB) *shardtest.World {
	tb.Helper()
	w := shardtest.Empty(tb)
	w.Generation = uint64(time.Now().UnixMilli())
	return w
}

func join(w *shardtest.World, store journal.Journal, now func() time.Time, types ...persistence.Bindable) *node {
	n := &node{services: services.NewWithBell()}
	var bound []sharding.Entity
	for _, typ := range types {
		bound = append(bound, typ.BindStore(store, persistence.BindOptions{Services: n.services, Steady: true, Now: now}))
	}
	n.Node = w.Start(shardtest.Setup{Entities: bound})
	return n
}

// start starts a new cluster with one node.
func start(tb testing.TB, store journal.Journal, types ...persistence.Bindable) *node {
	tb.Helper()
	pass(time.Millisecond) // for a new generation
	w := newWorld(tb)
	n := join(w, store, nil, types...)
	w.Place()
	return n
}

// progress returns the progress of the node's first sweep.
func (n *node) progress() sweep.Progress { return n.services.Sweeps.Progress()[0] }

// hooked is a store in memory whose operations a test can observe or fail. The hooks must be set before a node starts.
type hooked struct {
	*memory.Store

	onRead   func(st journal.Stream) error
	onTail   func(after journal.Offset)
	onAppend func(a *journal.Append) error // after a successful append
	// operations counts the reads of streams and slices, and the events that they have returned.
	operations atomic.Int64
}

func newHooked() *hooked { return &hooked{Store: memory.New()} }

func (s *hooked) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	if s.onRead != nil {
		if err := s.onRead(st); err != nil {
			return journal.Page{}, err
		}
	}
	page, err := s.Store.Read(ctx, st, after, limit)
	s.operations.Add(int64(1 + len(page.Events)))
	return page, err
}

func (s *hooked) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	if s.onTail != nil {
		s.onTail(after)
	}
	page, err := s.Store.Tail(ctx, slice, after, limit)
	s.operations.Add(int64(1 + len(page.Events)))
	return page, err
}

func (s *hooked) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	results := s.Store.Append(ctx, batch)
	for i := range results {
		if results[i].Err == nil && s.onAppend != nil {
			results[i].Err = s.onAppend(&batch[i])
		}
	}
	return results
}

// seed stores one event for each of the new carts, as a stopped program has written it at the given time.
func seed(tb testing.TB, store journal.Journal, at time.Time, ids ...string) {
	tb.Helper()
	shard := journal.Shard{Type: "cart"}
	token, err := store.Claim(tb.Context(), shard, 1, 1, "seed")
	check(tb, err)
	for chunk := range slices.Chunk(ids, 1000) {
		var batch []journal.Append
		for _, id := range chunk {
			events := []journal.Event{{Type: "event", Version: 1, Payload: []byte(`{"Add":1}`)}}
			batch = append(batch, journal.Append{Stream: journal.Stream{Shard: shard, ID: id}, Token: token, Events: events, Time: at})
		}
		for _, r := range store.Append(tb.Context(), batch) {
			check(tb, r.Err)
		}
	}
}

func names(prefix string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprintf("%s-%07d", prefix, i))
	}
	return ids
}

// neighbors returns IDs that are in the first slice.
func neighbors(prefix string, n int) (ids []string) {
	for i := 0; len(ids) < n; i++ {
		if id := fmt.Sprint(prefix, "-", i); journal.SliceOf("", id).Index == 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

func ask[Q, R any](t *testing.T, m sharding.Method[Q, R], r sharding.Router, id string, q Q) R {
	t.Helper()
	return shardtest.MustAsk(t.Context(), t, m, r, id, q)
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

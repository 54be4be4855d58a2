package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

type sameNames struct{}

func (sameNames) TypeName(name string) string { return name }

// keyNode returns the command ID that a node sends for an owner's key.
type keyNode func(owner, text string) string

var keyTarget = target{"account", "a", "deposit"}

func newKeyNode(t *testing.T, store journal.Streams, wanted scheme) keyNode {
	log, cache := requestlog.New(store, "bank", &admission.Gate{}), &schemes{types: sameNames{}}
	return func(owner, text string) string {
		k := &key{log: log, text: text, owner: owner, schemes: cache, wanted: wanted}
		id, err := k.acquireCommandID(t.Context(), keyTarget, text, true)
		if err != nil {
			t.Error(err)
		}
		return id
	}
}

// release7KeyNode follows the protocol of releases 5 to 7.
func release7KeyNode(t *testing.T, store journal.Streams) keyNode {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	_, _ = store.Claim(t.Context(), journal.Shard{Type: record.RequestsType}, 1, 1, record.RequestsType) // fails if it has been claimed
	log := requestlog.New(store, "bank", &admission.Gate{})
	return func(owner, text string) string {
		scoped, first := text+"§"+digest(text, owner), requestlog.Name{}.Child("command", keyTarget.entityType, keyTarget.id, text)
		_, found, err := requestlog.Get[ownership](t.Context(), log, first.Child(owner))
		check(err)
		if found {
			return scoped
		}
		stored, err := requestlog.Put(t.Context(), log, first, ownership{Owner: owner})
		check(err)
		if stored.Owner == owner {
			return text
		}
		_, err = requestlog.Put(t.Context(), log, first.Child(owner), ownership{Owner: owner})
		check(err)
		return scoped
	}
}

// keyClients sends new requests and retries, and checks their command IDs.
type keyClients struct {
	t    *testing.T
	rnd  *rand.Rand
	sent []keyRequest
}

type keyRequest struct {
	owner, text, id string
	at              time.Time
}

// use sends requests to random nodes for some hours. Three owners use each key, up to half a day apart.
func (c *keyClients) use(hours int, nodes ...keyNode) {
	for range hours {
		for len(c.sent) > 0 && time.Since(c.sent[0].at) >= memory.Retention {
			c.sent = c.sent[1:]
		}
		for i, owner := range []string{"anna", "ben", "carl"} {
			q := keyRequest{owner: owner, text: fmt.Sprint(time.Now().Unix()/3600 - int64(6*i)), at: time.Now()}
			q.id = nodes[c.rnd.IntN(len(nodes))](q.owner, q.text)
			for _, other := range c.sent {
				if other.id == q.id {
					c.t.Fatalf("%+v has the command ID of %+v", q, other)
				}
			}
			c.sent = append(c.sent, q)
		}

		for range 6 {
			q := c.sent[c.rnd.IntN(len(c.sent))]
			if id := nodes[c.rnd.IntN(len(nodes))](q.owner, q.text); id != q.id {
				c.t.Fatalf("retry of %+v at %v: got the command ID %q", q, time.Now(), id)
			}
		}
		time.Sleep(time.Hour)
	}
}

// A retry gets the same command ID, and another owner a different one, however nodes with and without
// Mux.ScopedCommandIDs are mixed.
func TestRetryWhileOptionChanges(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(slowtest.Size(1, 4)) {
		synctest.Test(t, func(t *testing.T) {
			store, c := memory.New(), &keyClients{t: t, rnd: rand.New(rand.NewPCG(seed, 0))}
			if seed%2 == 0 { // an update that also sets the option, its rollback, and a second update
				older, on := release7KeyNode(t, store), newKeyNode(t, store, scopedIDs)
				c.use(30, older)
				c.use(5, older, newKeyNode(t, store, ownedIDs), on)
				c.use(20, on)
				c.use(10, older)
				c.use(5, older, on)
				c.use(100, on)
			}

			for range 8 {
				on, off := newKeyNode(t, store, scopedIDs), newKeyNode(t, store, ownedIDs)
				c.use(1+c.rnd.IntN(100), [][]keyNode{{on}, {off}, {on, off}}[c.rnd.IntN(3)]...)
			}
			c.use(100, newKeyNode(t, store, scopedIDs))
			off := newKeyNode(t, store, ownedIDs) // the documented way back to release 7
			c.use(24, off)
			c.use(30, off, release7KeyNode(t, store))
		})
	}
}

// operationCounter counts the calls of a store.
type operationCounter struct {
	journal.Streams

	mu    sync.Mutex
	calls int
}

func (s *operationCounter) add(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls += n
	return s.calls
}

func (s *operationCounter) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.add(1)
	return s.Streams.Append(ctx, batch)
}

func (s *operationCounter) Command(ctx context.Context, st journal.Stream, id string) (journal.Command, bool, error) {
	s.add(1)
	return s.Streams.Command(ctx, st, id)
}

// Each transition ends within three days, and a new journal needs none.
func TestSchemeTransitionEnds(t *testing.T) {
	for name, before := range map[string]func(*testing.T, journal.Streams) keyNode{
		"new journal": nil,
		"option off":  func(t *testing.T, s journal.Streams) keyNode { return newKeyNode(t, s, ownedIDs) },
		"release 7":   release7KeyNode,
	} {
		synctest.Test(t, func(t *testing.T) {
			store, c := &operationCounter{Streams: memory.New()}, &keyClients{t: t, rnd: rand.New(rand.NewPCG(1, 0))}
			on, off := newKeyNode(t, store, scopedIDs), newKeyNode(t, store, ownedIDs)
			if before != nil {
				c.use(1, before(t, store))
				c.use(72, on)
			}

			on("anna", "first of the day")
			calls := store.add(0)
			if id := on("anna", "k"); id == "k" || store.add(0) != calls {
				t.Errorf("%s: got the ID %q and %d store operations, want a scoped ID and none", name, id, store.add(0)-calls)
			}
			if id := on("anna", journal.KeepPrefix+"k"); id != journal.KeepPrefix+"k" {
				t.Errorf("%s: got the ID %q for a key that is kept for 30 days, want the key", name, id)
			}

			c.use(72, off)
			if id := off("anna", "l"); id != "l" {
				t.Errorf("%s: three days after turning the option off, got the ID %q, want the key", name, id)
			}
		})
	}
}

// An owner keeps a scoped ID after the first record has expired, although the retry then stores a new one.
func TestScopedIDOutlivesFirstOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		off, on := newKeyNode(t, store, ownedIDs), newKeyNode(t, store, scopedIDs)
		off("anna", "k")
		time.Sleep(23 * time.Hour)
		want := off("ben", "k")
		time.Sleep(2 * time.Hour)
		for i, n := range []keyNode{off, off, on, release7KeyNode(t, store)} {
			if got := n("ben", "k"); got != want || got == "k" {
				t.Errorf("retry %d: got %q, want %q", i, got, want)
			}
		}
	})
}

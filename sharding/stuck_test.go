package sharding_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// lines is a log that tests read.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) count(parts ...string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for line := range strings.Lines(l.b.String()) {
		all := true
		for _, part := range parts {
			all = all && strings.Contains(line, part)
		}
		if all {
			n++
		}
	}
	return n
}

// hangingType makes entities that hang where their id says, the first time.
func hangingType(shards int, release <-chan struct{}) (sharding.Entity, sharding.Method[int, int]) {
	var hung sync.Map
	hang := func(id, where string) {
		if _, again := hung.LoadOrStore(id+where, true); !again && strings.HasPrefix(id, where) {
			<-release
		}
	}
	typ := &definition{Name: "account", Shards: shards, PassivateAfter: time.Minute, New: func() sharding.Behavior { return &hanging{hang: hang} }}
	return typ, addMethod[int, int](typ, "add")
}

type hanging struct {
	hang func(id, where string)
	id   string
	n    int
}

func (h *hanging) Start(_ context.Context, a *sharding.Activation) error {
	h.id = a.ID
	h.hang(h.id, "start")
	return nil
}

func (h *hanging) Handle(_ context.Context, c *sharding.Call) (any, error) {
	h.hang(h.id, "handle")
	n, _ := c.Request.(int)
	h.n += n
	return h.n, nil
}

func (h *hanging) Stop(context.Context) { h.hang(h.id, "stop") }

func TestStuckEntityIsReportedOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		release := make(chan struct{})
		typ, add := hangingType(10, release)
		log := &lines{}
		w := newWorld(t, 1, func(c *sharding.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) }, typ)
		node := w.Nodes[0]
		for i := range 98 {
			shardtest.MustTell(t.Context(), t, add, node, fmt.Sprint("handle", i), 1)
		}

		for _, id := range []string{"start", "stop"} {
			shardtest.MustTell(t.Context(), t, add, node, id, 1)
		}
		for i := range 500 {
			if _, err := add.Ask(within(t, time.Millisecond), node, fmt.Sprint("fine", i), 1); err != nil {
				t.Fatalf("another entity: %v", err)
			}
		}

		elapse(9 * time.Second)
		if got := node.StuckEntities(); len(got) != 0 {
			t.Errorf("got %v after 9 s, want nothing", got)
		}
		elapse(3 * time.Minute) // one is passivated meanwhile
		stuck := node.StuckEntities()
		if len(stuck) != 100 || stuck[0].For < 3*time.Minute || stuck[0].For > 4*time.Minute {
			t.Fatalf("got %d entities, the first %+v, want 100 and for how long", len(stuck), stuck[0])
		}

		for _, want := range []string{"entity_id=handle7 shard=", "entity_id=start shard="} {
			if got := log.count("entity is stuck", want, "for=10s"); got != 1 {
				t.Errorf("got %d lines about %s, want 1", got, want)
			}
		}

		methods := map[string]int{}
		for _, e := range stuck {
			methods[e.Method]++
		}
		if methods["add"] != 98 || methods["(start)"] != 1 || methods["(stop)"] != 1 {
			t.Errorf("got %v, want the methods that hang, a start and a stop", methods)
		}

		close(release)
		elapse(1500 * time.Millisecond)
		if got := node.StuckEntities(); len(got) != 0 {
			t.Errorf("got %v after all have returned, want nothing", got)
		}
		if got := log.count("no longer stuck", "entity_id=handle7 "); got != 1 {
			t.Errorf("got %d lines about the end, want 1", got)
		}
	})
}

func TestFreeStuckEntity(t *testing.T) {
	for nodes := 1; nodes <= 2; nodes++ {
		for _, id := range []string{"handle", "start"} {
			subtest(t, fmt.Sprintf("%s on %d", id, nodes), func(t *testing.T) {
				release := make(chan struct{})
				typ, add := hangingType(1, release)
				w := newWorld(t, nodes, nil, typ)
				last := w.Nodes[nodes-1]
				ctx := within(t, time.Hour)
				type outcome struct {
					n   int
					err error
				}
				hangs, waits := make(chan outcome, 1), make(chan outcome, 10)
				go func() { n, err := add.Ask(ctx, last, id, 1); hangs <- outcome{n, err} }()
				synctest.Wait()
				for range 10 {
					go func() { n, err := add.Ask(ctx, last, id, 1); waits <- outcome{n, err} }()
				}

				_, err := last.FreeEntity(ctx, "account", id, false)
				wantCode(t, err, sharding.Rejected) // not yet
				elapse(15 * time.Second)
				if got, err := last.FreeEntity(ctx, "account", id, true); err != nil || got.Waiting != 10 || len(w.Nodes[0].StuckEntities()) != 1 {
					t.Fatalf("got %+v, %v, want what would be freed, and nothing done", got, err)
				}
				if _, err := last.FreeEntity(ctx, "account", id, false); err != nil {
					t.Fatal(err)
				}

				other := make(chan error, 1)
				go func() { _, err := add.Ask(within(t, time.Second), last, "other", 1); other <- err }()
				for range 100 { // the leader places what has no owner
					elapse(10 * time.Millisecond)
					w.plan()
				}
				if err := <-other; err != nil {
					t.Errorf("got %v for another entity of the shard, want an answer soon", err)
				}

				got := <-hangs
				wantCode(t, got.err, sharding.Lost)
				for range 10 {
					if got := <-waits; got.err != nil {
						t.Errorf("got %v for a call that waited, want it run by the next owner", got.err)
					}
				}

				close(release) // what it does now is of no effect
				elapse(time.Second)
				if n, err := add.Ask(ctx, last, id, 1); err != nil || n != 11 {
					t.Errorf("got %d, %v, want 11 from the entity that began anew", n, err)
				}
			})
		}
	}
}

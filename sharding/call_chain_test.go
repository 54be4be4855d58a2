package sharding_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sharding"
)

// step is what an entity of callingType does.
type step struct {
	// Chain is how many numbered entities call one another first, and Path the
	// entities that do so then.
	Chain int
	Path  []string
	// Last is what the last of them does.
	Last string
}

// callingType makes entities that call one another, from the node that they are on.
// act is called by the last of a path.
func callingType(shards int, act func(ctx context.Context, r sharding.Router, id, what string) error) (sharding.Entity, sharding.Method[step, string]) {
	typ := &definition{Name: "user", Shards: shards}
	call := addMethod[step, string](typ, "call")
	typ.New = func() sharding.Behavior { return &calling{call: call, act: act} }
	return typ, call
}

type calling struct {
	call sharding.Method[step, string]
	act  func(ctx context.Context, r sharding.Router, id, what string) error
	a    *sharding.Activation
}

func (c *calling) Start(_ context.Context, a *sharding.Activation) error {
	c.a = a
	return nil
}

func (c *calling) Handle(ctx context.Context, call *sharding.Call) (any, error) {
	q, _ := call.Request.(step)
	if q.Chain > 0 {
		return c.call.Ask(ctx, c.a.Router, fmt.Sprint(q.Chain), step{q.Chain - 1, q.Path, q.Last})
	}
	if len(q.Path) > 0 {
		return c.call.Ask(ctx, c.a.Router, q.Path[0], step{0, q.Path[1:], q.Last})
	}
	if c.act != nil {
		return c.a.ID, c.act(ctx, c.a.Router, c.a.ID, q.Last)
	}
	return c.a.ID, nil
}

func (c *calling) Stop(context.Context) {}

func TestCycleErrorListsChain(t *testing.T) {
	slowtest.Skip(t)
	for name, c := range map[string]struct {
		nodes int
		chain int
		path  []string // from entity "anna" on
		want  string
	}{
		"itself":                    {1, 0, []string{"anna"}, "user/anna -> user/anna"},
		"two on a node":             {1, 0, []string{"ben", "anna"}, "user/anna -> user/ben -> user/anna"},
		"three on three nodes":      {3, 0, []string{"ben", "eve", "anna"}, "user/anna -> user/ben -> user/eve -> user/anna"},
		"one that begins behind":    {3, 0, []string{"ben", "eve", "ben"}, "user/ben -> user/eve -> user/ben"},
		"a thousand on three nodes": {3, 1000, []string{"anna"}, "user/anna -> user/1000 -> user/999"},
	} {
		subtest(t, name, func(t *testing.T) {
			typ, call := callingType(30, nil)
			w := newWorld(t, c.nodes, nil, typ)
			synctest.Wait()
			began := time.Now()
			others := make(chan error, 1)
			go func() { // somebody else, who is not refused meanwhile
				_, err := call.Ask(context.Background(), w.Nodes[0], "anna", step{})
				others <- err
			}()
			_, err := call.Ask(context.Background(), w.Nodes[0], "anna", step{Chain: c.chain, Path: c.path})
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("got an answer after %v, want it at once", took)
			}

			wantCode(t, err, sharding.Failed) // of the first call, which has run
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.HasSuffix(err.Error(), c.path[len(c.path)-1]) {
				t.Errorf("got %v, want it to name %s", err, c.want)
			}
			if err := <-others; err != nil {
				t.Errorf("got %v for another caller, want an answer", err)
			}
		})
	}
}

func TestCyclicCallDoesNotRun(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var call sharding.Method[step, string]
		inner := make(chan error, 2)
		typ, call := callingType(30, func(ctx context.Context, r sharding.Router, _, _ string) error {
			_, err := call.Ask(ctx, r, "anna", step{})
			inner <- err
			_, err = call.Ask(sharding.CommandID(ctx, "k"), r, "anna", step{})
			inner <- err
			return nil // it can do without
		})
		w := newWorld(t, 2, nil, typ)
		if got, err := call.Ask(within(t, time.Minute), w.Nodes[0], "anna", step{Path: []string{"ben"}}); err != nil || got != "ben" {
			t.Errorf("got %q, %v, want the answer of an entity that lives with the refusal", got, err)
		}

		for range 2 {
			err := <-inner
			wantCode(t, err, sharding.Cycle)
			if sharding.MayHaveRun(err) {
				t.Errorf("got %v, which may have run, want one that has not", err)
			}
		}
	})
}

func TestLongAcyclicChainSucceeds(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		typ, call := callingType(30, nil)
		w := newWorld(t, 3, nil, typ)
		most := 0
		var mu sync.Mutex
		w.hooks.Store(&hooks{posted: func(_ *shardtest.Node, _ wire.RequestKind, p *remote.Post) bool {
			q, err := wire.DecodeShardRequest(p.Payload)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				most = max(most, len(p.Payload)-len(q.Payload))
			}
			return false
		}})
		if got, err := call.Ask(within(t, time.Minute), w.Nodes[0], "anna", step{Chain: 5000}); err != nil || got != "1" {
			t.Errorf("got %q, %v, want the answer of the last of 5,000", got, err)
		}
		if most > 33<<10 {
			t.Errorf("got %d bytes beside a request, want at most 33 KiB", most)
		}
	})
}

// TestNoCycleWithoutWaitingCaller has an entity called by one that it has called, while
// it does not wait for that.
func TestNoCycleWithoutWaitingCaller(t *testing.T) {
	slowtest.Skip(t)
	for _, how := range []string{"told", "cut off", "cut off, with a deadline", "cut off, in a type of its own", "cut off, in a type of its own, with a deadline", "given up"} {
		for nodes := 1; nodes <= 2; nodes++ {
			subtest(t, fmt.Sprintf("%s, on %d", how, nodes), func(t *testing.T) {
				var call sharding.Method[step, string]
				back := make(chan error, 1)
				typ, call := callingType(30, func(ctx context.Context, r sharding.Router, id, what string) error {
					if id != "anna" {
						if how == "given up" {
							elapse(time.Second) // anna's run is over
						}
						if how == "given up" {
							ctx = context.WithoutCancel(ctx)
						}
						_, err := call.Ask(ctx, r, "anna", step{})
						back <- err
						return err
					}

					switch {
					case what == "":
					case how == "told":
						return call.Tell(ctx, r, "ben", step{Last: what})
					case how == "given up":
						ctx, cancel := context.WithCancel(ctx)
						go func() { _, _ = call.Ask(ctx, r, "ben", step{Last: what}) }()
						synctest.Wait()
						cancel()
					default:
						ctx := context.WithoutCancel(ctx)
						if strings.Contains(how, "own") {
							ctx = ownContext{ctx} //nolint:contextcheck // it wraps the ctx
						}
						if strings.Contains(how, "deadline") {
							var cancel context.CancelFunc
							ctx, cancel = context.WithTimeout(ctx, 20*time.Second) // before that of the run
							time.AfterFunc(time.Minute, cancel)
						}
						go func() { _, _ = call.Ask(ctx, r, "ben", step{Last: what}) }()
						elapse(10 * time.Millisecond)
					}
					return nil
				})
				w := newWorld(t, nodes, nil, typ)
				shardtest.MustAsk(within(t, 30*time.Second), t, call, w.Nodes[0], "anna", step{Last: "go"})
				if err := <-back; err != nil {
					t.Errorf("got %v, want anna to answer when her run is over", err)
				}
			})
		}
	}
}

func TestCycleDuringStartOrStop(t *testing.T) {
	bubble(t, func(t *testing.T) {
		outcomes := make(chan error, 2)
		typ := &definition{Name: "user", Shards: 2}
		ask := addMethod[string, string](typ, "ask")
		typ.New = func() sharding.Behavior { return &hooked{ask: ask, outcomes: outcomes} }
		w := newWorld(t, 2, nil, typ)
		began := time.Now()
		shardtest.MustAsk(within(t, time.Minute), t, ask, w.Nodes[0], "anna", "")
		wantCode(t, <-outcomes, sharding.Failed) // ben failed, because anna starts
		shardtest.MustAsk(within(t, time.Minute), t, ask, w.Nodes[0], "anna", "end")
		wantCode(t, <-outcomes, sharding.Failed)
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("got all answers after %v, want them at once", took)
		}
	})
}

// hooked asks another, which asks back, when it starts and when it stops.
type hooked struct {
	ask      sharding.Method[string, string]
	outcomes chan error
	a        *sharding.Activation
}

func (h *hooked) callBack(ctx context.Context) {
	if h.a.ID == "anna" {
		_, err := h.ask.Ask(ctx, h.a.Router, "ben", "back")
		h.outcomes <- err
	}
}

func (h *hooked) Start(ctx context.Context, a *sharding.Activation) error {
	h.a = a
	h.callBack(ctx)
	return nil
}

func (h *hooked) Handle(ctx context.Context, c *sharding.Call) (any, error) {
	switch c.Request {
	case "back":
		return h.ask.Ask(ctx, h.a.Router, "anna", "")
	case "end":
		return "", sharding.ErrStop
	}
	return "", nil
}

func (h *hooked) Stop(ctx context.Context) { h.callBack(ctx) }

// TestCycleThroughOlderNodeTimesOut has the callers lost on the way, as a node of the release before loses them.
func TestCycleThroughOlderNodeTimesOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, call := callingType(2, nil)
		w := newWorld(t, 2, nil, typ)
		w.hooks.Store(&hooks{posted: func(_ *shardtest.Node, kind wire.RequestKind, p *remote.Post) bool {
			q, err := wire.DecodeShardRequest(p.Payload)
			if err == nil && kind == wire.RequestCall {
				p.Payload = wire.AppendCall(nil, &wire.CallHeader{
					Type: string(q.Type), Shard: q.Shard, Generation: q.Generation, Epoch: q.Epoch, Entity: string(q.Entity), Method: string(q.Method),
				}, q.Payload)
			}
			return false
		}})
		here, there := "", ""
		for i := range 100 {
			if id := fmt.Sprint(i); sharding.ShardOf(id, 2) == 0 {
				here = id
			} else {
				there = id
			}
		}

		_, err := call.Ask(within(t, 3*time.Second), w.Nodes[0], here, step{Path: []string{there, here}})
		wantCode(t, err, sharding.Timeout)
		if got, err := call.Ask(within(t, time.Second), w.Nodes[1], here, step{}); err != nil || got != here {
			t.Errorf("got %q, %v, want the entity served afterwards", got, err)
		}
	})
}

// ownContext is a ctx of a program's own type.
type ownContext struct {
	context.Context //nolint:containedctx // the type is a context
}

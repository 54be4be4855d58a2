package sharding_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sharding"
)

// load is calls with sequence numbers from nodes that live on.
type load struct {
	w    *world
	j    *journal
	put  sharding.Method[note, int]
	keys []string // entities

	mu    sync.Mutex
	calls map[string][]called // by entity and sender
	wg    sync.WaitGroup
}

type called struct {
	tell bool
	err  error
}

// start has each of the nodes call each entity every few milliseconds until ctx
// ends, by tells and every fifth time by an ask.
func (l *load) start(ctx context.Context, nodes ...*shardtest.Node) {
	l.calls = map[string][]called{}
	for _, n := range nodes {
		for _, id := range l.keys {
			l.wg.Go(func() {
				sender := string(n.ID)
				for i := 0; ctx.Err() == nil; i++ {
					c := called{tell: i%5 != 4}
					m := note{Sender: sender, N: i}
					callCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
					if c.tell {
						c.err = l.put.Tell(callCtx, n, id, m)
					} else {
						_, c.err = l.put.Ask(callCtx, n, id, m)
					}
					cancel()
					l.mu.Lock()
					l.calls[id+"/"+sender] = append(l.calls[id+"/"+sender], c)
					l.mu.Unlock()
					elapse(7 * time.Millisecond)
				}
			})
		}
	}
}

// check wants each sender's calls in order and at most once, acknowledged ones
// run, those that say so not run, and no more tells without a trace than were
// reported; with strict, none lost and none failed.
func (l *load) check(t *testing.T, strict bool) {
	t.Helper()
	untraced, lost, total := 0, int64(0), 0
	for key, calls := range l.calls {
		got := l.j.get(key)
		if !slices.IsSorted(got) {
			t.Errorf("%s: got %v, want the order in which they were made", key, got)
		}
		if n := len(got); len(slices.Compact(got)) != n {
			t.Errorf("%s: got calls run twice", key)
		}

		total += len(calls)
		for i, c := range calls {
			_, ran := slices.BinarySearch(got, i)
			switch {
			case c.err == nil && !ran && c.tell:
				untraced++
			case c.err == nil && !ran:
				t.Errorf("%s: ask %d was answered but has not run", key, i)
			case c.err != nil && ran && !sharding.MayHaveRun(c.err):
				t.Errorf("%s: call %d has run, but its error says that it has not: %v", key, i, c.err)
			case c.err != nil && strict:
				t.Errorf("%s: call %d: got %v, want none to fail", key, i, c.err)
			}
		}
	}

	for _, n := range l.w.Nodes {
		lost += n.Lost.Load()
	}
	// A tell that the crashed owner ran may be reported lost too.
	if int64(untraced) > lost || (strict && lost != 0) {
		t.Errorf("got %d tells gone and %d reported lost, want each reported and none when nobody crashed", untraced, lost)
	}
	if total < 50 {
		t.Errorf("got %d calls, want the test to have tested something", total)
	}
	l.j.check(t)
}

// A fault point is a step of a move.
var faultPoints = []string{"moving", "barrier", "drain", "transfer", "releasing", "released", "assigned", "served"}

// TestMoveSurvivesFaultAtEachStep moves a shard under load and has
// a node crash, or the leader change, at each step.
func TestMoveSurvivesFaultAtEachStep(t *testing.T) {
	slowtest.Skip(t)
	for _, step := range faultPoints {
		for _, victim := range []string{"owner", "target", "leader", "bystander"} {
			subtest(t, step+", "+victim, func(t *testing.T) { moveWithFault(t, step, victim) })
		}
	}
}

func moveWithFault(t *testing.T, step, victim string) {
	typ, put := logType()
	typ.Handoff = sharding.HandoffTransfer
	w := newWorld(t, 5, nil, typ)
	w.Net.BreakAfter(700 * time.Millisecond)
	owner, target, bystander := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	l := &load{w: w, j: typ.journal, put: put, keys: []string{"e", "f"}}
	l.start(ctx, w.Nodes[3:]...)
	elapse(50 * time.Millisecond)
	happened := false
	fault := sync.OnceFunc(func() {
		happened = true
		switch victim {
		case "owner":
			w.Kill(owner)
		case "target":
			w.Kill(target)
		case "bystander":
			w.Kill(bystander)
		case "leader":
			w.electAnother(800 * time.Millisecond)
			return
		}
		w.plan()
	})
	at := func(s string) bool { return s == step }
	w.hooks.Store(&hooks{
		posted: func(from *shardtest.Node, kind wire.RequestKind, _ *remote.Post) bool {
			if (at("barrier") && kind == wire.RequestBarrier && from == w.Nodes[3]) || (at("transfer") && kind == wire.RequestTransfer) {
				go fault() // a lock is held
			}
			return false
		},
		releasing: func(from *shardtest.Node) {
			if at("releasing") && from == owner {
				fault()
			}
		},
		released: func() {
			if at("released") {
				fault()
			}
			if at("assigned") {
				w.Hold(target)
			}
			w.plan()
			switch {
			case at("assigned"):
				fault()
				w.LetSee(target)
			case at("served"):
				elapse(5 * time.Millisecond)
				fault()
			}
		},
	})
	if at("drain") {
		shardtest.MustTell(ctx, t, put, bystander, "slow", note{Sender: "slow", Hold: true})
		synctest.Wait()
	}

	w.Move(shard0, target)
	if at("moving") {
		fault()
	}
	if at("drain") {
		elapse(100 * time.Millisecond)
		fault()
	}

	close(typ.gate)
	began := time.Now()
	for w.Row(shard0).State != placement.Running || (w.Row(shard0).Owner == owner.ID && victim != "target") {
		elapse(10 * time.Millisecond)
		if time.Since(began) > 15*time.Second {
			t.Fatalf("got %+v after %s, want the move finished within its deadlines", w.Row(shard0), time.Since(began))
		}
	}

	elapse(time.Second)
	stop()
	l.wg.Wait()
	elapse(15 * time.Second)
	if !happened {
		t.Fatalf("the step %q was not reached", step)
	}

	l.check(t, victim == "leader" || (victim == "bystander" && step != "drain"))
	for _, n := range w.Nodes[3:] {
		if _, err := put.Ask(within(t, 5*time.Second), n, "e", note{Sender: "after"}); err != nil {
			t.Errorf("%s: got %v after all, want the shard served", n.ID, err)
		}
	}

	for _, n := range w.Nodes {
		if got := sharding.Carrying(n.Regions); got != 0 && w.Row(shard0).Owner != n.ID {
			t.Errorf("%s: got %d bytes of states held, want none", n.ID, got)
		}
	}
}

func TestConcurrentLeavesLoseNothing(t *testing.T) {
	slowtest.Skip(t)
	for name, handoff := range map[string]sharding.Handoff{"buffer": sharding.HandoffBuffer, "transfer": sharding.HandoffTransfer} {
		subtest(t, name, func(t *testing.T) {
			const shards = 24
			typ, put := logType()
			typ.Shards, typ.Handoff = shards, handoff
			w := ownerless(t, 6, nil, typ)
			w.hooks.Store(&hooks{released: w.plan})
			w.plan()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()

			l := &load{w: w, j: typ.journal, put: put}
			for i := range 20 {
				l.keys = append(l.keys, fmt.Sprint("e", i))
			}
			l.start(ctx, w.Nodes...) // those that leave go on calling
			elapse(50 * time.Millisecond)
			before := w.Assigned()
			for _, i := range []int{1, 3, 4} {
				w.SetStatus(w.Nodes[i].Self(), member.Leaving)
			}

			w.plan()
			elapse(time.Second)
			stop()
			l.wg.Wait()
			elapse(time.Second)
			l.check(t, true)
			for i := range shards {
				row := w.Row(placement.Key{Type: "log", Shard: i})
				if m := w.Member(row.Owner); row.State != placement.Running || m.Status != member.Up {
					t.Errorf("shard %d: got %+v, want it with one that stays", i, row)
				}
			}

			if got, want := w.Assigned()-before, shards/2+1; got > want {
				t.Errorf("got %d assignments, want each shard of those that leave moved once, at most %d", got, want)
			}
		})
	}
}

// During a move, calls that exceed the buffer fail, and the others run in order.
func TestFullBufferDuringMoveKeepsOrder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		w := newWorld(t, 3, func(c *sharding.Config) { c.BufferCalls = 50 }, typ)
		ctx := within(t, time.Minute)
		caller := w.Nodes[2]
		shardtest.MustTell(ctx, t, put, caller, "e", note{Sender: "held", Hold: true})
		sent := 0
		tell := func(want sharding.Code) {
			t.Helper()
			err := put.Tell(ctx, caller, "e", note{Sender: "s", N: sent})
			wantCode(t, err, want)
			if err == nil {
				sent++
			} else if sharding.MayHaveRun(err) {
				t.Errorf("got %v, want an error that says not run", err)
			}
		}
		for range 10 {
			tell("")
		}

		synctest.Wait()
		w.Move(shard0, w.Nodes[1])
		elapse(pastIdleWait)
		for range 50 {
			tell("")
		}

		for range 20 {
			tell(sharding.Overloaded)
		}
		if s := caller.Stats()["log"]; s.Buffered != 50 || s.Overloads != 20 {
			t.Errorf("got %+v, want 50 buffered and 20 turned away", s)
		}

		close(typ.gate)
		elapse(100 * time.Millisecond)
		tell("")
		elapse(100 * time.Millisecond)
		typ.wantSequence(t, "e/s", 61)
		if lost := caller.Lost.Load(); lost != 0 {
			t.Errorf("got %d tells lost, want none", lost)
		}
	})
}

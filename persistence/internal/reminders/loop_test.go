package reminders

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// loopRig runs the rounds of the first of two nodes step by step. That node owns the shards 0 and 1.
type loopRig struct {
	*firing

	t     *testing.T
	world *shardtest.World
	fired chan string
}

type definedEntity struct{ def sharding.Definition }

func (e definedEntity) Definition() *sharding.Definition { return &e.def }

func shardKey(shard int) placement.Key { return placement.Key{Type: "x", Shard: shard} }

func newLoopRig(t *testing.T) *loopRig {
	r := &loopRig{t: t, world: shardtest.Empty(t), fired: make(chan string, 10)}
	r.world.ByHand = true
	locals := make(chan sharding.Local, 2)
	_, method := sharding.MakeMethod[int, int]("x", "unused", nil, nil)
	setup := shardtest.Setup{Entities: []sharding.Entity{definedEntity{sharding.Definition{
		Name: "x", Shards: 4, Methods: map[string]*sharding.MethodDef{"unused": method}, New: func() sharding.Behavior { return nil },
		Background: func(_ context.Context, l sharding.Local) { locals <- l },
	}}}}
	first := r.world.Start(setup)
	r.firing = newFiring(remindersOf(memory.New()), <-locals)
	r.cfg.Fire = func(_ context.Context, _ sharding.Router, id string) (bool, error) {
		r.fired <- id
		return true, nil
	}
	r.world.Start(setup)
	r.world.Assign(shardKey(0), first)
	r.world.Assign(shardKey(1), first)
	r.polls(4)
	return r
}

// polls runs n rounds, each after one polling interval.
func (r *loopRig) polls(n int) {
	for range n {
		shardtest.Elapse(remindPoll)
		r.runRound(r.t.Context())
		synctest.Wait()
	}
}

// wantShards checks which shards have an index after the next poll, and then lets the loop become idle.
func (r *loopRig) wantShards(when string, want ...int) {
	r.t.Helper()
	r.polls(1)
	if got := slices.Sorted(maps.Keys(r.shards)); !slices.Equal(got, want) {
		r.t.Errorf("%s: got the shards %v, want %v", when, got, want)
	}
	r.polls(3)
}

func TestIdleRoundsVisitNoShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoopRig(t)
		x, scans, visits := r.First(), map[time.Time]bool{}, 0
		for range time.Minute / remindPoll {
			x.next = 0 // a visit corrects it
			r.polls(1)
			scans[r.scanned] = true
			if x.next != 0 {
				visits++
				r.polls(1)
			}
		}
		if limit := int(time.Minute/rescanEvery) + 1; len(scans) > limit || visits > limit {
			t.Errorf("got %d scans of the shards and %d visits of an index in a minute, want at most %d", len(scans), visits, limit)
		}
	})
}

func TestNextPollNoticesChangedShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoopRig(t)
		node, other := r.world.Nodes[0], r.world.Nodes[1]
		r.world.Assign(shardKey(2), node)
		r.wantShards("after an assignment", 0, 1, 2)
		node.SetSession(false)
		r.wantShards("without a session")
		node.SetSession(true)
		r.wantShards("with a new session", 0, 1, 2)
		r.world.Hold(other) // so that the move waits for its barrier
		r.world.Move(shardKey(2), other)
		r.wantShards("during a move", 0, 1)
		r.Index(&sharding.Activation{Assignment: &sharding.Assignment{Shard: 2}})
		r.wantShards("after a command in the moving shard", 0, 1)
		r.hosted[1].Stop(errors.New("fenced"))
		r.wantShards("after fencing", 0)
	})
}

// A reminder that is due after the next poll does not wake the loop.
func TestIdleLoopFiresNewReminder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoopRig(t)
		s := r.hosted[0]
		a := &sharding.Activation{ID: "a", Assignment: &sharding.Assignment{Generation: s.Generation, Epoch: s.Epoch, Node: s.Node()}}
		if err := r.RecordDue(t.Context(), a, time.Now().Add(3*remindPoll).UnixMilli(), false); err != nil {
			t.Fatal(err)
		}
		for poll, want := range []int{0, 0, 1} {
			r.polls(1)
			if got := len(r.fired); got != want {
				t.Errorf("poll %d: got %d calls, want %d", poll+1, got, want)
			}
		}
	})
}

package sharding_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sharding"
)

// bells is a type with one shard, whose state lists the requests of the timers that have fired.
type bells struct {
	*sharding.Type[[]int]
	// set starts a timer for each delay, with its index as the request.
	set  sharding.Method[[]time.Duration, int]
	read sharding.Method[int, []int]
}

func newBells() bells {
	typ := sharding.NewType[[]int](tally0.Type)
	typ.Shards, typ.Handoff, typ.TransferTimers = 1, sharding.HandoffTransfer, true
	sharding.Handle(typ, "ring", func(rung *[]int, n int) (int, error) {
		*rung = append(*rung, n)
		return 0, nil
	})

	set := func(ctx context.Context, _ string, _ *[]int, delays []time.Duration) (_ int, err error) {
		for i, d := range delays {
			name := fmt.Sprintf("%0128d", i) // the longest valid name
			err = errors.Join(err, sharding.StartTimer(ctx, sharding.Timer{Name: name, After: d, Method: "ring", Request: i}))
		}
		return 0, err
	}
	read := func(rung []int, _ int) ([]int, error) { return rung, nil }
	return bells{typ, sharding.HandleContext(typ, "set", set), sharding.Query(typ, "read", read)}
}

func (b bells) start(w *world, delays ...time.Duration) {
	shardtest.MustAsk(w.t.Context(), w.t, b.set, w.Nodes[0], "e", delays)
}

func (b bells) want(w *world, want ...int) {
	w.t.Helper()
	if got := shardtest.MustAsk(w.t.Context(), w.t, b.read, w.Nodes[0], "e", 0); !slices.Equal(got, want) {
		w.t.Errorf("got the timers %v, want %v", got, want)
	}
}

// The timers become overdue in the first move, and the shard closes again while the entity is still starting.
func TestTimersKeepOrderAcrossMoves(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBells()
		sharding.OnStop(b.Type, func(context.Context, string, *[]int) { elapse(time.Second) })
		sharding.OnStart(b.Type, func(context.Context, string, *[]int) error {
			elapse(5 * time.Second)
			return nil
		})

		var delays []time.Duration
		var want []int
		for i := range sharding.MaxTimers {
			delays = append(delays, time.Duration(500+i)*time.Millisecond)
			want = append(want, i)
		}

		w := newWorld(t, 3, nil, b.Type)
		b.start(w, delays...)
		w.Move(tally0, w.Nodes[1])
		elapse(1500 * time.Millisecond)
		w.Move(tally0, w.Nodes[2])
		elapse(time.Minute)
		b.want(w, want...)
	})
}

// Without a store, only the transfer can show the next owner that the timers belong to a tenant.
func TestTransferReportsTenants(t *testing.T) {
	for _, known := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			b, nodes := newBells(), 0
			w := newWorld(t, 2, func(c *sharding.Config) {
				c.Tenants = new(tenant.Presence)
				nodes++
				if nodes == 1 && known {
					c.Tenants.Note()
				}
			}, b.Type)
			b.start(w, time.Minute)
			w.MoveNow(tally0, w.Nodes[1])
			elapse(2 * time.Minute)
			b.want(w, 0)
			if got := w.Nodes[1].HasTenants(); got != known {
				t.Errorf("the next owner has tenants: got %v, want %v", got, known)
			}
		})
	}
}

// A bubble has only one clock, so the test records a transfer in one bubble and delivers it in another.
func TestTimerIgnoresClockSkew(t *testing.T) {
	const senderTime = 48 * time.Hour
	move := func(w *world, tap func(*remote.Post)) {
		w.hooks.Store(&hooks{posted: func(_ *shardtest.Node, kind wire.RequestKind, p *remote.Post) bool {
			if kind == wire.RequestTransfer {
				tap(p)
			}
			return false
		}})
		w.MoveNow(tally0, w.Nodes[1])
	}

	var recorded []byte
	bubble(t, func(t *testing.T) {
		elapse(senderTime)
		b := newBells()
		w := newWorld(t, 2, nil, b.Type)
		b.start(w, 30*time.Second, math.MaxInt64)
		elapse(10 * time.Second)
		move(w, func(p *remote.Post) { recorded = bytes.Clone(p.Payload) })
	})

	for _, skew := range []time.Duration{-24 * time.Hour, -5 * time.Second, 5 * time.Second, 24 * time.Hour} {
		subtest(t, skew.String(), func(t *testing.T) {
			elapse(senderTime + 10*time.Second + skew)
			b := newBells()
			w := newWorld(t, 2, nil, b.Type)
			b.start(w)

			due := time.Now().Add(20 * time.Second)
			move(w, func(p *remote.Post) { p.Payload = recorded })
			elapse(time.Until(due) - time.Millisecond)
			b.want(w)
			elapse(100 * time.Millisecond)
			b.want(w, 0)
		})
	}
}

// The shard goes to another node than planned, which fetches the timers with the time that they still have.
func TestFetchedTimerIsOnTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBells()
		w := newWorld(t, 3, nil, b.Type)
		due := time.Now().Add(10 * time.Second)
		b.start(w, 10*time.Second)

		w.manual.Store(true)
		w.Move(tally0, w.Nodes[1])
		elapse(2 * time.Second)
		w.Assign(tally0, w.Nodes[2])

		elapse(time.Until(due) - time.Millisecond)
		b.want(w)
		elapse(100 * time.Millisecond)
		b.want(w, 0)
		for _, n := range w.Nodes {
			if got := sharding.Carrying(n.Regions); got != 0 {
				t.Errorf("%s: got %d bytes of states held, want none", n.ID, got)
			}
		}
	})
}

// The next version expects another type of request, and its OnStart fails twice.
func TestUnreadableTimerIsCountedOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		next := sharding.NewType[[]int](tally0.Type)
		next.Shards, next.Handoff, next.TransferTimers = 1, sharding.HandoffTransfer, true
		sharding.Handle(next, "ring", func(*[]int, string) (int, error) {
			t.Error("the timer has fired")
			return 0, nil
		})
		var starts atomic.Int32
		sharding.OnStart(next, func(context.Context, string, *[]int) error {
			if starts.Add(1) < 3 {
				return errors.New("the database is down")
			}
			return nil
		})

		b := newBells()
		w := newWorld(t, 1, nil, b.Type)
		w.start(nil, next)
		b.start(w, time.Second)
		w.MoveNow(tally0, w.Nodes[1])
		elapse(time.Minute)

		if s := w.Nodes[1].Stats()[tally0.Type]; s.TimersCanceled != 1 || s.Adopted != 1 {
			t.Errorf("got %d canceled timers and %d adopted states, want 1 of each", s.TimersCanceled, s.Adopted)
		}
	})
}

package sharding_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// alarms is a type that starts and stops timers as it is told, and records when
// they fire.
type alarms struct {
	typ   *sharding.Type[int]
	set   sharding.Method[sharding.Timer, int]
	stop  sharding.Method[string, bool]
	block sharding.Method[time.Duration, int]

	began time.Time
	mu    sync.Mutex
	fired []string
	// kept is the ctx of the last set.
	kept context.Context //nolint:containedctx // to be refused when the call is over
}

func newAlarms() *alarms {
	a := &alarms{typ: sharding.NewType[int]("alarms"), began: time.Now()}
	a.typ.Shards, a.typ.PassivateAfter = 1, time.Hour
	a.set = sharding.HandleContext(a.typ, "set", func(ctx context.Context, _ string, _ *int, t sharding.Timer) (int, error) {
		a.kept = ctx
		return 0, sharding.StartTimer(ctx, t)
	})
	a.stop = sharding.HandleContext(a.typ, "stop", func(ctx context.Context, _ string, _ *int, name string) (bool, error) {
		return sharding.StopTimer(ctx, name), nil
	})
	a.block = sharding.HandleContext(a.typ, "block", func(_ context.Context, _ string, _ *int, d time.Duration) (int, error) {
		elapse(d)
		return 0, nil
	})
	sharding.HandleContext(a.typ, "ring", func(ctx context.Context, id string, n *int, text string) (int, error) {
		*n++
		a.mu.Lock()
		a.fired = append(a.fired, fmt.Sprintf("%s %s %d at %v", id, text, *n, time.Since(a.began)))
		a.mu.Unlock()
		switch text {
		case "again":
			return *n, sharding.StartTimer(ctx, sharding.Timer{Name: "t", After: time.Second, Method: "ring", Request: "last"})
		case "no":
			return 0, errShort
		}
		return *n, nil
	})
	return a
}

// want takes what has fired.
func (a *alarms) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Equal(a.fired, want) {
		t.Errorf("got %q, want %q", a.fired, want)
	}
	a.fired = nil
}

func ring(name string, after time.Duration, text string) sharding.Timer {
	return sharding.Timer{Name: name, After: after, Method: "ring", Request: text}
}

func TestTimersFireOnTheirEntity(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := newAlarms()
		w := newWorld(t, 1, nil, a.typ)
		n := w.Nodes[0]
		ctx := within(t, time.Hour)
		set := func(timer sharding.Timer) {
			t.Helper()
			shardtest.MustAsk(ctx, t, a.set, n, "e", timer)
		}
		set(ring("t", time.Second, "once"))
		elapse(5 * time.Second)
		a.want(t, "e once 1 at 1s")
		// One of the same name replaces it, another does not.
		set(ring("t", time.Second, "replaced"))
		set(ring("u", 2500*time.Millisecond, "other"))
		set(ring("t", 2*time.Second, "again"))
		elapse(5 * time.Second)
		a.want(t, "e again 2 at 7s", "e other 3 at 7.5s", "e last 4 at 8s")
		// A repeated one goes on until it is stopped, after each run's end.
		tick := ring("r", 2*time.Second, "tick")
		tick.Repeat = true
		set(tick)
		elapse(5 * time.Second)
		if stopped, err := a.stop.Ask(ctx, n, "e", "r"); err != nil || !stopped {
			t.Errorf("got %v, %v, want the timer stopped", stopped, err)
		}
		if stopped, err := a.stop.Ask(ctx, n, "e", "r"); err != nil || stopped {
			t.Errorf("got %v, %v, want none left to stop", stopped, err)
		}

		elapse(10 * time.Second)
		a.want(t, "e tick 5 at 12s", "e tick 6 at 14s")
		// It waits behind what is queued; one that is stopped while it waits is not run.
		set(ring("t", time.Second, "late"))
		set(ring("v", time.Second, "never"))
		for range 2 {
			shardtest.MustTell(ctx, t, a.block, n, "e", 3*time.Second)
		}

		shardtest.MustTell(ctx, t, a.stop, n, "e", "v")
		elapse(10 * time.Second)
		a.want(t, "e late 7 at 31s")
		// What it is refused is counted as a Tell's is.
		set(ring("t", time.Second, "no"))
		elapse(2 * time.Second)
		a.want(t, "e no 8 at 36s")
		if got := n.Stats()["alarms"].LostTells; got != 1 || n.Lost.Load() != 1 {
			t.Errorf("got %d and %d reported, want the refusal", got, n.Lost.Load())
		}
	})
}

func TestTimersEndWithTheirActivation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := newAlarms()
		a.typ.PassivateAfter, a.typ.Handoff = 10*time.Second, sharding.HandoffBuffer
		w := newWorld(t, 2, nil, a.typ)
		key := placement.Key{Type: "alarms"}
		ctx := within(t, time.Hour)
		set := func(timer sharding.Timer) {
			t.Helper()
			shardtest.MustAsk(ctx, t, a.set, w.Nodes[0], "e", timer)
		}
		tick := ring("r", 4*time.Second, "tick")
		tick.Repeat = true
		set(tick)
		elapse(time.Minute)
		// Firing is no use of the entity: it is passivated after 10 to 13 s all the same.
		a.want(t, "e tick 1 at 4s", "e tick 2 at 8s")
		if s := w.Nodes[0].Stats()["alarms"]; s.Passivated != 1 || s.Entities != 0 {
			t.Errorf("got %+v, want the entity passivated", s)
		}

		set(tick)
		w.Move(key, w.Nodes[1])
		<-w.Nodes[0].Stops
		elapse(time.Minute)
		a.want(t)
		// One that has no session puts it off.
		set(ring("t", time.Second, "off"))
		w.Nodes[1].SetSession(false)
		elapse(1500 * time.Millisecond)
		w.Nodes[1].SetSession(true)
		elapse(time.Second)
		a.mu.Lock()
		if len(a.fired) != 1 || (!strings.Contains(a.fired[0], "e off 1 at 2m1.6") && !strings.Contains(a.fired[0], "e off 1 at 2m1.5")) {
			t.Errorf("got %q, want it soon after the session came back", a.fired)
		}

		a.fired = nil
		a.mu.Unlock()
		// The shard is taken away while it waits.
		set(ring("t", time.Second, "gone"))
		w.Expire(w.Nodes[1])
		elapse(time.Minute)
		a.want(t)
	})
}

func TestInvalidTimersReportCause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := newAlarms()
		w := newWorld(t, 1, nil, a.typ)
		ctx := within(t, time.Minute)
		for _, tt := range []struct {
			timer sharding.Timer
			want  []string
		}{
			{sharding.Timer{Method: "none"}, []string{"timer name", "After is 0s", `no such method`}},
			{ring("t", -1, ""), []string{"After is -1ns"}},
			{sharding.Timer{Name: "t", After: 1, Method: "ring", Request: true}, []string{"Request is a bool"}},
		} {
			_, err := a.set.Ask(ctx, w.Nodes[0], "e", tt.timer)
			for _, want := range tt.want {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("%+v: got %v, want it to mention %q", tt.timer, err, want)
				}
			}
		}

		for i := range sharding.MaxTimers {
			shardtest.MustAsk(ctx, t, a.set, w.Nodes[0], "e", ring(fmt.Sprint(i), time.Hour, ""))
		}
		_, err := a.set.Ask(ctx, w.Nodes[0], "e", ring("more", time.Hour, ""))
		if err == nil || !strings.Contains(err.Error(), "32 timers") {
			t.Errorf("got %v, want the bound named", err)
		}

		synctest.Wait()
		for _, ctx := range []context.Context{ctx, a.kept} {
			if err := sharding.StartTimer(ctx, ring("t", time.Hour, "")); err == nil || !strings.Contains(err.Error(), "running call") {
				t.Errorf("got %v from a ctx of no running call, want it refused", err)
			}
			if sharding.StopTimer(ctx, "1") {
				t.Error("got a timer stopped from a ctx of no running call, want none")
			}
		}
	})
}

// An idle entity waits for its timer, and is passivated afterwards even if the timer repeats.
func TestTimerLongerThanIdleTime(t *testing.T) {
	for _, repeat := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			a := newAlarms()
			a.typ.PassivateAfter = 10 * time.Second
			n := newWorld(t, 1, nil, a.typ).Nodes[0]
			timer := ring("t", time.Minute, "late")
			timer.Repeat = repeat
			shardtest.MustAsk(within(t, time.Hour), t, a.set, n, "e", timer)
			elapse(3 * time.Minute)
			a.want(t, "e late 1 at 1m0s")
			if s := n.Stats()["alarms"]; s.Passivated != 1 || s.Entities != 0 {
				t.Errorf("repeat %v: got %+v, want the entity passivated", repeat, s)
			}
		})
	}
}

package moves_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

const clockCount = 30

type alarm struct {
	Name   string
	After  time.Duration
	Repeat bool
}

// clocks is one version of a program. The state of a clock is the deadline of its latest alarm.
type clocks struct {
	*sharding.Type[time.Time]
	set    sharding.Method[alarm, bool]
	cancel sharding.Method[string, bool]
	read   sharding.Method[int, time.Time]
}

// rings records the names and times of the alarms that have fired, by entity.
type rings struct {
	mu    sync.Mutex
	names map[string][]string
	times map[string][]time.Time
}

func newRings() *rings {
	return &rings{names: map[string][]string{}, times: map[string][]time.Time{}}
}

func (r *rings) of(id string) ([]string, []time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.names[id], r.times[id]
}

func (r *rings) want(c *holdfasttest.Cluster, want ...string) {
	for id := range clockIDs {
		if got, _ := r.of(id); !slices.Equal(got, want) {
			c.Errorf("clock %s: got the alarms %v, want %v", id, got, want)
		}
	}
}

func newClocks(r *rings, method string) clocks {
	t := sharding.NewType[time.Time]("clock")
	t.Handoff, t.PassivateAfter = sharding.HandoffTransfer, time.Hour
	t.TransferTimers = true
	sharding.HandleContext(t, method, func(_ context.Context, id string, due *time.Time, name string) (bool, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.names[id] = append(r.names[id], name)
		r.times[id] = append(r.times[id], time.Now())
		*due = time.Time{}
		return true, nil
	})

	return clocks{
		Type: t,
		set: sharding.HandleContext(t, "set", func(ctx context.Context, _ string, due *time.Time, a alarm) (bool, error) {
			*due = time.Now().Add(a.After)
			return true, sharding.StartTimer(ctx, sharding.Timer{
				Name: a.Name[:1], After: a.After, Repeat: a.Repeat, Method: method, Request: a.Name,
			})
		}),
		cancel: sharding.HandleContext(t, "cancel", func(ctx context.Context, _ string, _ *time.Time, name string) (bool, error) {
			return sharding.StopTimer(ctx, name), nil
		}),
		read: sharding.Query(t, "read", func(due time.Time, _ int) (time.Time, error) { return due, nil }),
	}
}

func clockIDs(yield func(string) bool) {
	for i := range clockCount {
		if !yield(fmt.Sprint(i)) {
			return
		}
	}
}

// run sets the alarms on all clocks, and calls f.
func (k clocks) run(t *testing.T, alarms []alarm, f func(c *holdfasttest.Cluster, began time.Time)) {
	slowtest.Skip(t)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{k.Type}}, func(c *holdfasttest.Cluster) {
		time.Sleep(5 * time.Second)
		began := time.Now()
		for id := range clockIDs {
			for _, a := range alarms {
				if _, err := k.set.Ask(c.Context(), c, id, a); err != nil {
					c.Fatal(err)
				}
			}
		}
		f(c, began)
	})
}

func replaceNodes(c *holdfasttest.Cluster, to ...sharding.Entity) {
	for node := range 3 {
		c.Replace(node, to...)
	}
}

// No call starts the entities on their new owners, and their idle time is shorter than the timer.
func TestTimerIsOnTimeAfterUpdates(t *testing.T) {
	r := newRings()
	k := newClocks(r, "ring")
	k.PassivateAfter = 5 * time.Second

	k.run(t, []alarm{{Name: "a", After: time.Minute}}, func(c *holdfasttest.Cluster, began time.Time) {
		replaceNodes(c)
		replaceNodes(c)
		time.Sleep(time.Minute)
		replaceNodes(c)
		r.want(c, "a")
		for id := range clockIDs {
			if _, at := r.of(id); len(at) > 0 && (at[0].Sub(began) < time.Minute || at[0].Sub(began) > 61*time.Second) {
				c.Errorf("clock %s rang after %v, want a minute", id, at[0].Sub(began))
			}
		}
	})
}

func TestTimersDueDuringMove(t *testing.T) {
	r := newRings()
	k := newClocks(r, "ring")
	sharding.OnStop(k.Type, func(context.Context, string, *time.Time) { time.Sleep(1500 * time.Millisecond) })
	names := strings.Split("zyxwvutsrqponmlkjihg", "")
	var alarms []alarm
	for i, name := range names {
		alarms = append(alarms, alarm{Name: name, After: time.Duration(i+1) * 200 * time.Millisecond})
	}

	k.run(t, alarms, func(c *holdfasttest.Cluster, _ time.Time) {
		replaceNodes(c)
		time.Sleep(10 * time.Second)
		r.want(c, names...)
	})
}

func TestRepeatingTimerKeepsPhase(t *testing.T) {
	r := newRings()
	k := newClocks(r, "ring")

	k.run(t, []alarm{{Name: "a", After: 20 * time.Second, Repeat: true}}, func(c *holdfasttest.Cluster, began time.Time) {
		time.Sleep(30 * time.Second)
		replaceNodes(c)
		time.Sleep(time.Until(began.Add(62 * time.Second)))
		for id := range clockIDs {
			if found, err := k.cancel.Ask(c.Context(), c, id, "a"); !found {
				c.Errorf("clock %s has no timer (error: %v)", id, err)
			}
		}
		replaceNodes(c)
		time.Sleep(30 * time.Second)
		r.want(c, "a", "a", "a")
	})
}

func TestTimerSurvivesFailingOnStart(t *testing.T) {
	r := newRings()
	k := newClocks(r, "ring")
	var down atomic.Bool
	sharding.OnStart(k.Type, func(context.Context, string, *time.Time) error {
		if down.Load() {
			return errors.New("the database is down")
		}
		return nil
	})

	k.run(t, []alarm{{Name: "a", After: 5 * time.Second}}, func(c *holdfasttest.Cluster, _ time.Time) {
		down.Store(true)
		replaceNodes(c)
		time.Sleep(10 * time.Second)
		down.Store(false)
		time.Sleep(time.Minute)
		r.want(c, "a")
	})
}

// A program that starts its timers again in OnStart can turn the setting on and off.
func TestOnStartReplacesMovedTimer(t *testing.T) {
	r := newRings()
	current, previous := newClocks(r, "ring"), newClocks(r, "ring")
	previous.TransferTimers = false
	for name, k := range map[string]clocks{"a": current, "another name": previous} {
		sharding.OnStart(k.Type, func(ctx context.Context, _ string, due *time.Time) error {
			if due.IsZero() {
				return nil
			}
			return sharding.StartTimer(ctx, sharding.Timer{Name: name, After: max(time.Until(*due), 1), Method: "ring", Request: "a"})
		})
	}
	current.run(t, []alarm{{Name: "a", After: time.Minute}}, func(c *holdfasttest.Cluster, _ time.Time) {
		replaceNodes(c)
		c.Replace(0, previous.Type)
		time.Sleep(70 * time.Second)
		r.want(c, "a")
	})
}

func TestTimerOfRemovedMethod(t *testing.T) {
	r := newRings()
	next := newClocks(r, "chime")
	newClocks(r, "ring").run(t, []alarm{{Name: "a", After: time.Minute}}, func(c *holdfasttest.Cluster, _ time.Time) {
		replaceNodes(c, next.Type)
		time.Sleep(time.Minute)
		r.want(c)

		var canceled uint64
		for node := range 3 {
			canceled += c.Node(node).Stats()["clock"].TimersCanceled
		}
		if canceled != clockCount {
			c.Errorf("got %d canceled timers, want %d", canceled, clockCount)
		}
		for id := range clockIDs {
			if due, err := next.read.Ask(c.Context(), c, id, 0); due.IsZero() {
				c.Errorf("clock %s has lost its state (error: %v)", id, err)
			}
		}
	})
}

func TestCrashLosesTimerWithState(t *testing.T) {
	r := newRings()
	k := newClocks(r, "ring")

	k.run(t, []alarm{{Name: "a", After: time.Minute}}, func(c *holdfasttest.Cluster, _ time.Time) {
		replaceNodes(c)
		c.Kill(0)
		c.Heal()
		want := map[string]int{}
		for id := range clockIDs {
			if due, _ := k.read.Ask(c.Context(), c, id, 0); !due.IsZero() {
				want[id] = 1
			}
		}

		time.Sleep(time.Minute)
		for id := range clockIDs {
			if got, _ := r.of(id); len(got) != want[id] || len(want) == 0 || len(want) == clockCount {
				c.Errorf("clock %s rang %d times, want %d; %d states have survived", id, len(got), want[id], len(want))
			}
		}
	})
}

// OnStart may start the timers again, so they move only if the type asks for that.
func TestTimersStayWithOnStart(t *testing.T) {
	r := newRings()
	k := newClocks(r, "ring")
	k.TransferTimers = false
	sharding.OnStart(k.Type, func(context.Context, string, *time.Time) error { return nil })

	k.run(t, []alarm{{Name: "a", After: time.Minute}}, func(c *holdfasttest.Cluster, _ time.Time) {
		replaceNodes(c)
		time.Sleep(time.Minute)
		r.want(c)
	})
}

func TestInvalidUseOfTransferTimers(t *testing.T) {
	k := newClocks(newRings(), "ring")
	k.Handoff = sharding.HandoffBuffer
	if err := k.Definition().WithDefaults().Validate(); err == nil {
		t.Error("TransferTimers was accepted without HandoffTransfer")
	}
}

// The first update brings entities that the store has not recorded, and the second one recorded entities.
func TestTimersOfRememberedEntities(t *testing.T) {
	r := newRings()
	next := newClocks(r, "ring")
	next.Remember = true

	alarms := []alarm{{Name: "a", After: time.Minute}, {Name: "b", After: 2 * time.Minute}}
	newClocks(r, "ring").run(t, alarms, func(c *holdfasttest.Cluster, began time.Time) {
		replaceNodes(c, next.Type)
		time.Sleep(time.Until(began.Add(62 * time.Second)))
		r.want(c, "a")

		replaceNodes(c)
		time.Sleep(time.Until(began.Add(122 * time.Second)))
		r.want(c, "a", "b")
	})
}

// Timers must not restart a remembered entity whose OnStart has asked to be forgotten.
func TestForgottenEntityLosesMovedTimers(t *testing.T) {
	r := newRings()
	k := newClocks(r, "ring")
	k.Remember = true
	var rejections atomic.Int32
	sharding.OnStart(k.Type, func(ctx context.Context, _ string, due *time.Time) error {
		if due.IsZero() {
			return nil
		}
		rejections.Add(1)
		return errors.Join(sharding.Passivate(ctx), sharding.Reject("removed"))
	})

	k.run(t, []alarm{{Name: "a", After: time.Minute}}, func(c *holdfasttest.Cluster, _ time.Time) {
		replaceNodes(c)
		time.Sleep(10 * time.Second)
		before := rejections.Load()

		replaceNodes(c)
		time.Sleep(time.Minute)
		if got := rejections.Load(); before < clockCount || got != before {
			c.Errorf("got %d rejected starts and then %d more, want at least %d and none", before, got-before, clockCount)
		}
		r.want(c)
	})
}

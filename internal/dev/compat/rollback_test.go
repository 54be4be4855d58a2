package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// A team's accounts count in units, and from the next release on in cents.
type (
	units   struct{ Amount int }
	cents   struct{ Cents int }
	unitsV1 struct {
		Amount int
		Rest   int `json:",omitempty"` // cents beyond whole units, which the old release ignores
	}
)

func fromUnits(_ uint16, payload []byte) (cents, error) {
	var old unitsV1
	err := json.Unmarshal(payload, &old)
	return cents{old.Amount*100 + old.Rest}, err
}

func toUnits(c cents) ([]byte, error) { return json.Marshal(unitsV1{c.Cents / 100, c.Cents % 100}) }

// counter is an entity type of one release; add takes and returns cents.
type counter struct {
	persistence.Bindable
	add sharding.Method[int, int]
}

func inUnits() counter {
	t := persistence.NewType("account", func(s, e units) units { return units{s.Amount + e.Amount} })
	persistence.Event[units](t, "paid")
	t.SnapshotEvery = 3
	return counter{t, persistence.Handle(t, "add", func(_ units, n int) ([]units, error) { return []units{{n / 100}}, nil }, func(s units) int { return s.Amount * 100 })}
}

func inCents(written bool) counter {
	t := persistence.NewType("account", func(s, e cents) cents { return cents{s.Cents + e.Cents} })
	persistence.EventVersion(t, "paid", 2, fromUnits)
	t.SnapshotEvery = 3
	if written {
		persistence.WriteVersion(t, "paid", 1, toUnits)
	}
	return counter{t, persistence.Handle(t, "add", func(_ cents, n int) ([]cents, error) { return []cents{{n}}, nil }, func(s cents) int { return s.Cents })}
}

func stateInUnits() counter {
	t := persistence.NewState[units]("account")
	return counter{t, persistence.Update(t, "add", func(s units, n int) (units, error) { return units{s.Amount + n/100}, nil }, func(s units) int { return s.Amount * 100 })}
}

func stateInCents(written bool) counter {
	t := persistence.NewState[cents]("account")
	persistence.EventVersion(t, "state", 2, fromUnits)
	if written {
		persistence.WriteVersion(t, "state", 1, toUnits)
	}
	return counter{t, persistence.Update(t, "add", func(s cents, n int) (cents, error) { return cents{s.Cents + n}, nil }, func(s cents) int { return s.Cents })}
}

func TestRollbackDoesNotDelayCalls(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(2)
	for name, releases := range slowtest.Sorted(map[string][3]counter{
		"events": {inUnits(), inCents(true), inCents(false)},
		"states": {stateInUnits(), stateInCents(true), stateInCents(false)},
	}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			change(t, []sharding.Entity{releases[0]}, func(c changing) {
				runs, sum := [3]counter{releases[0], releases[0], releases[0]}, 0
				pay := func() { // each entity through each node
					for node := range runs {
						sum += 100
						for id := range 10 {
							c.want(node, runs[node].add, fmt.Sprint(id), 100, sum)
						}
					}
				}
				pay()
				// Each way is to the next release, or to the one before.
				for _, release := range []int{1, 0, 1, 2, 1, 2} {
					for node := range runs {
						runs[node] = releases[release]
						c.Replace(node, runs[node])
						pay()
					}
				}
			})
		})
	}
}

func TestIgnoredDataSurvivesRollback(t *testing.T) {
	slowtest.Skip(t)
	for name, releases := range map[string][2]counter{
		"events": {inUnits(), inCents(true)}, "states": {stateInUnits(), stateInCents(true)},
	} {
		t.Run(name, func(t *testing.T) {
			change(t, []sharding.Entity{releases[0]}, func(c changing) {
				c.want(0, releases[0].add, "a", 100, 100)
				c.update(releases[1])
				c.want(0, releases[1].add, "a", 150, 250)
				c.update(releases[0])
				c.want(0, releases[0].add, "a", 100, 300) // 3 units, and 50 cents that it does not know
				c.update(releases[1])
				c.want(0, releases[1].add, "a", 0, 350)
			})
		})
	}
}

func TestUnconvertibleEventKeepsItsData(t *testing.T) {
	slowtest.Skip(t)
	before := inUnits()
	typ := persistence.NewType("account", func(s, e cents) cents { return cents{s.Cents + e.Cents} })
	persistence.EventVersion(typ, "paid", 2, fromUnits)
	persistence.WriteVersion(typ, "paid", 1, func(c cents) ([]byte, error) {
		if c.Cents%100 != 0 {
			return nil, errors.New("it has cents")
		}
		return json.Marshal(units{c.Cents / 100})
	})
	add := persistence.Handle(typ, "add", func(_ cents, n int) ([]cents, error) { return []cents{{n}}, nil }, func(s cents) int { return s.Cents })
	change(t, []sharding.Entity{typ}, func(c changing) {
		c.want(0, add, "whole", 200, 200)
		c.want(0, add, "odd", 150, 150)
		c.update(before)
		c.want(0, before.add, "whole", 100, 300)
		c.refuses(1, before.add, "odd", "it has version 2")
		c.update(typ)
		c.want(0, add, "odd", 0, 150)
		c.want(0, add, "whole", 0, 300)
	})
}

func TestNewerReleaseDataIsPreserved(t *testing.T) {
	slowtest.Skip(t)
	type noted struct {
		Cents int
		Note  string
	}
	second := stateInCents(true)
	typ := persistence.NewState[noted]("account")
	persistence.EventVersion(typ, "state", 2, func(v uint16, payload []byte) (noted, error) {
		c, err := fromUnits(v, payload)
		return noted{Cents: c.Cents}, err
	})
	add := persistence.Update(typ, "add", func(s noted, n int) (noted, error) { return noted{s.Cents + n, "kept"}, nil }, func(s noted) int { return s.Cents })
	change(t, []sharding.Entity{second}, func(c changing) {
		c.want(0, second.add, "a", 150, 150)
		c.update(typ)
		c.want(0, add, "a", 100, 250)
		c.update(second)
		c.want(0, second.add, "a", 100, 350)
		if got, err := typ.Load(c.Context(), c.Journal(), "a"); err != nil || got.State.Note != "kept" {
			c.Errorf("got %+v, %v, want the note", got, err)
		}
	})
}

// The request and the reply of a method, whose fields have other names in the next release.
type (
	payUnits  struct{ Units int }
	paidUnits struct{ Total int }
	payCents  struct{ Cents int }
	paidCents struct{ Sum int }
)

// till is an entity type of one release; pay takes and returns units.
type till struct {
	persistence.Bindable
	pay func(ctx context.Context, r sharding.Router, id string, units int) (int, error)
}

func tillInUnits() till {
	t := persistence.NewType("till", func(s, e units) units { return units{s.Amount + e.Amount} })
	pay := persistence.Handle(t, "pay", func(_ units, q payUnits) ([]units, error) { return []units{{q.Units}}, nil }, func(s units) paidUnits { return paidUnits{s.Amount} })
	return till{t, func(ctx context.Context, r sharding.Router, id string, n int) (int, error) {
		got, err := pay.Ask(ctx, r, id, payUnits{n})
		return got.Total, err
	}}
}

func tillInCents(older bool) till {
	t := persistence.NewType("till", func(s, e units) units { return units{s.Amount + e.Amount} })
	if older {
		persistence.WriteMessage(t, "pay", func(q payCents) ([]byte, error) { return json.Marshal(payUnits{q.Cents / 100}) }, func(b []byte) (payCents, error) {
			var old payUnits
			err := json.Unmarshal(b, &old)
			return payCents{old.Units * 100}, err
		})
		persistence.WriteMessage(t, "pay", func(r paidCents) ([]byte, error) { return json.Marshal(paidUnits{r.Sum / 100}) }, func(b []byte) (paidCents, error) {
			var old paidUnits
			err := json.Unmarshal(b, &old)
			return paidCents{old.Total * 100}, err
		})
	}

	pay := persistence.Handle(t, "pay", func(_ units, q payCents) ([]units, error) { return []units{{q.Cents / 100}}, nil }, func(s units) paidCents { return paidCents{s.Amount * 100} })
	return till{t, func(ctx context.Context, r sharding.Router, id string, n int) (int, error) {
		got, err := pay.Ask(ctx, r, id, payCents{n * 100})
		return got.Sum / 100, err
	}}
}

func TestRenamedMessageFieldsAcrossReleases(t *testing.T) {
	slowtest.Skip(t)
	before, next := tillInUnits(), tillInCents(true)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{before}}, func(c *holdfasttest.Cluster) {
		commands := 0
		c.TakeBack([]sharding.Entity{next}, func(node int, updated bool) {
			pay := before.pay
			if updated {
				pay = next.pay
			}
			commands++
			for command := 1; command <= commands; command++ { // the earlier ones are repeated
				ctx, cancel := context.WithTimeout(sharding.CommandID(c.Context(), fmt.Sprint(command)), time.Minute)
				if got, err := pay(ctx, c.Node(node), "a", command); err != nil || got != command*(command+1)/2 {
					c.Errorf("command %d at node %d: got %d, %v, want %d", command, node, got, err, command*(command+1)/2)
				}
				cancel()
			}
		})
	})
}

func TestChangedMessageNeverDecodesAsZero(t *testing.T) {
	slowtest.Skip(t)
	next := tillInCents(false)
	for name, tt := range map[string]struct {
		before till
		want   string // a field that is refused
	}{
		"the request moves to the new release":        {tillInUnits(), "Cents"},
		"the reply of one that reads both is refused": {tillInCents(true), "Sum"},
	} {
		t.Run(name, func(t *testing.T) {
			change(t, []sharding.Entity{tt.before}, func(c changing) {
				c.Replace(1, next)
				refused := 0
				for i := range 20 { // some of them at the other nodes
					ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
					got, err := next.pay(ctx, c.Node(1), fmt.Sprint(i), 5)
					cancel()
					if err != nil {
						refused++
					}
					if (err == nil && got != 5) || (err != nil && !strings.Contains(err.Error(), tt.want)) {
						c.Errorf("got %d, %v, want 5 or an error that names the field", got, err)
					}
				}

				if refused == 0 && tt.want == "Sum" {
					c.Error("got all replies, want some refused")
				}
			})
		})
	}
}

// errand is a type of workflows as a release has it: the next one has a step more.
func errand(next bool) *workflow.Type[int, string] {
	return workflow.New("errand", func(ctx context.Context, w *workflow.Run, _ int) (string, error) {
		done := "done"
		if next && w.Changed("call") {
			if _, err := workflow.Step(ctx, w, "call", func(context.Context) (int, error) { return 1, nil }); err != nil {
				return "", err
			}
			done = "called and done"
		}
		return done, w.Sleep(ctx, time.Minute)
	})
}

func TestWorkflowOfNewReleaseWaitsDuringRollback(t *testing.T) {
	slowtest.Long(t)
	before, next := errand(false), errand(true)
	added := workflow.New("added", func(ctx context.Context, w *workflow.Run, _ int) (string, error) {
		return "done", w.Sleep(ctx, time.Minute)
	})
	change(t, []sharding.Entity{before}, func(c changing) {
		within := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(c.Context(), d)
			c.Cleanup(cancel)
			return ctx
		}
		start := func(typ *workflow.Type[int, string], id string) {
			if err := typ.Start(within(time.Minute), c, id, 1); err != nil {
				c.Fatal(err)
			}
		}
		end := func(typ *workflow.Type[int, string], id, want string) {
			c.Helper()
			if got, err := typ.Wait(within(5*time.Minute), c, id); got != want || err != nil {
				c.Errorf("workflow %s: got %q, %v, want %q", id, got, err, want)
			}
		}
		start(before, "old")
		c.update(next, added)
		start(next, "new")
		start(added, "new")
		c.update(before)
		end(before, "old", "done")
		start(before, "newer")
		if got, err := before.Wait(within(2*time.Minute), c, "new"); err == nil || !strings.Contains(err.Error(), "blocked") || !strings.Contains(err.Error(), `"step call" was expected`) {
			c.Errorf("a workflow of the next release: got %q, %v, want an error that says why it waits", got, err)
		}

		s, err := before.Status(within(time.Minute), c, "new")
		if err != nil || s.Stage != workflow.Blocked || !strings.Contains(s.Why, `"step call" was expected`) {
			c.Errorf("got status %+v, %v, want it blocked, and why", s, err)
		}
		c.update(next, added)
		end(next, "new", "called and done")
		end(next, "newer", "done")
		end(added, "new", "done")
	})
}

// TestNewStepFinishesBeforeRollback has callers who buy while a release goes that
// has a step more. The old release could not go on with what is past that step.
func TestNewStepFinishesBeforeRollback(t *testing.T) {
	slowtest.Skip(t)
	purchase := func(next bool) *workflow.Type[int, string] {
		return workflow.New("purchase", func(ctx context.Context, w *workflow.Run, _ int) (string, error) {
			names := []string{"reserve", "charge", "book"}
			if next && w.Changed("insure") {
				names = []string{"insure", "reserve", "charge", "book"}
			}
			for _, name := range names {
				if _, err := workflow.Step(ctx, w, name, func(context.Context) (int, error) {
					time.Sleep(50 * time.Millisecond) // virtual time
					return 1, nil
				}); err != nil {
					return "", err
				}
			}
			return "done", nil
		})
	}
	before, next := purchase(false), purchase(true)
	change(t, []sharding.Entity{next}, func(c changing) {
		buying, stop := context.WithCancel(c.Context())
		var buyers sync.WaitGroup
		for b := range 20 {
			buyers.Go(func() {
				for i := 0; buying.Err() == nil; i++ {
					ctx, cancel := context.WithTimeout(context.WithoutCancel(buying), time.Minute)
					if got, err := next.Run(ctx, c.Node(2), fmt.Sprintf("%d-%d", b, i), 1); got != "done" {
						c.Errorf("purchase %d of buyer %d: got %q, %v, want it done", i, b, got, err)
					}
					cancel()
				}
			})
		}

		c.Replace(0, before)
		c.Replace(1, before)
		stop()
		buyers.Wait()
	})
}

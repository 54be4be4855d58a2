package workflow_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// restart crashes the only node, and starts one with other types.
func (w *world) restart(types ...persistence.Bindable) {
	old := w.client
	w.client = w.add(types...)
	w.Kill(old)
}

func plainStep(ctx context.Context, w *workflow.Run, name string) {
	_, _ = workflow.Step(ctx, w, name, func(context.Context) (int, error) { return 1, nil })
}

// TestChangedHasOneResult deploys calls to Changed while a workflow sleeps. They must all return false for
// that workflow, and true for a new one.
func TestChangedHasOneResult(t *testing.T) {
	type body func(context.Context, *workflow.Run, func(*workflow.Run))
	ending := func(ctx context.Context, w *workflow.Run, guard func(*workflow.Run)) *workflow.Future[int] {
		return workflow.Go(ctx, w, "parcel", func(ctx context.Context, w *workflow.Run) (int, error) {
			plainStep(ctx, w, "pack")
			guard(w)
			return 0, nil
		})
	}
	for name, f := range map[string]body{
		"before a step": func(ctx context.Context, w *workflow.Run, guard func(*workflow.Run)) {
			guard(w)
			plainStep(ctx, w, "charge")
		},
		"end of a joined branch": func(ctx context.Context, w *workflow.Run, guard func(*workflow.Run)) {
			_, _ = ending(ctx, w, guard).Get(ctx)
		},
		"end of other branches": func(ctx context.Context, w *workflow.Run, guard func(*workflow.Run)) {
			ending(ctx, w, guard)
			ending(ctx, w, guard)
		},
		"while a branch sleeps": func(ctx context.Context, w *workflow.Run, guard func(*workflow.Run)) {
			b := workflow.Go(ctx, w, "slow", func(ctx context.Context, w *workflow.Run) (int, error) {
				plainStep(ctx, w, "pack")
				guard(w)
				return 0, w.Sleep(ctx, time.Minute)
			})
			guard(w)
			_, _ = b.Get(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var calls atomic.Int32
				release := func(changed bool) *workflow.Type[bool, int] {
					typ := newType("order", func(ctx context.Context, w *workflow.Run, want bool) (int, error) {
						guard := func(w *workflow.Run) {
							if changed && calls.Add(1) > 0 && w.Changed("change") != want {
								t.Errorf("%s: got %v, want %v", w.ID(), !want, want)
							}
						}
						f(ctx, w, guard)
						err := w.Sleep(ctx, time.Minute)
						guard(w)
						return 0, err
					})
					typ.AtOnce = 1
					return typ
				}
				before, after := release(false), release(true)
				w := newWorld(t, 1, nil, before)
				mustStart(t.Context(), t, before, w.client, "old", false)
				pause(t.Context(), 5*time.Second)
				w.restart(after)
				for id, want := range map[string]bool{"old": false, "new": true} {
					must[int](t)(after.Run(within(t, time.Hour), w.client, id, want))
					must[any](t)(nil, after.Replay(must[[]byte](t)(after.Export(t.Context(), w.client, id))))
				}
				if calls.Load() == 0 {
					t.Error("Changed was not called")
				}
			})
		})
	}
}

// release6History returns an exported history with the given records and no newer ones.
func release6History(records string) []byte {
	return []byte(`{"type":"order","id":"x","history":{"begun":{"t":1,"in":{"j":0},"key":"k"},"steps":[` + records + `]}}`)
}

func TestChangedWithRelease6History(t *testing.T) {
	var got []bool
	mixed := newType("order", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		for range 3 {
			got = append(got, w.Changed("c"))
			plainStep(ctx, w, "s")
		}
		return 0, nil
	})
	err := mixed.Replay(release6History(`{"p":"0","n":"step s","t":1,"j":1},{"p":"1","n":"changed c","t":1},{"p":"2","n":"step s","t":1,"j":1}`))
	if err != nil || len(got) != 3 || got[0] || !got[1] || !got[2] {
		t.Errorf("got %v, %v, want false, true, true", got, err)
	}

	insured := true
	joined := newType("order", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		insured, _ = workflow.Go(ctx, w, "b", func(ctx context.Context, w *workflow.Run) (bool, error) {
			plainStep(ctx, w, "s")
			return w.Changed("c"), nil
		}).Get(ctx)
		plainStep(ctx, w, "s")
		return 0, nil
	})
	err = joined.Replay(release6History(`{"p":"0","n":"go b","t":1},{"p":"0/0","n":"step s","t":1,"j":1},{"p":"1","n":"step s","t":1,"j":1}`))
	if err != nil || insured {
		t.Errorf("at the end of a branch: got %v, %v, want false", insured, err)
	}
}

func TestParentOfRenamedChild(t *testing.T) {
	release := func(name string) (parent, child *workflow.Type[int, int]) {
		child = newType(name, func(context.Context, *workflow.Run, int) (int, error) { return 7, nil })
		if name != "pay" {
			child.Formerly = "pay"
		}
		return newType("order", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			n, _ := child.Run(ctx, w, "1", 0)
			return n, w.Sleep(ctx, time.Minute)
		}), child
	}
	for from, to := range map[string]string{"pay": "payment", "payment": "billing", "billing": "pay"} {
		t.Run(from+" to "+to, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				parent, child := release(from)
				w := newWorld(t, 1, nil, parent, child)
				mustStart(t.Context(), t, parent, w.client, "x", 0)
				pause(t.Context(), 5*time.Second)
				parent, child = release(to)
				w.restart(parent, child)
				wantResult(t, parent, w, 7, nil)
				offline, _ := release(to)
				must[any](t)(nil, offline.Replay(must[[]byte](t)(parent.Export(t.Context(), w.client, "x"))))
			})
		})
	}
}

func TestRemovedTypeIsReported(t *testing.T) {
	slowtest.Skip(t)
	sleep := func(ctx context.Context, w *workflow.Run, d time.Duration) (int, error) { return 0, w.Sleep(ctx, d) }
	stranded, drained, kept := newType("stranded", sleep), newType("drained", sleep), sharding.NewType[int]("kept")
	sharding.Handle(kept, "get", func(n *int, _ int) (int, error) { return *n, nil })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{stranded, drained}}, func(c *holdfasttest.Cluster) {
		if err := stranded.Start(c.Context(), c, "1", time.Hour); err != nil {
			c.Fatal(err)
		}
		if _, err := drained.Run(c.Context(), c, "1", 0); err != nil {
			c.Fatal(err)
		}

		c.Replace(0, kept)
		pause(c.Context(), 2*time.Minute)
		if got := c.Node(0).Problems(c.Context()).Problems; len(got) != 1 || got[0].Kind != "workflow-blocked" || got[0].About != "stranded" {
			c.Errorf("got %+v, want one problem about the type with unfinished workflows", got)
		}

		c.Replace(0, kept, stranded)
		pause(c.Context(), 2*time.Minute)
		if got := c.Node(0).Problems(c.Context()).Problems; len(got) > 0 {
			c.Errorf("with the type again: got %+v, want no problem", got)
		}
	})
}

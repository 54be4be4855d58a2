package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// match is an entity type with a score. Its query rejects a negative score.
type match struct {
	*persistence.Type[int, int]
	set   sharding.Method[int, int]
	score sharding.Method[struct{}, int]
}

func newMatch() match {
	m := match{Type: persistence.NewState[int]("match")}
	m.set = persistence.Update(m.Type, "set", func(_, n int) (int, error) { return n, nil }, func(n int) int { return n })
	m.score = persistence.Query(m.Type, "score", func(n int, _ struct{}) (int, error) {
		if n < 0 {
			return 0, errClosed
		}
		return n, nil
	})
	return m
}

// awaitWin waits until the score of match "1" is at least 3.
func (m match) awaitWin(ctx context.Context, r sharding.Router) (int, error) {
	return m.score.Until(ctx, r, "1", struct{}{}, func(n int) bool { return n >= 3 })
}

func TestUntil(t *testing.T) {
	for event, want := range map[string]error{"win": nil, "crash": nil, "rejection": errClosed, "cancel": workflow.ErrCancelled, "timeout": context.DeadlineExceeded} {
		t.Run(event, func(t *testing.T) {
			inBothModes(t, func(t *testing.T, newKit func(...sharding.Entity) *workflowtest.Kit) {
				m, ctx := newMatch(), t.Context()
				prizes := workflow.New("prize", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
					ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
					defer cancel()
					return m.awaitWin(ctx, w)
				})
				kit := newKit(m.Type, prizes)
				mustStart(ctx, t, prizes, kit, "1", 0)
				must[int](t)(m.set.Ask(ctx, kit, "1", 1))
				kit.Advance(time.Minute)
				if s := awaitStage(t, prizes, kit, "1", workflow.Waiting); s.Why != "waits for a condition of match.score 1" {
					t.Errorf("got the reason %q", s.Why)
				}

				must[any](t)(nil, prizes.Replay(must[[]byte](t)(prizes.Export(ctx, kit, "1"))))
				switch event {
				case "crash":
					kit.Crash()
					fallthrough
				case "win":
					must[int](t)(m.set.Ask(ctx, kit, "1", 4))
				case "rejection":
					must[int](t)(m.set.Ask(ctx, kit, "1", -1))
				case "cancel":
					must[any](t)(nil, prizes.Cancel(ctx, kit, "1", ""))
				}

				if got, err := prizes.Wait(within(t, 9*time.Minute+time.Second), kit, "1"); !errors.Is(err, want) || sharding.CodeOf(err) == sharding.Timeout || (want == nil && got != 4) {
					t.Errorf("got %d, %v, want 4 or %v", got, err, want)
				}
				if s := must[workflow.Status](t)(prizes.Status(ctx, kit, "1")); s.Count != 1 {
					t.Errorf("got the steps %+v, want one", s.Steps)
				}
				must[any](t)(nil, prizes.Replay(must[[]byte](t)(prizes.Export(ctx, kit, "1"))))
			})
		})
	}
}

func TestUntilWithInvalidArguments(t *testing.T) {
	m := newMatch()
	prizes := workflow.New("prize", func(ctx context.Context, w *workflow.Run, _ int) ([2]sharding.Code, error) {
		_, command := m.set.Until(ctx, w, "1", 1, func(int) bool { return true })
		_, missing := m.score.Until(ctx, w, "1", struct{}{}, nil)
		return [2]sharding.Code{sharding.CodeOf(command), sharding.CodeOf(missing)}, nil
	})
	if got, err := prizes.Run(t.Context(), workflowtest.New(t, m.Type, prizes), "1", 0); got != [2]sharding.Code{sharding.Malformed, sharding.Malformed} {
		t.Errorf("got %v, %v, want Malformed twice", got, err)
	}
}

// A notification reaches the workflow even while it is suspended.
func TestUntilIsNotified(t *testing.T) {
	for _, strict := range []bool{false, true} {
		m := newMatch()
		prizes := workflow.New("prize", func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return m.awaitWin(ctx, w) })
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, StrictWaits: strict, Entities: []sharding.Entity{m.Type, prizes}}, func(c *holdfasttest.Cluster) {
			failed := prizes.Start(c.Context(), c, "1", 0)
			for n := range 4 {
				time.Sleep(3 * time.Second)
				_, err := m.set.Ask(c.Context(), c, "1", n)
				failed = errors.Join(failed, err)
			}
			began := time.Now()
			if got, err := prizes.Wait(c.Context(), c, "1"); got != 3 || errors.Join(failed, err) != nil || time.Since(began) > time.Second {
				c.Errorf("strict %v: got %d, %v after %v, want 3 within a second", strict, got, errors.Join(failed, err), time.Since(began))
			}
		})
	}
}

// The limits of a Step apply while it waits for an entity, because it may have had an effect before, however quickly.
func TestLimitsOfWaitingStep(t *testing.T) {
	m := newMatch()
	for name, disturb := range map[string]func(*workflowtest.Kit){
		"has failed": func(kit *workflowtest.Kit) { kit.Advance(workflow.DefaultDeadline + time.Hour) },
		"have crashed": func(kit *workflowtest.Kit) {
			for range 4 {
				kit.Advance(90 * time.Second)
				kit.Crash()
			}
			kit.Advance(90 * time.Second)
		},
	} {
		f := oneStep(func(ctx context.Context) (int, error) { return m.awaitWin(ctx, sharding.RouterOf(ctx)) })
		kit := workflowtest.New(t, m.Type, f)
		mustStart(t.Context(), t, f, kit, "1", 0)
		disturb(kit)
		if s := must[workflow.Status](t)(f.Status(t.Context(), kit, "1")); s.Stage != workflow.Blocked || !strings.Contains(s.Why, name) {
			t.Errorf("got %s (%s), want a block with %q", s.Stage, s.Why, name)
		}

		must[int](t)(m.set.Ask(t.Context(), kit, "1", 3))
		must[any](t)(nil, f.Retry(t.Context(), kit, "1"))
		if got, err := f.Wait(t.Context(), kit, "1"); got != 3 || err != nil {
			t.Errorf("after Retry: got %d, %v, want 3", got, err)
		}
	}
}

// An update does not repeat a Step that waits.
func TestUpdateWithWaitingStep(t *testing.T) {
	slowtest.Skip(t)
	m := newMatch()
	f := oneStep(func(ctx context.Context) (int, error) {
		_, err := m.awaitWin(ctx, sharding.RouterOf(ctx))
		return workflow.Attempt(ctx), err
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{m.Type, f}}, func(c *holdfasttest.Cluster) {
		if err := f.Start(c.Context(), c, "1", 0); err != nil {
			c.Fatal(err)
		}
		c.Go(func(ctx context.Context) {
			pause(ctx, 40*time.Second)
			_, _ = m.set.Ask(sharding.CommandID(ctx, "win"), c, "1", 3) // Wait fails otherwise
		})
		time.Sleep(3 * time.Second)
		c.Replace(0)
		c.Replace(1)
		if got, err := f.Wait(c.Context(), c, "1"); got != 1 || err != nil {
			c.Errorf("got attempt %d, %v, want the first", got, err)
		}
	})
}

// recordedLog collects the lines of a log.
type recordedLog struct {
	mu  sync.Mutex
	all []string
}

func (l *recordedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, string(line))
	return len(line), nil
}

func (l *recordedLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(strings.Join(l.all, ""), text)
}

func TestUnreadSignalsAreLogged(t *testing.T) {
	var log recordedLog
	f := workflow.New("purchase", func(ctx context.Context, w *workflow.Run, reads bool) (int, error) {
		if reads {
			return approve.Receive(ctx, w, time.Minute)
		}
		return 0, w.Sleep(ctx, 5*time.Second)
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{f}, Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(c *holdfasttest.Cluster) {
		for i := range 30 {
			id := fmt.Sprint("order-", i)
			if err := errors.Join(f.Start(c.Context(), c, id, i >= 25), approve.Send(c.Context(), c, f, id, 1)); err != nil {
				c.Fatal(err)
			}
		}
		time.Sleep(70 * time.Second)
	})
	if named, summaries := log.count("entity_id=order-"), log.count("workflows=15"); named != 10 || summaries != 1 {
		t.Errorf("got the log %q, want 10 workflows and a count of 15 more", log.all)
	}
}

// The internal replies of healthy workflows are not rejections.
func TestHealthyWorkflowsInMetrics(t *testing.T) {
	f, registry := oneStep(func(ctx context.Context) (int, error) { return 1, work(ctx, 20*time.Second) }), prometheus.NewRegistry()
	holdfasttest.Run(t, holdfasttest.Config{
		Runs: 1, Nodes: 1, Entities: []sharding.Entity{f},
		Configure: func(_ int, c *holdfast.Config) { c.Observe.NoMetrics, c.Observe.Registerer = false, registry },
	}, func(c *holdfasttest.Cluster) {
		_, err := f.Run(c.Context(), c, "1", 0)
		families, failed := registry.Gather()
		calls := map[string]float64{}
		for _, family := range families {
			for _, m := range family.GetMetric() {
				for _, l := range m.GetLabel() {
					if family.GetName() == "holdfast_asks_total" && l.GetName() == "holdfast_outcome" {
						calls[l.GetValue()] += m.GetCounter().GetValue()
					}
				}
			}
		}
		if err := errors.Join(err, failed); err != nil || calls["rejected"] > 0 || calls["ok"] == 0 {
			c.Errorf("got the calls %v and %v, want only successful ones", calls, err)
		}
	})
}

package workflow_test

// This file generates workflows that wait. It must compile on its own and with the previous release, because
// package compat runs it there.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// The margins between these times are longer than any series of faults, so each program has one correct outcome.
const (
	// Slow steps hold all permits from backlogFrom to backlogUntil.
	backlogFrom  = 10 * time.Second
	backlogUntil = 12 * time.Minute
	// A loser would finish during the backlog, but long after its rival. An endless child is always canceled.
	loserTakes   = 10 * time.Minute
	endlessTakes = 3 * time.Hour
	waitsFor     = 30 * time.Minute
)

// waitOp is a statement of a generated workflow.
type waitOp struct {
	Kind string
	// Takes is the duration of a child, a timer or a delay.
	Takes time.Duration
}

// waitPlan holds the choices of one seed.
type waitPlan struct {
	// backlog is the number of workflows that compete for the permits.
	backlog   int
	workflows [][]waitOp
}

func newWaitPlan(seed uint64) waitPlan {
	rnd := rand.New(rand.NewPCG(seed, 92))
	p := waitPlan{backlog: []int{0, 2, 5, 140}[seed%4]}
	anywhere := []string{"child", "pool", "timeouts", "timer-wins", "retry", "record", "poll", "slot"}
	// These depend on the time at which they start.
	first := append([]string{"cancel", "child-wins", "erased", "signal-wins", "timers"}, anywhere...)
	for range 10 {
		var ops []waitOp
		for i, kinds := 1+rnd.IntN(3), first; i > 0; i, kinds = i-1, anywhere {
			ops = append(ops, waitOp{kinds[rnd.IntN(len(kinds))], time.Duration(20+rnd.IntN(40)) * time.Second})
		}
		if ops[0].Kind == "cancel" {
			ops = ops[:1]
		}
		p.workflows = append(p.workflows, ops)
	}
	return p
}

// waitOutcome holds the result and the effects of one statement.
type waitOutcome struct {
	Kind, Result string
	// Effects counts the external effects by name.
	Effects map[string]int
	// Stopped has the time from the start of each canceled child to its compensation.
	Stopped map[string]time.Duration
}

// waitProgram interprets statements, and records their outcomes by workflow and position.
type waitProgram struct {
	orders   *workflow.Type[[]waitOp, []string]
	tasks    *workflow.Type[waitOp, string]
	limit    *workflow.Limit
	invoices *persistence.Type[bool, bool]
	settle   sharding.Method[time.Time, bool]
	approval workflow.SignalName[string]
	began    time.Time

	mu       sync.Mutex
	outcomes map[string]*waitOutcome
}

func newWaitProgram(p waitPlan) *waitProgram {
	g := &waitProgram{began: time.Now(), outcomes: map[string]*waitOutcome{}, approval: workflow.Signal[string]("approval")}
	g.orders, g.tasks = workflow.New("order", g.order), workflow.New("task", g.task)
	g.limit = workflow.NewLimit("slots", func(string) int { return 1 })
	g.invoices = persistence.NewType("invoice", func(_, paid bool) bool { return paid })
	g.settle = persistence.HandleResult(g.invoices, "settle", func(ctx context.Context, _ persistence.Result[bool], due time.Time) ([]bool, error) {
		paid, err := sharding.Record(ctx, "bank", func(context.Context) (bool, error) { return !time.Now().Before(due), nil })
		if !paid {
			return nil, err
		}
		return []bool{true}, nil
	}, func(r persistence.Result[bool]) bool { return r.State })
	g.orders.Shards, g.tasks.Shards, g.invoices.Shards = 1, 2, 1
	g.orders.StepTimeout = waitsFor
	if p.backlog > 0 {
		g.orders.AtOnce = 2
	}

	for i, ops := range p.workflows {
		for j, op := range ops {
			g.outcomes[fmt.Sprintf("w%d.%d", i, j)] = &waitOutcome{op.Kind, "unfinished", map[string]int{}, map[string]time.Duration{}}
		}
	}
	return g
}

func (g *waitProgram) types() []persistence.Bindable {
	return []persistence.Bindable{g.orders, g.tasks, g.limit, g.invoices}
}

// note changes the outcome of the statement to which the ID of a child belongs.
func (g *waitProgram) note(id string, f func(*waitOutcome)) {
	statement, _, _ := strings.Cut(id, "-")
	g.mu.Lock()
	defer g.mu.Unlock()
	if o := g.outcomes[statement]; o != nil {
		f(o)
	}
}

func (g *waitProgram) effect(id, name string) {
	g.note(id, func(o *waitOutcome) { o.Effects[id+" "+name]++ })
}

func sleepFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *waitProgram) task(ctx context.Context, w *workflow.Run, op waitOp) (string, error) {
	id, began := w.ID(), w.Now()
	switch op.Kind {
	case "record":
		return workflow.Step(ctx, w, "label", func(ctx context.Context) (string, error) {
			label, err := sharding.Record(ctx, "label", func(ctx context.Context) (string, error) {
				g.effect(id, "bought")
				return "label", sleepFor(ctx, op.Takes)
			})
			if err == nil && workflow.Attempt(ctx) == 1 {
				err = errors.New("the printer is busy")
			}
			return label, err
		})
	case "slot":
		return workflow.Step(ctx, w, "print", func(ctx context.Context) (string, error) {
			g.effect(id, "printed")
			return "printed", sleepFor(ctx, 15*time.Second)
		}, g.limit.For("all"))
	}

	if err := w.Sleep(ctx, op.Takes); err != nil {
		_, failed := workflow.Step(w.Always(ctx), w, "stop", func(context.Context) (string, error) {
			g.note(id, func(o *waitOutcome) { o.Stopped[id] = time.Since(began) })
			g.effect(id, "stopped")
			return "", nil
		})
		return "", errors.Join(err, failed)
	}

	return workflow.Step(ctx, w, "ship", func(context.Context) (string, error) {
		g.effect(id, "shipped")
		return "shipped", nil
	})
}

func (g *waitProgram) order(ctx context.Context, w *workflow.Run, ops []waitOp) (results []string, _ error) {
	for i, op := range ops {
		id := fmt.Sprint(w.ID(), ".", i)
		result, err := g.statement(ctx, w, id, op)
		if err != nil {
			result = err.Error()
		}
		if errors.Is(err, workflow.ErrCancelled) {
			result = "canceled"
		}
		g.note(id, func(o *waitOutcome) { o.Result = result }) // in case the workflow does not finish
		results = append(results, result)
	}
	return results, nil
}

type waitBranch = func(context.Context, *workflow.Run) (string, error)

func (g *waitProgram) statement(ctx context.Context, w *workflow.Run, id string, op waitOp) (string, error) {
	child := func(name string, d time.Duration) waitBranch {
		return func(ctx context.Context, w *workflow.Run) (string, error) {
			return g.tasks.Run(ctx, w, id+name, waitOp{op.Kind, d})
		}
	}
	timer := func(d time.Duration) waitBranch {
		return func(ctx context.Context, w *workflow.Run) (string, error) {
			return "after " + d.String(), w.Sleep(ctx, d)
		}
	}
	switch op.Kind {
	case "busy":
		return workflow.Step(ctx, w, "render", func(ctx context.Context) (string, error) {
			return "", sleepFor(ctx, time.Until(g.began.Add(backlogUntil)))
		})
	case "cancel":
		return child("", loserTakes)(ctx, w)
	case "child-wins":
		return firstOf(ctx, w, timer(loserTakes), child("", op.Takes))
	case "timer-wins":
		return firstOf(ctx, w, child("", endlessTakes), timer(op.Takes))
	case "timers":
		return firstOf(ctx, w, timer(loserTakes), timer(op.Takes), timer(op.Takes+time.Second))
	case "signal-wins":
		return firstOf(ctx, w, timer(loserTakes), func(ctx context.Context, w *workflow.Run) (string, error) {
			return g.approval.Receive(ctx, w, time.Hour)
		})
	case "timeouts":
		outer, cancel := context.WithTimeout(ctx, 2*op.Takes+10*time.Second)
		defer cancel()
		inner, cancel := context.WithTimeout(outer, op.Takes)
		defer cancel()
		_, first := child("-inner", endlessTakes)(inner, w)
		_, second := child("-outer", endlessTakes)(outer, w)
		return "", errors.Join(first, second)
	case "pool":
		return poolOf(ctx, w, func(i int) waitBranch { return child(fmt.Sprint("-", i), op.Takes+time.Duration(i)*time.Second) })
	case "retry":
		return workflow.Step(ctx, w, "send", func(ctx context.Context) (string, error) {
			if workflow.Attempt(ctx) < 3 {
				return "", workflow.RetryAfter(errors.New("the mail server is busy"), op.Takes)
			}
			g.effect(id, "sent")
			return "sent", nil
		})
	case "poll":
		due := w.Now().Add(op.Takes)
		return workflow.Step(ctx, w, "settle", func(ctx context.Context) (string, error) {
			if paid, err := g.settle.Ask(sharding.Live(ctx), sharding.RouterOf(ctx), id, due); !paid {
				return "", workflow.RetryAfter(errors.Join(errors.New("not paid yet"), err), 16*time.Second)
			}
			return "paid", nil
		})
	}
	return child("", op.Takes)(ctx, w)
}

// firstOf returns the result of the first branch, and cancels the others.
func firstOf(ctx context.Context, w *workflow.Run, branches ...waitBranch) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var futures []*workflow.Future[string]
	for _, f := range branches {
		futures = append(futures, workflow.Go(ctx, w, "rival", f))
	}
	_, result, err := workflow.First(w, futures...)
	return result, err
}

// poolOf has three workers take five items from a channel. It returns their number.
func poolOf(ctx context.Context, w *workflow.Run, item func(int) waitBranch) (string, error) {
	queue := make(chan int, 5)
	for i := range cap(queue) {
		queue <- i
	}
	close(queue)
	var workers []*workflow.Future[int]
	for range 3 {
		workers = append(workers, workflow.Go(ctx, w, "worker", func(ctx context.Context, w *workflow.Run) (n int, _ error) {
			for i := range queue {
				if _, err := item(i)(ctx, w); err != nil {
					return n, err
				}
				n++
			}
			return n, nil
		}))
	}

	var total int
	var failed error
	for _, worker := range workers {
		n, err := worker.Get(ctx)
		total, failed = total+n, errors.Join(failed, err)
	}
	return strconv.Itoa(total), failed
}

// play runs the workflows of a plan while disturb runs, and returns the outcomes of their statements.
func (g *waitProgram) play(t *testing.T, p waitPlan, r sharding.Router, disturb func()) map[string]*waitOutcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitsFor)
	defer cancel()
	var clients sync.WaitGroup
	// after repeats a call from the given time on, until it succeeds or is rejected.
	after := func(d time.Duration, call func() error) {
		clients.Go(func() {
			for sleepFor(ctx, d) == nil {
				if err := call(); err == nil || sharding.CodeOf(err) == sharding.Rejected {
					return
				}
				d = time.Second
			}
		})
	}
	results := make([][]string, len(p.workflows))
	for i, ops := range p.workflows {
		id := fmt.Sprint("w", i)
		if err := g.orders.Start(ctx, r, id, ops); err != nil {
			t.Fatal(err)
		}
		after(0, func() (err error) {
			results[i], err = g.orders.Wait(ctx, r, id)
			return err
		})
		switch op := ops[0]; op.Kind {
		case "cancel":
			after(op.Takes, func() error { return g.orders.Cancel(ctx, r, id, "") })
		case "signal-wins":
			after(op.Takes, func() error { return g.approval.Send(sharding.CommandID(ctx, "1"), r, g.orders, id, "approved") })
		case "erased":
			after(op.Takes+5*time.Second, func() error {
				if _, err := g.tasks.Wait(ctx, r, id+".0"); err != nil {
					return err
				}
				return g.tasks.Erase(ctx, r, id+".0", "")
			})
		}
	}

	for i := range p.backlog {
		after(backlogFrom, func() error { return g.orders.Start(ctx, r, fmt.Sprint("busy", i), []waitOp{{Kind: "busy"}}) })
	}
	disturb()
	clients.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()

	for i, all := range results {
		for j, result := range all {
			g.outcomes[fmt.Sprintf("w%d.%d", i, j)].Result = result
		}
	}

	outcomes := g.outcomes
	g.outcomes = nil // the nodes are still running
	return outcomes
}

// playAlone runs a plan on one node without faults. bind returns the options for the node's types. histories are
// exported while the workflows wait.
func playAlone(t *testing.T, p waitPlan, bind func() persistence.BindOptions) (outcomes map[string]*waitOutcome, histories []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		g, store, options, nodes := newWaitProgram(p), memory.New(), bind(), shardtest.Empty(t)
		var entities []sharding.Entity
		for _, typ := range g.types() {
			entities = append(entities, typ.BindStore(store, options))
		}

		node := nodes.Start(shardtest.Setup{Entities: entities})
		nodes.Place()
		outcomes = g.play(t, p, node, func() {
			for _, d := range []time.Duration{15 * time.Second, time.Minute} {
				shardtest.Elapse(d)
				for i := range p.workflows {
					history, err := g.orders.Export(t.Context(), node, fmt.Sprint("w", i))
					histories = append(histories, string(history))
					if err != nil {
						t.Error(err)
					}
				}
			}
		})
	})
	return outcomes, histories
}

func steady() persistence.BindOptions { return persistence.BindOptions{Steady: true} }

// waitReport is the file through which package compat compares releases.
type waitReport struct {
	// Outcomes describes each statement, by "seed/workflow.position".
	Outcomes  map[string]string
	Histories []string
}

// TestWaitOutcomes checks that generated workflows finish. For package compat, it runs more seeds and writes a
// report to the file HOLDFAST_WAIT_REPORT instead.
func TestWaitOutcomes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4)) // so that goroutines can start in any order
	path, report, seeds := os.Getenv("HOLDFAST_WAIT_REPORT"), waitReport{Outcomes: map[string]string{}}, uint64(1)
	if path != "" {
		seeds = 24
	}

	for seed := range seeds {
		outcomes, histories := playAlone(t, newWaitPlan(seed), steady)
		report.Histories = append(report.Histories, histories...)
		for id, o := range outcomes {
			text := fmt.Sprintf("%s: %q %v", o.Kind, o.Result, o.Effects)
			for _, child := range slices.Sorted(maps.Keys(o.Stopped)) {
				text += fmt.Sprintf(", %s stopped after %v", child, o.Stopped[child].Round(time.Second))
			}
			report.Outcomes[fmt.Sprint(seed, "/", id)] = text
			if path == "" && o.Result == "unfinished" {
				t.Errorf("%s: got %s, want a result", id, text)
			}
		}
	}

	if path != "" {
		text, err := json.Marshal(report)
		if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestWaitHistories replays the histories of generated workflows. For package compat, it takes them from the
// report of another release in the file HOLDFAST_WAIT_REPORT.
func TestWaitHistories(t *testing.T) {
	var report waitReport
	if path := os.Getenv("HOLDFAST_WAIT_REPORT"); path == "" {
		_, report.Histories = playAlone(t, newWaitPlan(0), steady)
	} else if text, err := os.ReadFile(path); err != nil || json.Unmarshal(text, &report) != nil {
		t.Fatalf("%s is not a report: %v", path, err)
	}
	if len(report.Histories) == 0 {
		t.Error("got no histories")
	}
	for _, history := range report.Histories {
		if err := newWaitProgram(waitPlan{}).orders.Replay([]byte(history)); err != nil {
			t.Errorf("%v\n%s", err, history)
		}
	}
}

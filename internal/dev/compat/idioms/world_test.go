package idioms

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const noFault = "no-fault"

var initial = counts{"a": 0, "b": 0, "c": 0, "x": 10, "y": 8}

type (
	counts = map[string]int
	box    struct {
		N, Token, PaidOut int
		Held              bool
	}
	request struct {
		Cell string
		N    int
	}
	variant struct{ explicit, strict bool }
)

// A cell is one invocation with its own boxes. Its fault follows the call with the number after.
type cell struct {
	name    string
	after   int
	crashes bool

	calls, runs atomic.Int32
	// firstCalls is the number of calls until the first success.
	firstCalls       atomic.Int32
	finished, flaked atomic.Bool
	// outside counts external effects, and report is a report of the strict mode. world.mu guards them.
	outside counts
	report  string

	wrong   string
	blocked bool
}

func (c *cell) box(id string) string { return c.name + "." + id }

// world is a cluster that runs all cells of an idiom in one place.
type world struct {
	variant

	idiom    idiom
	cluster  *holdfasttest.Cluster
	commands map[string]sharding.Method[request, int]
	read     sharding.Method[struct{}, box]
	jobs     *workflow.Type[int, int] // nil unless the place is a Step
	invoke   func(ctx context.Context, c *cell) error
	// waiting receives a channel from each run that waits for its node to be killed.
	waiting chan chan struct{}

	mu    sync.Mutex
	cells []*cell
}

func (w *world) cell(name string) *cell {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cells[slices.IndexFunc(w.cells, func(c *cell) bool { return c.name == name })]
}

func (w *world) function(ctx context.Context, r sharding.Router, name string) error {
	c := w.cell(name)
	c.finished.Store(false)
	x := &run{&state{w: w, cell: c, r: r, number: int(c.runs.Add(1))}, ctx}
	w.idiom.f(x)
	if x.err == nil {
		c.firstCalls.CompareAndSwap(0, c.calls.Load())
		c.finished.Store(true)
	}
	return x.err
}

func (w *world) boxes() sharding.Entity {
	boxes := persistence.NewState[box]("box")
	boxes.Shards = 1
	for name, change := range map[string]func(*box, int){
		"add":    func(b *box, n int) { b.N += n },
		"flaky":  func(b *box, n int) { b.N += n },
		"book":   func(b *box, n int) { b.N += n; b.Token++ },
		"payout": func(b *box, n int) { b.N -= n; b.PaidOut += n },
		"set":    func(b *box, n int) { b.N = n },
		"lock":   func(b *box, _ int) { b.Held = true },
		"fence":  func(b *box, _ int) { b.Held = true; b.Token++ },
		"unlock": func(b *box, _ int) { b.Held = false },
	} {
		w.commands[name] = persistence.Update(boxes, name, func(b box, q request) (box, error) {
			if name == "flaky" && !w.cell(q.Cell).flaked.Swap(true) {
				return b, sharding.Errorf(sharding.Overloaded, "try again later")
			}
			change(&b, q.N)
			return b, nil
		}, func(b box) int { return b.N })
	}
	w.read = persistence.Query(boxes, "read", func(b box, _ struct{}) (box, error) { return b, nil })
	return boxes
}

// observed is an entity type whose problems go to the cells instead of failing the test.
type observed struct {
	persistence.Bindable

	w *world
}

func (e observed) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	o.Check = nil
	if e.w.strict {
		o.Services.Retries.Strict = func(problem error) {
			e.w.mu.Lock()
			defer e.w.mu.Unlock()
			for _, c := range e.w.cells {
				if strings.Contains(problem.Error(), c.box("")) {
					c.report = problem.Error()
				}
			}
		}
	}
	return e.Bindable.BindStore(store, o)
}

// config returns a program that calls w.function in a place, and sets w.invoke.
func (w *world) config(place string) holdfasttest.Config {
	orders := persistence.NewType("order", func(_, n int) int { return n })
	orders.Shards = 1
	begin := persistence.HandleResult(orders, "begin", func(ctx context.Context, r persistence.Result[int], _ int) ([]int, error) {
		if place == "handler" {
			return []int{1}, w.function(ctx, sharding.RouterOf(ctx), r.ID)
		}
		return []int{1}, nil
	}, func(persistence.Result[int]) int { return 0 })
	w.invoke = func(ctx context.Context, c *cell) error {
		_, err := begin.Ask(sharding.CommandID(ctx, "1"), w.cluster, c.name, 0)
		return err
	}
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{w.boxes(), observed{orders, w}}}
	switch place {
	case "step":
		w.jobs = workflow.New("job", func(ctx context.Context, job *workflow.Run, _ int) (int, error) {
			return workflow.Step(ctx, job, "work", func(ctx context.Context) (int, error) { return 0, w.function(ctx, sharding.RouterOf(ctx), job.ID()) })
		})
		w.jobs.Shards, w.jobs.Backoff = 1, time.Second
		cfg.Entities = append(cfg.Entities, observed{w.jobs, w})
		w.invoke = func(ctx context.Context, c *cell) error { return w.jobs.Start(ctx, w.cluster, c.name, 0) }
	case "reminder":
		persistence.Remind(orders, func(n int) []persistence.Reminder {
			return []persistence.Reminder{{Name: "work", Due: time.Unix(1, 0)}}[:n]
		}, func(ctx context.Context, r persistence.Result[int], _ persistence.Reminder) ([]int, error) {
			return []int{0}, w.function(ctx, sharding.RouterOf(ctx), r.ID)
		})
	case "reaction":
		react := func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
			return w.function(ctx, r, e.Entity)
		}
		cfg.Entities = append(cfg.Entities, observed{projection.React("work", orders, projection.From(time.Time{}), react), w})
	case "route":
		cfg.Handler = func(n *holdfast.Node) http.Handler {
			m := api.New(n).Public()
			m.Logger = slog.New(slog.DiscardHandler)
			api.HandleFunc(m, "POST /run/{id}", func(ctx context.Context, r sharding.Router, id, _ string) (int, error) {
				return 0, w.function(ctx, r, id)
			})
			return m
		}
		w.invoke = w.post
	}
	return cfg
}

func (w *world) post(ctx context.Context, c *cell) error {
	body := fmt.Sprintf(`"%[1]sa %[1]sb %[1]sx %[1]sy"`, c.box("")) // a retry may address the entities in its request
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://shop/run/"+c.name, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Idempotency-Key": {c.name}, "Content-Type": {"application/json"}}
	resp, err := w.cluster.Client().Do(req)
	if err != nil {
		return err
	}
	err = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", resp.StatusCode)
	}
	return err
}

// play runs an idiom without a fault, and then with an error and with a crash after each of its calls.
func play(t *testing.T, i idiom, place string, v variant) []*cell {
	w := &world{variant: v, idiom: i, commands: map[string]sharding.Method[request, int]{}}
	holdfasttest.Run(t, w.config(place), func(c *holdfasttest.Cluster) {
		w.cluster, w.waiting = c, make(chan chan struct{}, 100)
		healthy := &cell{name: noFault}
		w.finish(healthy)
		calls := healthy.firstCalls.Load()
		if calls == 0 {
			calls = min(healthy.calls.Load(), 8)
		}
		for _, fault := range []string{"error", "crash"} {
			var cells []*cell
			for n := range int(calls) {
				cells = append(cells, &cell{name: fmt.Sprint(fault, "-", n+1), after: n + 1, crashes: fault == "crash"})
			}
			w.finish(cells...)
		}
	})
	return w.cells
}

// finish runs cells concurrently, so that they share a crash, and checks their outcomes.
func (w *world) finish(cells ...*cell) {
	ctx, cancel := context.WithTimeout(w.cluster.Context(), 3*time.Minute)
	defer cancel()
	var clients sync.WaitGroup
	for _, c := range cells {
		w.mu.Lock()
		c.outside, w.cells = counts{}, append(w.cells, c)
		w.mu.Unlock()
		for _, id := range []string{"x", "y"} {
			if _, err := w.commands["set"].Ask(ctx, w.cluster, c.box(id), request{N: initial[id]}); err != nil {
				w.cluster.Fatal(err)
			}
		}
		clients.Go(func() {
			for w.invoke(ctx, c) != nil && ctx.Err() == nil {
				<-time.After(time.Second)
			}
		})
	}
	for ctx.Err() == nil && slices.ContainsFunc(cells, func(c *cell) bool { return !c.finished.Load() && !w.isBlocked(ctx, c) }) {
		<-time.After(2700 * time.Millisecond)
		if len(w.waiting) > 0 {
			w.cluster.Kill(0)
			for len(w.waiting) > 0 {
				close(<-w.waiting)
			}
			w.cluster.Heal()
		}
	}
	<-time.After(time.Second) // for the last writes
	cancel()
	clients.Wait()
	for _, c := range cells {
		w.check(c)
	}
}

func (w *world) isBlocked(ctx context.Context, c *cell) bool {
	if w.jobs == nil {
		return false
	}
	status, err := w.jobs.Status(ctx, w.cluster, c.name)
	return err == nil && status.Stage == workflow.Blocked
}

// check compares all boxes and external effects of a cell with the idiom's outcome.
func (w *world) check(c *cell) {
	w.mu.Lock()
	got, want := maps.Clone(c.outside), maps.Clone(initial)
	w.mu.Unlock()
	maps.Copy(want, w.idiom.want)
	for id := range initial {
		b, err := w.read.Ask(w.cluster.Context(), w.cluster, c.box(id), struct{}{})
		if err != nil {
			w.cluster.Fatal(err)
		}
		got[id], got["paid out"] = b.N, got["paid out"]+b.PaidOut
		if b.Held {
			got["held"]++
		}
	}
	for _, m := range []counts{got, want} {
		maps.DeleteFunc(m, func(_ string, n int) bool { return n == 0 })
	}
	c.blocked = w.isBlocked(w.cluster.Context(), c)
	switch {
	case !c.finished.Load() || c.blocked:
		c.wrong = fmt.Sprintf("not finished after %d runs", c.runs.Load())
	case !maps.Equal(got, want):
		c.wrong = fmt.Sprintf("got %v, want %v", got, want)
	case c.after > 0 && c.runs.Load() < 2:
		w.cluster.Errorf("%s: the fault did not cause a retry", c.name)
	}
}

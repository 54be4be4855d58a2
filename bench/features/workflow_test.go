//go:build unix

package features

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/workflow"
)

type flowFunc = func(ctx context.Context, r *workflow.Run, n int) (int, error)

// workflowFeatures are the features of workflows, and the commands for them.
func workflowFeatures() []feature {
	return []feature{
		{"workflow with steps", 300, func(w *world, n int) { runFlow(w, n, steps) }},
		{"workflow with branches", 300, func(w *world, n int) { runFlow(w, n, fanOut(steps)) }},
		{"workflow with children", 100, children},
		{"workflow steps behind one Limit", 90, limited},
		{"start waiting workflows", 300, func(w *world, n int) {
			flow := workflow.New("order", waits)
			node := w.host(flow)
			w.measure(func() { startAll(w, node, flow, n) })
		}},
		{"10 GETs of each management page, waiting workflows", 300, managementPages},
		{"workflows list --stage failed", 300, listFailed},
		{"workflows retry --why --dry-run", 100, retryBlocked},
		{"workflows export, results of 100 kB", 12, exportHistory},
	}
}

func one(context.Context) (int, error) { return 1, nil }

func steps(ctx context.Context, r *workflow.Run, n int) (int, error) {
	for range n {
		if _, err := workflow.Step(ctx, r, "send", one); err != nil {
			return 0, err
		}
	}
	return n, nil
}

func waits(ctx context.Context, r *workflow.Run, _ int) (int, error) {
	return workflow.Signal[int]("approved").Receive(ctx, r, time.Hour)
}

// fanOut returns a workflow that runs n branches with the input 1.
func fanOut(branch flowFunc) flowFunc {
	return func(ctx context.Context, r *workflow.Run, n int) (_ int, err error) {
		var all []*workflow.Future[int]
		for range n {
			all = append(all, workflow.Go(ctx, r, "part", func(ctx context.Context, r *workflow.Run) (int, error) { return branch(ctx, r, 1) }))
		}
		for _, f := range all {
			err = errors.Join(err, errOf(f.Get(ctx)))
		}
		return n, err
	}
}

func runFlow(w *world, n int, f flowFunc) {
	flow := workflow.New("order", f)
	node := w.host(flow)
	w.measure(func() { w.check(errOf(flow.Run(w.Context(), node, "a", n))) })
}

func startAll(w *world, node *holdfast.Node, flow *workflow.Type[int, int], n int) {
	w.each(n, func(ctx context.Context, id string) error { return flow.Start(ctx, node, id, 1) })
}

func children(w *world, n int) {
	child := workflow.New("part", steps)
	parent := workflow.New("order", func(ctx context.Context, r *workflow.Run, n int) (int, error) {
		for i := range n {
			if _, err := child.Run(ctx, r, strconv.Itoa(i), 1); err != nil {
				return 0, err
			}
		}
		return n, nil
	})
	node := w.host(parent, child)
	w.measure(func() { w.check(errOf(parent.Run(w.Context(), node, "a", n))) })
}

func limited(w *world, n int) {
	var done atomic.Int64
	limit := workflow.NewLimit("provider", func(string) int { return 5 })
	flow := workflow.New("order", func(ctx context.Context, r *workflow.Run, _ int) (int, error) {
		return workflow.Step(ctx, r, "send", func(context.Context) (int, error) { return int(done.Add(1)), nil }, limit.For("all"))
	})
	node := w.host(flow, limit)
	w.measure(func() {
		startAll(w, node, flow, n)
		w.await(&done, n)
	})
}

func managementPages(w *world, n int) {
	flow := workflow.New("order", waits)
	startAll(w, w.host(flow), flow, n)
	w.measure(func() {
		for path := range strings.FieldsSeq("workflows cluster/problems cluster/node cluster/placement cluster/shards metrics") {
			for range 10 {
				w.check(drain(w.get(w.management, "/"+path, "application/json")))
			}
		}
	})
}

func listFailed(w *world, n int) {
	flow := workflow.New("order", func(context.Context, *workflow.Run, int) (int, error) { return 0, errors.New("no stock") })
	node := w.host(flow)
	w.each(n, func(ctx context.Context, id string) error {
		_, _ = flow.Run(ctx, node, id, 1) // the listing shows whether it has failed
		return nil
	})
	if out := w.measureTool("workflows list order --stage failed"); !strings.Contains(out, fmt.Sprint(n, " failed")) {
		w.Errorf("got %.300q, want %d failed workflows", out, n)
	}
}

func retryBlocked(w *world, n int) {
	var blocked atomic.Int64
	flow := workflow.New("order", func(ctx context.Context, r *workflow.Run, _ int) (int, error) {
		return workflow.Step(ctx, r, "mail", func(context.Context) (int, error) { return 0, errors.New("refused") }, workflow.Attempts(1))
	})
	flow.Events.Blocked = func(string, string, string) { blocked.Add(1) }
	startAll(w, w.host(flow), flow, n)
	w.await(&blocked, n)
	if lines := strings.Count(w.measureTool("workflows retry order --why mail --dry-run"), "\n"); lines < n {
		w.Errorf("got %d lines, want %d workflows", lines, n)
	}
}

func exportHistory(w *world, n int) {
	var done atomic.Int64
	flow := workflow.New("order", func(ctx context.Context, r *workflow.Run, _ int) (int, error) {
		for range n {
			if _, err := workflow.Step(ctx, r, "fetch", func(context.Context) (string, error) { return strings.Repeat("x", 1e5), nil }); err != nil {
				return 0, err
			}
		}
		done.Add(1)
		return waits(ctx, r, n)
	})
	startAll(w, w.host(flow), flow, 1)
	w.await(&done, 1)
	w.measureTool("workflows export order 0")
}

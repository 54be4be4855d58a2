package workflow_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// This file tests the section "Run branches" of docs/how-to/workflows.md.

type sendFunc func(ctx context.Context, w *workflow.Run, payee string) (string, error)

func (pay sendFunc) withLimit(ctx context.Context, w *workflow.Run, payees []string) (int, error) {
	running := 0
	var payments []*workflow.Future[string]
	for _, payee := range payees {
		payments = append(payments, workflow.Go(ctx, w, "pay", func(ctx context.Context, w *workflow.Run) (string, error) {
			w.Await(func() bool { return running < 4 })
			running++
			defer func() { running-- }()
			return pay(ctx, w, payee)
		}))
	}
	for _, p := range payments {
		if _, err := p.Get(ctx); err != nil {
			return 0, err
		}
	}
	return len(payments), nil
}

func (pay sendFunc) withPool(ctx context.Context, w *workflow.Run, payees []string) (int, error) {
	nextPage := func(ctx context.Context, w *workflow.Run) ([]string, error) {
		page := payees[:min(3, len(payees))]
		payees = payees[len(page):]
		return page, w.Sleep(ctx, time.Second)
	}

	var queue, failed []string
	closed, workers := false, 4
	for range workers {
		workflow.Go(ctx, w, "worker", func(ctx context.Context, w *workflow.Run) (struct{}, error) {
			defer func() { workers-- }()
			for {
				w.Await(func() bool { return len(queue) > 0 || closed })
				if len(queue) == 0 {
					return struct{}{}, nil
				}
				payee := queue[0]
				queue = queue[1:]
				if _, err := pay(ctx, w, payee); err != nil {
					failed = append(failed, payee)
				}
			}
		})
	}

	page, err := nextPage(ctx, w)
	for ; err == nil && len(page) > 0; page, err = nextPage(ctx, w) {
		queue = append(queue, page...)
	}
	closed = true
	w.Await(func() bool { return workers == 0 })
	return len(failed), err
}

func TestLimitAndPoolOfGuide(t *testing.T) {
	var mu sync.Mutex
	var paid []string
	running, most := 0, 0
	pay := sendFunc(func(ctx context.Context, w *workflow.Run, payee string) (string, error) {
		return workflow.Step(ctx, w, "pay", func(ctx context.Context) (string, error) {
			mu.Lock()
			running++
			paid, most = append(paid, payee), max(most, running)
			mu.Unlock()

			pause(ctx, 10*time.Second)
			mu.Lock()
			defer mu.Unlock()
			running--
			return payee, nil
		})
	})

	var payees []string
	for i := range 10 {
		payees = append(payees, fmt.Sprint(i))
	}
	for _, typ := range []*workflow.Type[[]string, int]{workflow.New("limit", pay.withLimit), workflow.New("pool", pay.withPool)} {
		paid, most = nil, 0
		_, err := typ.Run(within(t, time.Hour), workflowtest.New(t, typ), "1", payees)
		slices.Sort(paid)
		if err != nil || most != 4 || !slices.Equal(paid, payees) {
			t.Errorf("%s: got the payments %v, %d at a time (%v), want each once, 4 at a time", typ.Name(), paid, most, err)
		}
	}
}

// Package timeouts has workflows that limit their waits.
package timeouts

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/workflow"
)

var tasks = workflow.New("task", func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return 0, w.Sleep(ctx, time.Hour) })

var _ = workflow.New("used-late", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
	offer, cancel := context.WithTimeout(ctx, time.Minute) // want `first used after another step`
	defer cancel()
	if _, err := tasks.Run(ctx, w, "reserve", 0); err != nil {
		return 0, err
	}
	return tasks.Run(w.Always(offer), w, "pay", 0)
})

var _ = workflow.New("go-timer", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(time.Minute, cancel).Stop() // want `waits for a timer`
	return tasks.Run(ctx, w, "pay", 0)
})

var _ = workflow.New("deadline", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
	offer, cancel := context.WithDeadline(ctx, w.Now().Add(time.Minute))
	defer cancel()
	_ = w.Sleep(ctx, time.Second)
	return tasks.Run(offer, w, "pay", 0)
})

var _ = workflow.New("nested", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
	overall, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	attempt, cancel := context.WithTimeout(overall, time.Minute)
	defer cancel()
	_ = w.Sleep(attempt, time.Second)
	_ = w.Sleep(ctx, time.Second)
	return tasks.Run(overall, w, "pay", 0)
})

var _ = workflow.New("alternatives", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
	offer, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	defer w.Sleep(ctx, time.Second)
	workflow.Go(ctx, w, "remind", func(ctx context.Context, w *workflow.Run) (int, error) { return 0, w.Sleep(ctx, time.Second) })
	if n == 0 {
		return tasks.Run(ctx, w, "free", 0)
	}
	if n == 1 {
		_ = w.Sleep(ctx, time.Second)
	} else {
		_ = w.Sleep(offer, time.Second)
	}
	return n, nil
})

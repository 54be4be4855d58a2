package branches

import (
	"context"
	"sync"

	"github.com/holdfast-go/holdfast/workflow"
)

var _ = workflow.New("payout", payout)

func payout(ctx context.Context, w *workflow.Run, payees []string) (int, error) {
	queue := make(chan string, 1)
	queue <- payees[0] // want `workflow code uses a channel`
	go func() {}()     // want `starts a goroutine, so a replay may differ; use workflow.Go`

	var mu sync.Mutex
	paid, results, byName := 0, make([]int, len(payees)), map[string]int{}
	for i, payee := range payees {
		tries := 0
		workflow.Go(ctx, w, "pay", func(ctx context.Context, w *workflow.Run) (int, error) {
			<-queue           // want `uses a channel`
			mu.Lock()         // want `waits for a lock \(sync.Mutex.Lock\)`
			paid++            // want `branches share the variable paid`
			byName[payee] = 1 // want `branches share the variable byName`
			results[i] = 1
			tries++
			return workflow.Step(ctx, w, "wait", func(ctx context.Context) (int, error) {
				<-ctx.Done()
				return 0, nil
			})
		})
	}

	var last, own string
	workflow.Go(ctx, w, "first", func(context.Context, *workflow.Run) (int, error) {
		last = "first" // want `branches share the variable last`
		own = "first"
		return 0, nil
	})
	second := workflow.Go(ctx, w, "second", func(_ context.Context, branch *workflow.Run) (string, error) {
		_ = branch.Sleep(ctx, 0)             // want `uses its parent's context ctx`
		_ = w.Sleep(context.Background(), 0) // want `uses its parent's Run w`
		return last + w.ID(), nil
	})
	_, err := second.Get(ctx)
	return paid + len(own), err
}

package branches

import (
	"context"
	"sync"
	"time"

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
			<-queue   // want `uses a channel`
			mu.Lock() // want `waits for a lock \(sync.Mutex.Lock\)`
			paid++
			byName[payee] = 1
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
		last = "first"
		own = "first"
		return 0, nil
	})
	second := workflow.Go(ctx, w, "second", func(_ context.Context, branch *workflow.Run) (string, error) {
		_ = branch.Sleep(ctx, 0)             // want `uses its parent's context ctx`
		_ = w.Sleep(context.Background(), 0) // want `uses its parent's Run w`
		return last + w.ID(), nil
	})
	w.Await(func() bool { return paid > 0 })
	w.Await(func() bool { return time.Now().After(w.Now()) }) // want `reads the clock`

	var wg sync.WaitGroup
	wg.Wait()               // want `waits for a lock .*Run.Await`
	sync.Locker(&mu).Lock() // want `waits for a lock`
	_, err := second.Get(ctx)
	return paid + len(own), err
}

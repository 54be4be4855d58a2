package helpers

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/workflow"
)

func Stamp() int64 { return now().Unix() }

func now() time.Time { return time.Now() }

func Apply(s, _ int64) int64 { return Stamp() }

func Logged() {
	_ = time.Now() //holdfastvet:ignore only for the log
}

var (
	mu    sync.Mutex
	cache = map[int]int{}
)

// Square uses a lock, but is deterministic.
func Square(n int) int {
	mu.Lock()
	defer mu.Unlock()
	cache[n] = n * n
	return cache[n]
}

// Do wraps Step, so f may have effects.
func Do(ctx context.Context, w *workflow.Run, f func(context.Context) error) error {
	_, err := workflow.Step(ctx, w, "do", func(ctx context.Context) (bool, error) { return true, f(ctx) })
	return err
}

// Charge is meant to be called in a Step.
func Charge(w *workflow.Run) (int, error) {
	_, err := http.Get("http://provider.invalid/" + w.ID())
	return 0, err
}

func SleepAll(ctx context.Context, w *workflow.Run, delays map[string]time.Duration) {
	for _, d := range delays {
		_ = w.Sleep(ctx, d)
	}
}

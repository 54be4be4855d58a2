package workflow

import (
	"context"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestBranchIsBusyWhileItsGoroutineComputes(t *testing.T) {
	var computes atomic.Bool
	computes.Store(true)
	started, done := make(chan struct{}), make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(done)
	defer computes.Store(false)
	pprof.Do(t.Context(), pprof.Labels(runLabel, t.Name()), func(context.Context) {
		wg.Go(func() {
			close(started)
			for computes.Load() {
			}
			<-done
		})
	})
	<-started

	isBusy := func() bool { return profiles.findBusy(t.Context())[branchID{t.Name(), ""}] }
	if !isBusy() {
		t.Error("the branch is not busy while its goroutine computes")
	}
	computes.Store(false)
	waittest.Until(t, "the branch to stop being busy", func() bool { return !isBusy() })
}

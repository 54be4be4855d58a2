package admission

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Every fourth operation goes to a partition that does not respond. Those timeouts must not delay the others.
func TestThrottledPartitionDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const operations, patience = 2400, 10 * time.Second
		flow := new(Gate).NewFlow()
		var delayed atomic.Int64
		var calls sync.WaitGroup
		for i := range operations {
			calls.Go(func() {
				began, throttled := time.Now(), i%4 == 0
				caller := func() Caller { return Caller{Deadline: began.Add(patience)} }
				ticket, err := flow.Enter(patience, caller)
				if !throttled && (err != nil || time.Since(began) > 0) {
					delayed.Add(1)
				}
				if err != nil {
					return
				}
				latency := 60 * time.Millisecond
				if throttled {
					latency = 5 * time.Second
				}
				time.Sleep(latency)
				flow.Leave(ticket, !throttled, caller)
			})
			time.Sleep(25 * time.Millisecond)
		}

		calls.Wait()
		if n := delayed.Load(); n > 0 {
			t.Errorf("%d operations on healthy partitions were delayed or rejected, want 0", n)
		}
	})
}

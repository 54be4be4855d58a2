//go:build system && linux

package port

import (
	"context"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// A tell is admitted without a check of the processors' queue, so it does not show that the queue has drained.
func TestFloodWithTellsIsRejected(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	node, err := startNode(options{Patient: true})
	check(t, err)
	defer func() { check(t, node.Shutdown(t.Context())) }()

	var rejected atomic.Int64
	var callers sync.WaitGroup
	defer callers.Wait()
	used := readProcessorTime(os.Getpid())
	for n, started := 0, time.Now(); rejected.Load() < 2000; time.Sleep(5 * time.Millisecond) {
		if readProcessorTime(os.Getpid())-used > 20*time.Second {
			t.Fatalf("only %d of %d calls were rejected at three times the capacity", rejected.Load(), n)
		}

		for ; n < int(1500*time.Since(started).Seconds()); n++ {
			if n%30 == 0 {
				check(t, enter.Tell(t.Context(), node, "lobby", 0))
			}
			id := strconv.Itoa(n % 2000)
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := enter.Ask(ctx, node, id, 2*time.Millisecond); sharding.CodeOf(err) == sharding.Overloaded {
					rejected.Add(1)
				}
			})
		}
	}
}

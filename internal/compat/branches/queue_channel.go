//go:build !await

package main

import (
	"context"

	"github.com/holdfast-go/holdfast/workflow"
)

// Release 15 nodes: their branches wait for a channel. queue_await.go has the code after the upgrade step.

// queue passes numbers between branches.
type queue chan int

func newQueue() queue { return make(queue, 2*payees) }

func (q queue) put(n int) { q <- n }

// take waits for a number. It returns -1 if the run stops.
func (q queue) take(ctx context.Context, _ *workflow.Run) int {
	select {
	case n := <-q:
		return n
	case <-ctx.Done():
		return -1
	}
}

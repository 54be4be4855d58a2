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
	case n := <-q: //holdfastvet:ignore release 15 allows this
		return n
	case <-ctx.Done(): //holdfastvet:ignore release 15 allows this
		return -1
	}
}

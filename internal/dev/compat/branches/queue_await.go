//go:build await

package main

import (
	"context"

	"github.com/holdfast-go/holdfast/workflow"
)

// queue passes numbers between branches.
type queue struct{ items []int }

func newQueue() *queue { return new(queue) }

func (q *queue) put(n int) { q.items = append(q.items, n) }

// take waits for a number.
func (q *queue) take(_ context.Context, w *workflow.Run) int {
	w.Await(func() bool { return len(q.items) > 0 })
	n := q.items[0]
	q.items = q.items[1:]
	return n
}

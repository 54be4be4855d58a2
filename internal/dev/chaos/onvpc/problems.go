//go:build linux

package onvpc

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

// Problems returns what all tasks that answer say is wrong.
func (t *Target) Problems(ctx context.Context) problems.List {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // others answer
	defer cancel()
	var mu sync.Mutex
	var all problems.List
	var wg sync.WaitGroup
	for _, n := range t.Live() {
		wg.Go(func() {
			var list problems.List
			if t.Order(ctx, n, http.MethodGet, "/cluster/problems", nil, &list) != nil { // an operator sees which entities it is about
				return
			}
			// Each new task correctly reports this about itself until it has joined.
			list.Problems = slices.DeleteFunc(list.Problems, func(p problems.Problem) bool { return p.Kind == problems.NodeWaiting })
			mu.Lock()
			defer mu.Unlock()
			all = all.Merge(list)
		})
	}
	wg.Wait()
	return all
}

// Operate types a command line, which asks a task that is ready.
func (t *Target) Operate(ctx context.Context, line string) error {
	n := t.readyNode(ctx)
	if n == nil {
		return errNoneReady
	}
	return t.Fleet.Operate(ctx, n, strings.Replace(line, " STORE ", " '"+t.StoreURL()+"' ", 1))
}

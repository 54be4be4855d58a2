// Package faulttest runs the examples that move money or stock under faults, so that their tests can check the totals.
package faulttest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	hurtFor     = 20 * time.Second
	maxAttempts = 200
	// storeRate is the number of operations per second of a slow store. Two cancellations fit between two of them.
	storeRate        = 50
	cancelStep       = time.Second / storeRate / 2
	maxCancellations = 500
)

// Must returns v. It panics if err is not nil, which fails the run.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Send performs n requests with the IDs "0", "1" and so on, during crashes, partitions and store failures. Each one is
// retried until it has succeeded or been rejected twice, as if the first response had been lost. Send returns the number
// of successful requests, after the cluster has recovered.
func Send(c *holdfasttest.Cluster, n int, request func(ctx context.Context, id string) error) (succeeded int) {
	results := make([]error, n)
	var clients sync.WaitGroup
	clients.Add(n)
	for i := range n {
		c.Go(func(ctx context.Context) {
			defer clients.Done()
			<-time.After(hurtFor * time.Duration(i/4*4) / time.Duration(n)) // four at a time

			for range 2 {
				results[i] = retry(c, func() error { return request(ctx, fmt.Sprint(i)) })
			}
		})
	}

	// Hurt may choose other faults, so crash one node while the first requests are in progress.
	c.Overload(storeRate, time.Second)
	<-time.After(time.Duration(5+c.Seed()%20) * cancelStep)
	c.Kill(0)
	c.Hurt(hurtFor)
	c.Heal()

	clients.Wait()
	for _, err := range results {
		if err == nil {
			succeeded++
		}
	}
	return succeeded
}

func retry(c *holdfasttest.Cluster, request func() error) (err error) {
	for range maxAttempts {
		err = request()
		if _, rejected := sharding.AsRefusal(err); err == nil || rejected {
			return err
		}
		<-time.After(time.Second)
	}

	c.Fatalf("a request keeps failing: %v", err)
	return err
}

// CancelAtEachStep runs workflows one at a time on a slow store, and cancels each a little later than the previous one,
// until one finishes first. It then starts as many again with [Send], and cancels every second one. It returns the IDs of
// all workflows, after they have finished.
//
// start receives a unique name, and returns the ID of the workflow that it has started. It must be idempotent.
func CancelAtEachStep[I, O any](c *holdfasttest.Cluster, flow *workflow.Type[I, O], start func(ctx context.Context, name string) (string, error)) (ids []string) {
	await := func(id string) {
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Minute)
		defer cancel()
		if _, err := flow.Wait(ctx, c, id); ctx.Err() != nil {
			c.Fatalf("workflow %s has not finished: %v", id, err)
		}
	}

	c.Overload(storeRate, time.Hour)
	for finished := false; !finished; {
		id := Must(start(c.Context(), fmt.Sprint("step-", len(ids))))
		<-time.After(time.Duration(len(ids)) * cancelStep)
		ids = append(ids, id)

		err := flow.Cancel(c.Context(), c, id, "test")
		finished = errors.Is(err, workflow.ErrOver)
		if (err != nil && !finished) || len(ids) > maxCancellations || (finished && len(ids) == 1) {
			c.Fatalf("cancellation %d: got %v, want it to reach a short, running workflow", len(ids), err)
		}
		await(id)
	}
	c.Heal()

	var mu sync.Mutex
	delays := map[string]int{} // by workflow ID
	Send(c, len(ids), func(ctx context.Context, name string) error {
		id, err := start(ctx, name)
		if err != nil {
			return err
		}

		mu.Lock()
		delay, repeated := delays[id]
		if !repeated {
			delay = len(delays)
			delays[id] = delay
		}
		mu.Unlock()

		if delay%2 == 0 {
			<-time.After(time.Duration(delay) * cancelStep)
			_ = flow.Cancel(ctx, c, id, "test") // the total must hold whether or not it arrives
		}
		return nil
	})

	for id := range delays {
		await(id)
		ids = append(ids, id)
	}
	return ids
}

package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// slowArbiter is an arbiter that delays every swap.
type slowArbiter struct {
	*memArbiter
	delay time.Duration
}

func (a slowArbiter) SwapClaim(ctx context.Context, old uint64, next Claim) (Claim, bool, error) {
	time.Sleep(a.delay)
	return a.memArbiter.SwapClaim(ctx, old, next)
}

// Form succeeds although the goroutine that calls Run starts late.
func TestFormBeforeRun(t *testing.T) {
	for _, tt := range []struct {
		name                 string
		runAfter, claimTakes time.Duration
		want                 error
	}{
		{"fast claim", 100 * time.Millisecond, 0, nil},
		{"slow claim", 1200 * time.Millisecond, 1500 * time.Millisecond, nil},
		{"no Run", time.Hour, 0, ErrNotRunning},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				self := member.Node{ID: "first", Addr: addr(1)}
				transport := r.net.Node(self)
				c, err := New(Config{
					Cluster: "test", Self: member.Member{Node: self}, Arbiter: slowArbiter{r.arbiter, tt.claimTakes},
					Transport: transport, Types: map[string]int{"account": testShards}, Logger: testLogger(),
				})
				if err != nil {
					t.Fatal(err)
				}

				var running sync.WaitGroup
				defer running.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				running.Go(func() { _ = transport.Run(ctx) })
				running.Go(func() {
					select {
					case <-time.After(tt.runAfter):
						_ = c.Run(ctx)
					case <-ctx.Done():
					}
				})

				if err := c.Form(r.within(5 * time.Second)); !errors.Is(err, tt.want) {
					t.Errorf("got %v, want %v", err, tt.want)
				}
			})
		})
	}
}

package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Form writes no claim before Run has started, because the node would then wait for its own unused generation.
func TestFormBeforeRun(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		self := member.Node{ID: "first", Addr: addr(1)}
		transport := r.net.Node(self)
		c, err := New(Config{
			Cluster: "test", Self: member.Member{Node: self}, Arbiter: r.arbiter, Transport: transport,
			Types: map[string]int{"account": testShards}, Logger: testLogger(),
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Form(t.Context()); !errors.Is(err, ErrNotRunning) {
			t.Fatalf("got %v without Run, want %v", err, ErrNotRunning)
		}

		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		running.Go(func() { _ = transport.Run(ctx) })
		running.Go(func() {
			time.Sleep(100 * time.Millisecond)
			_ = c.Run(ctx)
		})

		if err := c.Form(r.within(time.Second)); err != nil {
			t.Errorf("got %v with a late Run, want a cluster within 1s", err)
		}
	})
}

package local

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// Kill implements [chaos.Killer].
func (t *Target) Kill(ctx context.Context, names ...string) error {
	err := t.signalNodes(names, func(n *node) error {
		t.disrupted, n.killed = true, true
		return n.group.kill()
	})
	if err != nil {
		return err
	}
	return t.awaitNone(ctx, "has survived SIGKILL", func(n node) bool { return n.killed })
}

// Pause implements [chaos.Pauser].
func (t *Target) Pause(_ context.Context, names ...string) error {
	return t.signalNodes(names, func(n *node) error {
		t.disrupted = true
		return n.group.pause()
	})
}

// Resume implements [chaos.Pauser].
func (t *Target) Resume(_ context.Context, names ...string) error {
	return t.signalNodes(names, func(n *node) error {
		n.signaled = time.Time{}
		return n.group.resume()
	})
}

// Stop implements [chaos.Stopper].
func (t *Target) Stop(ctx context.Context, names ...string) error {
	if err := t.stopNodes(ctx, names); err != nil {
		return err
	}
	return t.addNodes(ctx, len(names))
}

// Deploy implements [chaos.Deployer].
func (t *Target) Deploy(ctx context.Context, how chaos.Rollout) error {
	t.mu.Lock()
	t.version++
	t.disrupted = false
	var old []string
	for _, n := range t.nodes {
		old = append(old, n.name)
	}
	t.mu.Unlock()

	count := size
	if how == chaos.OneByOne {
		count = 1
	}
	for batch := range slices.Chunk(old, count) {
		if err := t.addNodes(ctx, len(batch)); err != nil {
			return err
		}
		if err := t.stopNodes(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

func (t *Target) addNodes(ctx context.Context, count int) error {
	for range count {
		t.mu.Lock()
		err := t.startNode(ctx)
		t.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return t.awaitNone(ctx, "has not been ready", func(n node) bool { return n.state == chaos.Starting })
}

func (t *Target) stopNodes(ctx context.Context, names []string) error {
	err := t.signalNodes(names, func(n *node) error {
		t.disrupted, n.state = false, chaos.Stopping
		return n.cmd.Process.Signal(syscall.SIGTERM) // as in a container, its children get no signal
	})
	if err != nil {
		return err
	}
	return t.awaitNone(ctx, "has kept running after SIGTERM", func(n node) bool { return n.state == chaos.Stopping })
}

// signalNodes calls send for each node while it holds t.mu.
func (t *Target) signalNodes(names []string, send func(*node) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, name := range names {
		i := slices.IndexFunc(t.nodes, func(n *node) bool { return n.name == name })
		if i < 0 {
			return fmt.Errorf("%s has already exited", name)
		}

		t.nodes[i].signaled = time.Now()
		if err := send(t.nodes[i]); err != nil {
			return fmt.Errorf("signaling %s: %w", name, err)
		}
	}
	return nil
}

// awaitNone waits until no node is pending.
func (t *Target) awaitNone(ctx context.Context, complaint string, isPending func(node) bool) error {
	for range changeTimeout / pollInterval {
		if !slices.ContainsFunc(t.copyNodes(), isPending) || !wait.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}

	for _, n := range t.copyNodes() {
		if isPending(n) {
			return &NodeError{Node: n.name, Text: fmt.Sprintf("%s for %v", complaint, changeTimeout), Timeout: true}
		}
	}
	return nil
}

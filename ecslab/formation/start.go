//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/findtest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// plan is what one start is to be.
type plan struct {
	name     string
	nodes    int
	required int
	margin   time.Duration
	differ   time.Duration
	view     findtest.View
	seed     uint64
	// ownStores gives each node a file of its own, so that no claim binds them.
	ownStores bool
}

// start is one start of all nodes.
type start struct {
	plan
	*fleet.Fleet

	nodes []*fleet.Node
	// replaced is how many nodes have ended before they were in a cluster and were
	// started again, as ECS does it.
	replaced int

	mu     sync.Mutex
	formed []string
	inside map[string]time.Time // when a node was in a cluster
}

// onLogEntry reads in a node's log whether it is in a cluster, and how.
func (s *start) onLogEntry(n *fleet.Node, e fleet.Entry) {
	if e.Msg != "in the cluster" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inside[n.Name] = e.Time
	if e.Action == "form" {
		s.formed = append(s.formed, n.Name)
	}
}

// restartExited restarts nodes that have exited, up to a third of all nodes. A node on an overloaded machine exits and
// relies on the platform to replace it.
func (s *start) restartExited(ctx context.Context) error {
	for i, n := range s.nodes {
		if !n.Ended() {
			continue
		}
		log, err := os.ReadFile(s.LogOf(n))
		if err != nil {
			return wait.Final(err)
		}

		why := fmt.Errorf("%s has ended: %w; the end of its log:\n%s", n.Name, n.Err(), log[max(0, len(log)-2048):])
		s.replaced++
		if s.replaced > len(s.nodes)/3 {
			return wait.Final(why)
		}

		fmt.Println(why)
		s.mu.Lock()
		delete(s.inside, n.Name)
		s.mu.Unlock()
		if s.nodes[i], err = s.Again(ctx, n); err != nil {
			return wait.Final(err)
		}
	}
	return nil
}

// awaitAllJoined waits until all nodes are in a cluster, and returns when the last one
// was.
func (s *start) awaitAllJoined(ctx context.Context, within time.Duration) (last time.Time, err error) {
	err = fleet.Until(ctx, within, func(ctx context.Context) error {
		if !s.ownStores {
			if err := s.restartExited(ctx); err != nil {
				return err
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		out := slices.DeleteFunc(slices.Clone(s.nodes), func(n *fleet.Node) bool { return n.Ended() || !s.inside[n.Name].IsZero() })
		if len(out) > 0 {
			return fmt.Errorf("%d of %d nodes are not in a cluster", len(out), len(s.nodes))
		}
		return nil
	})
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, at := range s.inside {
		if at.After(last) {
			last = at
		}
	}
	return last, err
}

// awaitOneCluster asks every node what it sees until that is one whole cluster; not
// longer than within, since what differs for so long stays.
func (s *start) awaitOneCluster(ctx context.Context, within time.Duration) error {
	s.mu.Lock()
	formed := slices.Clone(s.formed)
	s.mu.Unlock()
	if len(formed) != 1 {
		return checkFormation(len(s.nodes), formed, nil)
	}

	if s.ownStores { // whoever has another store than the one that formed is refused
		if live := len(s.Live()); live != 1 {
			return fmt.Errorf("%d of %d nodes with a store of their own go on, want only the one that formed", live, len(s.nodes))
		}
		return nil
	}

	return fleet.Until(ctx, within, func(ctx context.Context) error {
		var seen []sight
		for _, n := range s.nodes {
			c, err := management.Members(ctx, n.Management())
			if err != nil {
				return err
			}
			one := sight{node: n.Name, self: c.Self, generation: c.Generation}
			for _, o := range c.Members {
				if o.Status == "up" {
					one.up = append(one.up, o.ID)
				}
			}
			seen = append(seen, one)
		}
		return checkFormation(len(s.nodes), formed, seen)
	})
}

package diagnosis_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/problems"
)

// fullStore rejects every swap that would change a row while full is set.
type fullStore struct {
	journal.Journal

	full atomic.Bool
}

func (s *fullStore) SwapClaim(ctx context.Context, name string, old uint64, next journal.Claim) (journal.Claim, bool, error) {
	if row, err := s.ReadClaim(ctx, name); s.full.Load() && err == nil && row.Version == old {
		return journal.Claim{}, false, fmt.Errorf("%w: database or disk is full", journal.ErrUnavailable)
	}
	return s.Journal.SwapClaim(ctx, name, old, next)
}

func runOnFullStore(t *testing.T, nodes int, f func(c *holdfasttest.Cluster, store *fullStore)) {
	store := &fullStore{Journal: memory.New()}
	cfg := holdfasttest.Config{Runs: 1, Nodes: nodes, Configure: func(_ int, c *holdfast.Config) { c.Journal = store }}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		store.full.Store(true)
		defer store.full.Store(false)
		f(c, store)
	})
}

func hasKind(list []problems.Problem, kind problems.Kind) bool {
	return slices.ContainsFunc(list, func(p problems.Problem) bool { return p.Kind == kind })
}

// The problem appears without any command, and is resolved with the next renewal of the lease.
func TestIdleClusterReportsFullStore(t *testing.T) {
	runOnFullStore(t, 3, func(c *holdfasttest.Cluster, store *fullStore) {
		for seconds := 6; seconds <= 54; seconds += 6 {
			time.Sleep(6 * time.Second)
			if got := c.Node(0).Problems(c.Context()); !hasKind(got.Problems, problems.StoreRefuses) || len(got.Past) > 0 {
				c.Errorf("after %d s: got %+v, want store-refuses without an interruption", seconds, got.List)
			}
		}

		store.full.Store(false)
		time.Sleep(8 * time.Second)
		if got := c.Node(0).Problems(c.Context()).Problems; len(got) > 0 {
			c.Errorf("got %+v, want no problem", got)
		}
	})
}

// Even the nodes that never were the leader name the store, and none blames the network.
func TestExitNamesFullStore(t *testing.T) {
	for _, count := range []int{1, 5} {
		runOnFullStore(t, count, func(c *holdfasttest.Cluster, _ *fullStore) {
			var nodes []*holdfast.Node
			for i := range count {
				nodes = append(nodes, c.Node(i))
			}

			for _, n := range nodes {
				for n.Err() == nil {
					if got := n.Problems(c.Context()).Problems; hasKind(got, problems.NodeCutOff) {
						c.Fatalf("got %+v, want no advice about the network", got)
					}
					time.Sleep(time.Second)
				}

				<-n.Done()
				if err := n.Err(); !errors.Is(err, cluster.ErrLostQuorum) || !strings.Contains(err.Error(), "disk is full") || n.ExitCode() != 11 {
					c.Errorf("got %v and the exit code %d, want the store's error and 11", err, n.ExitCode())
				}
			}
		})
	}
}

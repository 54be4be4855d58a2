package updates_test

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

// run starts three nodes with the first release.
func run(t *testing.T, first sharding.Entity, f func(c *holdfasttest.Cluster)) {
	t.Helper()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{first}}, f)
}

// deploy replaces all three nodes.
func deploy(c *holdfasttest.Cluster, release ...sharding.Entity) {
	for node := range 3 {
		c.Replace(node, release...)
	}
}

// ask fails the test if a call takes more than two seconds.
func ask[Q, R any](c *holdfasttest.Cluster, node int, m sharding.Method[Q, R], id string, q Q) R {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), 2*time.Second)
	defer cancel()

	reply, err := m.Ask(ctx, c.Node(node), id, q)
	if err != nil {
		c.Fatal(err)
	}
	return reply
}

// reports waits until the nodes have noticed the last change, and returns whether the cluster has a problem.
func reports(c *holdfasttest.Cluster, kind problems.Kind) bool {
	time.Sleep(15 * time.Second)
	return slices.ContainsFunc(c.Node(0).Problems(c.Context()).Problems, func(p problems.Problem) bool { return p.Kind == kind })
}

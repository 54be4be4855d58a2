//go:build ecslab && linux

package frontends_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// The four oldest of nine nodes in one zone are cut off. Without MaxVoters, they would have four of five votes.
func TestMostMembersContinue(t *testing.T) {
	const nodes, lost = 9, 4
	program := buildtest.Program(t, "internal/dev/compat/tiers")
	network, err := sharedNetwork()
	check(t, err)
	f := fleet.New(network, slog.New(slog.DiscardHandler), fleet.Config{
		Bin: program, Logs: t.ArtifactDir(), Name: "voters", Profile: "default", Nodes: 1, RequestTimeout: observed,
		Args: []string{"--roles=backend"}, Env: []string{"HOLDFAST_MAX_VOTERS=9"},
	})
	t.Cleanup(func() { check(t, f.Destroy(context.WithoutCancel(t.Context()))) })

	check(t, f.Launch(t.Context()))
	all := f.Live()
	for len(all) < nodes {
		waittest.Until(t, "the newest node to be ready", func() bool { return f.Ready(t.Context(), all[len(all)-1]) })
		n, err := f.Add(t.Context(), vpc.Zone(1))
		check(t, err)
		all = append(all, n)
	}
	awaitAllVoting(t, all[0], nodes)

	var ways []chaos.Way
	for _, a := range all[:lost] {
		for _, b := range all[lost:] {
			ways = append(ways, chaos.Way{From: a.Name, To: b.Name}, chaos.Way{From: b.Name, To: a.Name})
		}
	}
	check(t, f.Cut(t.Context(), ways...))

	awaitAllVoting(t, all[lost], nodes-lost)
	waittest.Until(t, "the minority to exit", func() bool { return len(f.Live()) == nodes-lost })
	for room := range rooms {
		check(t, enter(t.Context(), all[lost+room%(nodes-lost)], room, 1))
	}
}

// awaitAllVoting waits until n reports the given number of members, all of which vote.
func awaitAllVoting(t *testing.T, n *fleet.Node, members int) {
	t.Helper()
	waittest.Until(t, "all members to vote", func() bool {
		c, err := management.Members(t.Context(), n.Management())
		if err != nil {
			return false
		}
		for _, m := range c.Members {
			if !m.Voter {
				return false
			}
		}
		return len(c.Members) == members
	})
}

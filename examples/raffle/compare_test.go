//go:build !race

// Proto.Actor's own cluster has data races, for example in its member list.

package main

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"
	"github.com/asynkron/protoactor-go/remote"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

// manualProvider leaves it to the test to set the members.
type manualProvider struct{}

func (manualProvider) StartMember(*cluster.Cluster) error { return nil }
func (manualProvider) StartClient(*cluster.Cluster) error { return nil }
func (manualProvider) Shutdown(bool) error                { return nil }

// playOnProtoActor runs a script on a client of two members of Proto.Actor's own cluster.
func playOnProtoActor(t *testing.T, run script) []string {
	limit := waittest.Limit(t)
	create := func(options ...cluster.ConfigOption) *cluster.Cluster {
		system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
		options = append(options, cluster.WithRequestTimeout(limit), cluster.WithHeartbeatExpiration(limit))
		c := cluster.New(system, cluster.Configure("raffle", manualProvider{}, disthash.New(), remote.Configure("127.0.0.1", 0), options...))
		t.Cleanup(func() {
			system.Shutdown()
			c.Remote.Shutdown(false)
		})
		return c
	}
	client, members := create(), []*cluster.Cluster{create(kinds, spectators), create(kinds, spectators)}
	client.StartClient()
	var started sync.WaitGroup
	for _, c := range members {
		started.Go(c.StartMember)
	}

	started.Wait()
	var topology cluster.Members
	for _, c := range members {
		host, port, err := c.ActorSystem.GetHostPort()
		if err != nil {
			t.Fatal(err)
		}
		topology = append(topology, &cluster.Member{Id: c.ActorSystem.ID, Host: host, Port: int32(port), Kinds: c.GetClusterKinds()})
	}

	for _, c := range append(members, client) {
		c.MemberList.UpdateClusterTopology(topology)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()

	report, err := run(ctx, client)
	if err != nil {
		t.Fatalf("after %q: %v", report, err)
	}
	return report
}

func TestSameAsProtoActorCluster(t *testing.T) {
	slowtest.Skip(t)
	run := func(ctx context.Context, c *cluster.Cluster) ([]string, error) {
		played, playErr := play(ctx, c)
		followed, followErr := followSpectator(ctx, c)
		return append(played, followed...), errors.Join(playErr, followErr, ctx.Err())
	}

	members, client := grain.New(kinds, spectators), grain.New().Remote("Player", "Raffle", "spectator")
	members.ActivationPIDs = true
	if got, want := playOnHoldfast(t, members, client, run), playOnProtoActor(t, run); !slices.Equal(got, want) {
		t.Errorf("got %q on Holdfast, and %q on Proto.Actor's cluster", got, want)
	}
}

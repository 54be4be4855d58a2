package main

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/cluster"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

// script uses a cluster, and reports what it has observed.
type script func(context.Context, *cluster.Cluster) ([]string, error)

// playOnHoldfast runs a script on a client of two members.
func playOnHoldfast(t *testing.T, members, client *grain.Grains, run script) (report []string) {
	configure := func(node int, c *holdfast.Config) {
		if node == 0 {
			c.Entities = client.Entities()
		}
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, StrictRetries: true, Entities: members.Entities(), Configure: configure}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), 2*time.Minute)
		defer cancel()

		var err error
		report, err = run(ctx, client.Cluster(c.Node(0)))
		if err != nil {
			c.Fatal(err)
		}
		time.Sleep(2 * time.Second) // for Proto.Actor's log throttle

		for name, stats := range c.Node(0).Stats() {
			if stats.Running > 0 {
				c.Errorf("the client hosts %d shards of %s", stats.Running, name)
			}
		}
	})
	return report
}

func TestPlay(t *testing.T) {
	want := []string{
		"news: the countdown has started",
		"ada gets ticket 1",
		"eve has only 0 points",
		"ben gets ticket 2",
		"ada gets ticket 3",
		"news: ben wins 30 points",
		"ben now has 55 points",
	}
	if got := playOnHoldfast(t, grain.New(kinds), grain.New().Remote("Player", "Raffle"), play); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

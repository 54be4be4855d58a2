//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// giveUpAfter is how long a shard is probed.
	giveUpAfter = 15 * time.Second
	// localPause is between two deposits at a node that is cut off.
	localPause = 50 * time.Millisecond
	// localCheck is how much longer than the limit a cut-off node is watched, so
	// that there is something to see.
	localCheck = 500 * time.Millisecond
)

// strikes does faults in turn, under light load. The first row gets how soon the shards of the nodes
// that were hit are served, the second one how soon these nodes refuse all commands.
func strikes(kinds ...nemesis.Kind) func(context.Context, *cluster, []*result) error {
	return func(ctx context.Context, c *cluster, rows []*result) error {
		load, err := startLoad(ctx, c.Fleet, lightLoad)
		if err != nil {
			return err
		}
		defer load.end()
		for i := range rows[0].row.repetitions(c.repetitions) {
			if err := errors.Join(c.strike(ctx, kinds[i%len(kinds)], rows), c.Repair(ctx)); err != nil {
				return err
			}
		}
		return nil
	}
}

// strike injects one fault and measures the recovery. If the fault hits all nodes, the time counts from its end.
func (c *cluster) strike(ctx context.Context, k nemesis.Kind, rows []*result) error {
	nodes := c.Live()
	owners, err := c.Owners(ctx, nodes[0])
	if err != nil {
		return err
	}

	owned := func(by ...*fleet.Node) (shards []int) {
		for shard, owner := range owners {
			if slices.Contains(by, owner) {
				shards = append(shards, shard)
			}
		}
		return shards
	}
	measure := func(at time.Time, by, of []*fleet.Node) error {
		took, err := c.measureRecovery(ctx, by, owned(of...), at)
		rows[0].values = append(rows[0].values, took)
		c.log.InfoContext(ctx, "served", slog.String("row", rows[0].row.name), slog.String("fault", string(k)), slog.String("first", of[0].Name), slog.Int("nodes", len(of)), slog.Duration("after", took))
		return err
	}

	hitAll := false
	err = nemesis.Strike(ctx, c, k, rand.Uint64(), func(ctx context.Context, names []string) error {
		at := time.Now()
		isHit := func(n *fleet.Node) bool { return slices.Contains(names, n.Name) }
		others := slices.DeleteFunc(slices.Clone(nodes), isHit)
		hitAll = len(others) == 0
		if hitAll {
			trait, _ := nemesis.TraitOf(k)
			wait.Sleep(ctx, trait.Lasts)
			return nil
		}

		hit := slices.DeleteFunc(slices.Clone(nodes), func(n *fleet.Node) bool { return !isHit(n) })
		var refusing errgroup.Group
		if len(rows) > 1 {
			refusing.Go(func() error { return c.measureRejection(ctx, at, hit, owned, rows[1]) })
		}
		return errors.Join(measure(at, others, hit), refusing.Wait())
	})
	if err != nil || !hitAll {
		return err
	}

	at := time.Now()
	if k == nemesis.LoseAll {
		if err := c.startOthers(ctx, 2*rows[0].row.worst); err != nil {
			return err
		}
		return errors.Join(measure(at, c.Live(), nodes), c.Scale(ctx, c.Config.Nodes))
	}

	err = measure(at, nodes, nodes)
	if slices.ContainsFunc(nodes, (*fleet.Node).Ended) {
		rows[0].addFailures(map[string]int{"a process ended because of the pause": 1})
	}
	return err
}

// startOthers starts some nodes, one or more, in the place of all that are lost.
func (c *cluster) startOthers(ctx context.Context, within time.Duration) error {
	wanted := c.Config.Nodes
	defer func() { c.Config.Nodes = wanted }()
	c.Config.Nodes = 1 + rand.IntN(wanted)
	if err := c.Launch(ctx); err != nil {
		return err
	}
	return fleet.Until(ctx, within, c.Settled)
}

// measureRecovery puts money into one account of each shard, at the given nodes in turn, and
// returns how long after a time the last one was acknowledged.
func (c *cluster) measureRecovery(ctx context.Context, nodes []*fleet.Node, shards []int, since time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, giveUpAfter)
	defer cancel()
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		took   []time.Duration
		missed int
		why    error
	)
	for i, shard := range shards {
		wg.Go(func() {
			err := depositUntilAcked(ctx, c.client, nodes, i, shard)
			now := time.Now()
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				missed, why = missed+1, fmt.Errorf("shard %d: %w", shard, err)
				return
			}
			took = append(took, now.Sub(since))
		})
	}

	wg.Wait()
	if missed > 0 {
		return time.Since(since), fmt.Errorf("%d of %d shards have not been served within %v, for example %w", missed, len(shards), giveUpAfter, why)
	}
	slices.Sort(took)
	c.log.DebugContext(ctx, "served", slog.Duration("first", took[0]), slog.Duration("median", report.Quantile(took, .5)), slog.Duration("last", took[len(took)-1]))
	return took[len(took)-1], nil
}

// measureRejection puts money into the own shards of nodes that were cut off at a time, inside of their tasks,
// and notes when the last of them began to refuse it.
func (c *cluster) measureRejection(ctx context.Context, at time.Time, nodes []*fleet.Node, owned func(...*fleet.Node) []int, r *result) error {
	limit := r.row.worst
	var mu sync.Mutex
	var slowest time.Duration
	var asking errgroup.Group
	for _, n := range nodes {
		client, err := newClient(c.Fleet, lightLoad, n.Task.Dial)
		if err != nil {
			return err
		}
		asking.Go(func() error {
			var deposits sync.WaitGroup
			shards := owned(n)
			for i := 0; time.Since(at) < limit+localCheck && wait.Sleep(ctx, localPause); i++ {
				deposits.Go(func() { client.Deposit(ctx, accountOf()[shards[i%len(shards)]], "", chaos.Endpoint{Addr: n.API()}) })
			}
			deposits.Wait()
			stopped, err := rejectionStart(client.Records(), at.Sub(client.Began()), limit)
			mu.Lock()
			defer mu.Unlock()
			slowest = max(slowest, stopped)
			if err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
			return nil
		})
	}

	err := asking.Wait()
	r.values = append(r.values, slowest)
	return err
}

// rejectionStart returns when a partitioned node started rejecting all commands. It returns an error if the node did
// not reject them after limit. at is the time of the partition.
func rejectionStart(all []load.Record, at, limit time.Duration) (time.Duration, error) {
	var stopped time.Duration
	counted, wrong := 0, map[string]int{}
	for _, r := range all {
		begun := r.Due - at
		switch {
		case r.Class == load.OK:
			stopped = max(stopped, r.Done-at)
		case r.Class != load.Failed || r.Error != "503 unavailable":
			stopped = max(stopped, begun)
			if begun > limit {
				wrong[string(r.Class)+": "+r.Error]++
			}
		case begun > limit:
			counted++
		}
	}

	switch {
	case len(wrong) > 0:
		return stopped, fmt.Errorf("commands after %v were not refused with 503 unavailable, but: %v", limit, wrong)
	case counted == 0:
		return stopped, fmt.Errorf("no command was refused after %v", limit)
	}
	return stopped, nil
}

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// restFor is how long the load runs before the first fault, to compare with.
const restFor = 3 * time.Second

// moveOne orders one shard to another node.
func moveOne(ctx context.Context, c *cluster, rows []*result) error {
	for range c.repetitions {
		if err := c.measureMoves(ctx, 1, rows[0], func(watched []int, owners []*fleet.Node) error {
			shard := watched[0]
			others := c.Except(owners[shard])
			to := others[rand.IntN(len(others))]
			if err := c.Move(ctx, shard, to); err != nil {
				return err
			}
			return fleet.Until(ctx, fleet.SettleWithin, func(ctx context.Context) error {
				now, err := c.Owners(ctx, to)
				if err == nil && now[shard] != to {
					err = fmt.Errorf("shard %d is on %s, not on %s", shard, now[shard].Name, to.Name)
				}
				return err
			})
		}); err != nil {
			return err
		}
	}
	return nil
}

// leaveAndJoin tells a node to leave, and then has another one join.
func leaveAndJoin(ctx context.Context, c *cluster, rows []*result) error {
	for range c.repetitions {
		victim, err := c.Choose(ctx, false)
		if err != nil {
			return err
		}
		if err := c.measureMoves(ctx, 3, rows[0], func([]int, []*fleet.Node) error { return c.Stop(ctx, victim.Name) }); err != nil {
			return err
		}
		if err := c.measureMoves(ctx, 3, rows[1], func([]int, []*fleet.Node) error { return c.Settle(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// measureMoves puts money into some shards of each node all the time while something happens, and notes
// for each of those that moved the longest that a deposit took.
func (c *cluster) measureMoves(ctx context.Context, each int, r *result, happens func(watched []int, owners []*fleet.Node) error) error {
	owners, err := c.Owners(ctx, c.Live()[0])
	if err != nil {
		return err
	}
	var shards []int
	seen := map[*fleet.Node]int{}
	for _, shard := range rand.Perm(len(owners)) {
		if owner := owners[shard]; seen[owner] < each {
			seen[owner]++
			shards = append(shards, shard)
		}
	}

	load, err := startWatch(ctx, c.Fleet, shards)
	if err != nil {
		return err
	}
	wait.Sleep(ctx, restFor/3)
	at := time.Now()
	err = happens(shards, owners)
	load.end()
	if err != nil {
		return err
	}

	now, err := c.Owners(ctx, c.Live()[0])
	if err != nil {
		return err
	}
	all := load.since(at)
	r.addFailures(failures(all))
	worst := map[string]time.Duration{}
	for _, one := range all {
		worst[one.Account] = max(worst[one.Account], one.Latency())
	}

	for _, shard := range shards {
		if now[shard] != owners[shard] {
			r.values = append(r.values, worst[accountOf()[shard]])
		}
	}
	c.log.InfoContext(ctx, "moved", slog.String("row", r.row.name), slog.Duration("took", time.Since(at)), slog.Int("requests", len(all)), slog.Any("worst", worst))
	return nil
}

// replaceVoters stops the oldest node and starts another at once, and measures the
// longest time without an acknowledged deposit until all is settled. It goes through whole
// rounds, so that all voters of the first one are gone at the end of it.
func replaceVoters(ctx context.Context, c *cluster, rows []*result) error {
	r := rows[0]
	load, err := startLoad(ctx, c.Fleet, busyLoad)
	if err != nil {
		return err
	}
	defer load.end()

	for len(r.values) < c.repetitions || len(r.values)%c.Config.Nodes != 0 {
		victim := c.Live()[0]
		at, err := victim.Signal(syscall.SIGTERM)
		if err != nil {
			return err
		}
		if _, err := c.Add(ctx, victim.Task.Zone); err != nil {
			return err
		}

		err = errors.Join(victim.Wait(ctx), c.Settle(ctx))
		all := load.since(at)
		gap := longestGap(all)
		r.values = append(r.values, gap)
		r.addFailures(failures(all))
		c.log.InfoContext(ctx, "voter replaced", slog.String("node", victim.Name), slog.Duration("took", time.Since(at)), slog.Int("requests", len(all)), slog.Duration("gap", gap))
		if err != nil {
			return err
		}
	}
	return nil
}

// rollAll replaces every node by one of the next version, as ECS does: a new one is
// ready before an old one is told to stop. It goes on until as many are replaced as asked for.
func rollAll(ctx context.Context, c *cluster, rows []*result) error {
	r := rows[0]
	load, err := startLoad(ctx, c.Fleet, busyLoad)
	if err != nil {
		return err
	}
	defer load.end()

	began := time.Now()
	wait.Sleep(ctx, restFor)
	usual := report.Quantile(latencies(load.since(began)), .5)
	for len(r.values) < c.repetitions {
		c.Version++
		began := time.Now()
		for _, old := range c.Live() {
			at := time.Now()
			n, err := c.Add(ctx, old.Task.Zone)
			if err != nil {
				return err
			}
			if err := fleet.Until(ctx, fleet.SettleWithin, func(ctx context.Context) error { return c.Get(ctx, n, "/ready", new(any)) }); err != nil {
				return fmt.Errorf("%s is not ready: %w", n.Name, err)
			}
			if err := c.Stop(ctx, old.Name); err != nil {
				return err
			}
			all := load.since(at)
			slow := report.Quantile(latencies(all), .999)
			r.values = append(r.values, slow-usual)
			c.log.InfoContext(ctx, "rolled", slog.String("node", old.Name), slog.Duration("took", time.Since(at)), slog.Int("requests", len(all)), slog.Duration("p99_9", slow))
		}

		err := c.Settle(ctx)
		all := load.since(began)
		r.addFailures(failures(all))
		took := latencies(all)
		r.notes = append(r.notes, fmt.Sprintf("%d nodes in %v, %d deposits: median %v, p99 %v, p99.9 %v, worst %v; at rest the median is %v", len(c.Live()), round(time.Since(began)),
			len(all), round(report.Quantile(took, .5)), round(report.Quantile(took, .99)), round(report.Quantile(took, .999)), round(report.Quantile(took, 1)), round(usual)))
		if err != nil {
			return err
		}
	}
	return nil
}

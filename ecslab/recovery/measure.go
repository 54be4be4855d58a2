//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/dev/lab/database"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
)

// lab is what all measurements use.
type lab struct {
	options

	net   *vpc.VPC
	nodes fleet.Config // what those of all clusters share
	log   *slog.Logger
}

// cluster is one that is measured.
type cluster struct {
	*fleet.Fleet
	*lab

	client *load.Load // for single deposits
}

// measurement fills some rows, on a cluster that is whole before and after it.
type measurement struct {
	rows []string
	do   func(ctx context.Context, c *cluster, rows []*result) error
}

// plan is what is measured on one cluster.
type plan struct {
	cluster, profile string
	nodes            int
	measurements     []measurement
}

// plans are all.
func plans() []plan {
	cut := strikes(nemesis.Vanish, nemesis.CutZone, nemesis.CutLeader)
	return []plan{
		{"bank", "default", 5, []measurement{
			{[]string{"kill"}, strikes(nemesis.Kill)},
			{[]string{"kill-leader"}, strikes(nemesis.KillLeader)},
			{[]string{"cut", "refuse"}, cut},
		}},
		{"fast", "fast", 5, []measurement{{[]string{"cut-fast", "refuse-fast"}, cut}}},
		{"orderly", "default", 5, []measurement{
			{[]string{"move"}, moveOne},
			{[]string{"leave", "join"}, leaveAndJoin},
			{[]string{"voters"}, replaceVoters},
			{[]string{"rolling"}, rollAll},
		}},
		{"trio", "default", 3, []measurement{{[]string{"trio"}, strikes(nemesis.Kill, nemesis.KillLeader)}}},
		{"pair", "default", 2, []measurement{
			{[]string{"pair"}, strikes(nemesis.Kill, nemesis.KillLeader)},
			{[]string{"pair-cut"}, strikes(nemesis.LoseHost)},
		}},
		{"survivor", "default", 5, []measurement{{[]string{"survivor"}, strikes(nemesis.KillMost)}}},
		{"outage", "default", 3, []measurement{
			{[]string{"pause"}, strikes(nemesis.PauseAll)},
			{[]string{"restart"}, strikes(nemesis.LoseAll)},
		}},
	}
}

// measureAll measures all rows that are wanted. What fails on one cluster does not
// keep the others from being measured.
func (l *lab) measureAll(ctx context.Context, s *sheet) error {
	var errs []error
	for _, p := range plans() {
		p.measurements = slices.DeleteFunc(p.measurements, func(m measurement) bool { return !s.wants(m.rows...) })
		if len(p.measurements) == 0 {
			continue
		}
		began := time.Now()
		if err := l.measurePlan(ctx, p, s); err != nil {
			errs = append(errs, fmt.Errorf("on cluster %s: %w", p.cluster, err))
		}
		l.log.InfoContext(ctx, "measured", slog.String("cluster", p.cluster), slog.Duration("took", time.Since(began)))
	}
	return errors.Join(errs...)
}

// measurePlan does the measurements of a plan on its cluster, which is destroyed afterwards.
func (l *lab) measurePlan(ctx context.Context, p plan, s *sheet) (err error) {
	cfg := l.nodes
	cfg.Name, cfg.Profile, cfg.Nodes = p.cluster, p.profile, p.nodes
	if l.postgres { // a store belongs to one cluster
		server, err := database.Start(ctx, l.net, cfg.Logs)
		if err != nil {
			return err
		}
		defer server.Stop() //nolint:errcheck // its data is in memory
		cfg.Store = server.URL()
	}

	c := &cluster{Fleet: fleet.New(l.net, l.log, cfg), lab: l}
	defer func() { err = errors.Join(err, c.Destroy(context.WithoutCancel(ctx))) }()
	if c.client, err = newClient(c.Fleet, lightLoad, nil); err != nil {
		return err
	}
	if err := c.Form(ctx); err != nil {
		return err
	}

	atRest, err := c.measureAtRest(ctx)
	if err != nil {
		return err
	}
	first := s.resultOf(p.measurements[0].rows[0])
	first.notes = append(first.notes, fmt.Sprintf("asking all shards of a node at once takes %v when nothing is wrong", round(atRest)))
	for _, m := range p.measurements {
		var rows []*result
		for _, name := range m.rows {
			r := s.resultOf(name)
			r.atRest = atRest
			rows = append(rows, r)
		}
		if err := m.do(ctx, c, rows); err != nil {
			return fmt.Errorf("%s, after %d values: %w", m.rows[0], len(rows[0].values), err)
		}
	}
	return nil
}

// measureAtRest measures the baseline by running measureRecovery multiple times without a fault.
func (c *cluster) measureAtRest(ctx context.Context) (time.Duration, error) {
	nodes := c.Live()
	shards, err := c.Owned(ctx, nodes[1], nodes[0])
	if err != nil {
		return 0, err
	}
	var took []time.Duration
	for range 5 {
		one, err := c.measureRecovery(ctx, nodes[1:], shards, time.Now())
		if err != nil {
			return 0, err
		}
		took = append(took, one)
	}
	slices.Sort(took)
	return report.Quantile(took, .5), nil
}

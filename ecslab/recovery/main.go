//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
)

type options struct {
	repetitions int
	rows        string
	starved     bool
	postgres    bool
	burn        bool
	factor      float64
	level       slog.Level
}

func main() {
	var o options
	flag.IntVar(&o.repetitions, "repetitions", 10, "how often each row is measured")
	flag.StringVar(&o.rows, "rows", "", "names of the rows to measure, with commas between; default: all")
	flag.BoolVar(&o.starved, "starved", false, "instead of the rows: no leader changes while each node has a quarter of a CPU and is busy")
	flag.BoolVar(&o.postgres, "postgres", false, "keep the journal in a PostgreSQL server of the lab, not in SQLite")
	flag.Float64Var(&o.factor, "factor", 2, "fail when a worst value is over this many times its target and what the machine needs at rest")
	flag.TextVar(&o.level, "level", slog.LevelInfo, "of the log: debug tells more of each fault")
	flag.BoolVar(&o.burn, "burn", false, "only burn CPU (what -starved runs beside each node)")
	fleet.Main(".bin/recovery-logs", o.check, o.measure)
}

func (o *options) check() error {
	if o.burn {
		burn()
	}
	if o.repetitions < 1 || o.factor < 1 {
		return errors.New("-repetitions and -factor must be at least 1")
	}
	_, err := newSheet(o.rows)
	return err
}

func (o *options) measure(ctx context.Context, network *vpc.VPC, cfg fleet.Config) error {
	l := &lab{options: *o, net: network, nodes: cfg, log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: o.level}))}
	l.raiseCPUPriority(ctx)
	if o.starved {
		return l.starve(ctx)
	}

	wanted, err := newSheet(o.rows)
	if err != nil {
		return err
	}
	err = l.measureAll(ctx, wanted)
	text := table(wanted.results)
	fmt.Print("\n", text)
	err = errors.Join(err, os.WriteFile(filepath.Join(cfg.Logs, "table.md"), []byte(text), 0o644))
	for _, r := range wanted.results {
		for _, p := range r.problems(o.factor, o.repetitions) {
			err = errors.Join(err, errors.New(p))
		}
	}
	return err
}

// raiseCPUPriority takes the CPU before others who use the machine. Without cgroups they
// disturb the figures.
func (l *lab) raiseCPUPriority(ctx context.Context) {
	q, err := task.NewQuota("lab", 0)
	if err == nil {
		err = q.Add(os.Getpid()) // and with it all that it starts
	}
	if err != nil {
		l.log.WarnContext(ctx, "others who use this machine disturb the figures", slog.Any("err", err))
	}
}

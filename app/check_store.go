package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

const (
	checkStoreName = "check-store"
	// exitFindings lets a pipeline distinguish data that does not fit from an unreachable store.
	exitFindings = 3
)

// checkStoreFlags are the flags of check-store.
type checkStoreFlags struct {
	Store    string `arg:"--store,env:HOLDFAST_STORE" help:"URL of the journal, or of a standby or backup. Required."`
	Cluster  string `arg:"--cluster,env:HOLDFAST_CLUSTER" help:"Name of the cluster. Default: the name set by the program."`
	Accept   keys   `arg:"--accept" help:"Keys of intended findings, separated by commas."`
	Percent  int    `arg:"--percent" default:"100" help:"Share of the entities to read. All workflows are read."`
	Parallel int    `arg:"--parallel" default:"4" help:"Number of entities that are read concurrently."`
	Setup    bool   `arg:"--setup" help:"Call the program's Setup with an empty in-memory journal, to get the types that it declares."`
	Details  bool   `arg:"--details" help:"Print up to three entity IDs for each finding."`
}

// keys is like [List], but a repeated flag adds to the previous values.
type keys []string

// UnmarshalText implements [encoding.TextUnmarshaler].
func (k *keys) UnmarshalText(text []byte) error {
	*k = append(*k, splitList(text, ",\r\n")...)
	return nil
}

// checkStoreCommands returns check-store, unless the program has its own command with that name.
func (p Program) checkStoreCommands() []command {
	if slices.ContainsFunc(p.Commands, func(c Command) bool { return c.Name == checkStoreName }) {
		return nil
	}
	f := &checkStoreFlags{}
	c := command{checkStoreName, "Check that this program fits the data in a store, without changing it.", []any{f, p.Flags}, f.run}
	if c.validate() != nil { // the names collide, so the program's flags come from their variables and defaults
		c.flags = []any{f}
		c.run = func(ctx context.Context, in *invocation) error {
			if _, err := p.parse(command{name: checkStoreName, flags: []any{p.Flags}}, nil, in.stdout); err != nil && f.Setup {
				return err
			}
			return f.run(ctx, in)
		}
	}
	return []command{c}
}

func (f *checkStoreFlags) run(ctx context.Context, in *invocation) error {
	if f.Percent < 1 || f.Percent > 100 || f.Parallel < 1 {
		return Usagef("--percent must be from 1 to 100, and --parallel at least 1; got %d and %d", f.Percent, f.Parallel)
	}
	if f.Store == "" {
		return Usagef("--store is required")
	}
	if err := open.Check(f.Store); err != nil {
		return Usagef("--store: %w", err)
	}
	cfg := in.program.Config
	cfg.Cluster = cmp.Or(f.Cluster, cfg.Cluster)
	return in.runUntilKilled(func() error {
		env := &Env{Config: &cfg, checked: f.Store}
		return errors.Join(f.check(ctx, in, env), env.close())
	})
}

func (f *checkStoreFlags) check(ctx context.Context, in *invocation, env *Env) error {
	if f.Setup {
		if err := in.program.setUpInMemory(ctx, env); err != nil {
			return err
		}
	}

	cfg := *env.Config
	if len(cfg.Entities) == 0 {
		return Usagef("the program has no entity types: if Setup declares them, add --setup")
	}
	store, err := open.ForReading(ctx, f.Store)
	if err != nil {
		return fmt.Errorf("opening the journal %s: %w", open.Name(f.Store), err)
	}

	env.Defer(store.Close)
	cfg.Journal = store
	err = holdfast.CheckStore(ctx, cfg, holdfast.CheckOptions{Output: in.stdout, Accept: f.Accept, Percent: f.Percent, Parallel: f.Parallel, Details: f.Details})
	if errors.Is(err, holdfast.ErrStoreMismatch) {
		return &exitError{exitFindings, err}
	}
	return err
}

// setUpInMemory calls the hooks as serve does with --journal memory, so that they cannot change the store.
func (p Program) setUpInMemory(ctx context.Context, env *Env) error {
	cfg := env.Config
	cfg.Entities, cfg.HTTP, cfg.Logger = slices.Clone(cfg.Entities), new(*cmp.Or(cfg.HTTP, &holdfast.HTTP{})), slog.New(slog.DiscardHandler)
	if p.Check != nil {
		if err := p.Check(cfg); err != nil {
			return Usagef("%w", err)
		}
	}
	cfg.Journal, cfg.OpenJournal = memory.New(), nil
	env.Defer(cfg.Journal.Close)
	if p.Setup == nil {
		return nil
	}
	return p.Setup(ctx, env)
}

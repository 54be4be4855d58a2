package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/projection"
	catalog "github.com/holdfast-go/holdfast/problems"
)

const (
	// viewPoll is the interval at which an import checks the progress of a view.
	viewPoll = 500 * time.Millisecond
	// viewAttempts is how often a view may fail at one event before the import stops waiting for it.
	viewAttempts = 5
)

// importFlags are the standard flags of a command with [Command.Import].
type importFlags struct {
	Store   string `arg:"--store,required,env:HOLDFAST_STORE" help:"URL of the journal to import into."`
	Cluster string `arg:"--cluster,env:HOLDFAST_CLUSTER" help:"Name of the cluster. Default: the name set by the program."`
}

// runImport is a command with [Command.Import].
func (f *importFlags) runImport(ctx context.Context, in *invocation, c Command) (err error) {
	if err := open.Check(f.Store); err != nil {
		return Usagef("--store: %w", err)
	}
	p, cfg := in.program, in.program.Config
	cfg.Cluster = cmp.Or(f.Cluster, cfg.Cluster)
	cfg.Entities, cfg.HTTP = slices.Clone(cfg.Entities), new(*cmp.Or(cfg.HTTP, &holdfast.HTTP{}))
	cfg.Logger = slog.New(importLog{slog.NewTextHandler(in.stdout, &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: shortTime})})
	if p.Check != nil {
		if err := p.Check(&cfg); err != nil {
			return Usagef("%w", err)
		}
	}

	env := &Env{Config: &cfg, Store: f.Store}
	defer func() { err = errors.Join(err, env.close()) }()
	if err := openHeld(ctx, env); err != nil {
		return err
	}
	if p.Setup != nil {
		if err := p.Setup(ctx, env); err != nil {
			return err
		}
	}

	node, err := holdfast.Start(ctx, privateNode(cfg))
	if err != nil {
		return err
	}
	env.Defer(func() error { return node.Shutdown(context.WithoutCancel(ctx)) })
	if err := c.Import(ctx, node, in.stdout); err != nil {
		return fmt.Errorf("%w\nthe work stays held, and views may be incomplete: repeat the import until it succeeds", err)
	}

	for _, hosted := range node.Projections() {
		if err := completeView(ctx, node, hosted, in.stdout); err != nil {
			return fmt.Errorf("the events are imported, but a view is incomplete: %w", err)
		}
	}
	_, err = fmt.Fprintln(in.stdout, "the work is held: after the last import, run 'holdfast journal resume STORE' and start the service")
	return err
}

// importLog omits the problem work-held, which the import has caused on purpose.
type importLog struct{ slog.Handler }

// WithAttrs implements slog.Handler.
func (l importLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return importLog{l.Handler.WithAttrs(attrs)}
}

// Handle implements slog.Handler.
func (l importLog) Handle(ctx context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		if attr.Equal(slog.String("problem", string(catalog.WorkHeld))) {
			return nil
		}
	}
	return l.Handler.Handle(ctx, r)
}

// openHeld opens env.Store as the journal, and holds its work.
func openHeld(ctx context.Context, env *Env) error {
	store, err := open.Open(ctx, env.Store, open.Config{Create: true, Logger: env.Config.Logger})
	if err != nil {
		return fmt.Errorf("opening the journal %s: %w", open.Name(env.Store), err)
	}
	env.Config.Journal, env.Config.OpenJournal = store, nil
	env.Defer(store.Close)

	err = archive.Hold(ctx, store)
	if errors.Is(err, archive.ErrAlive) {
		return fmt.Errorf("nothing was imported, because a cluster is running on %s: stop all its nodes first", open.Name(env.Store))
	}
	return err
}

// privateNode returns the configuration of a node that hosts all entity types alone, on free loopback ports.
func privateNode(cfg holdfast.Config) holdfast.Config {
	cfg.Discovery, cfg.Bootstrap, cfg.HTTP, cfg.Roles = nil, bootstrap.Settings{}, nil, nil
	cfg.Host, cfg.BindHost, cfg.ClusterPort, cfg.ManagementPort = loopback, loopback, -1, -1
	for _, e := range cfg.Entities {
		if e != nil && e.Definition().Role != "" && !slices.Contains(cfg.Roles, e.Definition().Role) {
			cfg.Roles = append(cfg.Roles, e.Definition().Role)
		}
	}
	return cfg
}

// completeView rebuilds a view if it has a defect, and waits until it has caught up. It ignores reactions, which are held.
func completeView(ctx context.Context, node *holdfast.Node, hosted projection.Hosted, stdout io.Writer) error {
	view, isManaged := hosted.(projection.Managed)
	if _, isReaction := hosted.(projection.ManagedReaction); isReaction || !isManaged {
		return nil
	}

	status, err := view.Status(ctx)
	if err == nil && status.Defect != "" && status.Defect != projection.Rebuilding {
		_, _ = fmt.Fprintf(stdout, "rebuilding the view %s, which %s\n", view.Name(), status.Defect.Explain())
		err = view.Rebuild(ctx, projection.AdminOptions{Router: node})
	}
	if err != nil {
		return err
	}

	for {
		status, err := view.Status(ctx)
		if err != nil {
			return err
		}
		for _, stuck := range status.Stuck() {
			if stuck.Stuck.Attempts >= viewAttempts {
				return stuck
			}
		}
		if behind, more, _ := status.Behind(); behind == 0 && !more && !status.Building() {
			return nil
		}

		if !wait.Sleep(ctx, viewPoll) || node.Err() != nil {
			return cmp.Or(ctx.Err(), node.Err())
		}
	}
}

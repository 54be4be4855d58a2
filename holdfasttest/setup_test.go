package holdfasttest

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestSetupCreatesViewForEachRun(t *testing.T) {
	slowtest.Skip(t)
	items := persistence.NewType("item", func(_, n int) int { return n })
	set := persistence.Handle(items, "set", func(_, n int) ([]int, error) { return []int{n}, nil }, func(n int) int { return n })
	var db *sql.DB
	var list *projection.Projection[int, *sql.Tx]
	cfg := Config{Nodes: 1, Entities: []sharding.Entity{items}, Setup: func(ctx context.Context, env *Env) (err error) {
		var view *projection.SQL
		db, view, err = env.OpenView(ctx)
		list = projection.New(projection.Config[int, *sql.Tx]{
			Name: "list", Source: items, View: view, Schema: []string{`CREATE TABLE item (n INTEGER)`},
			Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[int]) error {
				_, err := tx.ExecContext(ctx, `INSERT INTO item VALUES ($1)`, e.Event)
				return err
			},
		})
		env.Config.Entities = append(env.Config.Entities, list)
		return err
	}}
	Run(t, cfg, func(c *Cluster) {
		ctx, sum := c.Context(), 0
		_, err := set.Ask(ctx, c, "a", 7)
		if err = errors.Join(err, list.Await(ctx, c.Node(0), "a"), db.QueryRowContext(ctx, `SELECT sum(n) FROM item`).Scan(&sum)); err != nil || sum != 7 {
			c.Errorf("got %d, %v, want 7", sum, err)
		}
	})
	if db.PingContext(t.Context()) == nil {
		t.Error("got an open database after the run, want it closed")
	}
	if got := (Config{Entities: []sharding.Entity{items, list}}).describeSharedViews(); !strings.Contains(got, `"list"`) || cfg.describeSharedViews() != "" {
		t.Errorf("got the hints %q and %q, want one only for the shared view", got, cfg.describeSharedViews())
	}
}

func TestSetupFailure(t *testing.T) {
	for _, setupErr := range []error{nil, errors.New("no fixture")} {
		got := runOnce(t, Config{Nodes: 1, Setup: func(_ context.Context, env *Env) error {
			env.Defer(func() error { return errors.New("no cleanup") })
			return setupErr
		}}, 1, func(*Cluster) {})
		if !strings.Contains(got, "no cleanup") || strings.Contains(got, "no fixture") != (setupErr != nil) {
			t.Errorf("Setup returns %v: got %q, want all errors", setupErr, got)
		}
	}
}

package main

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/sharding"
)

// work meters the rows of the service's table jobs (id, customer, units), on a node that hosts no entities.
func work(ctx context.Context, cfg holdfast.Config, db *sql.DB) error {
	cfg.Roles = []string{"worker"}
	cfg.Entities = []sharding.Entity{meters}
	cfg.Bootstrap.JoinOnly = true
	node, err := holdfast.Start(ctx, cfg)
	if err != nil {
		return err
	}

	for {
		select {
		case <-ctx.Done():
			return node.Shutdown(context.WithoutCancel(ctx))
		case <-node.Done():
			return node.Err()
		case <-time.After(100 * time.Millisecond):
			if err := meterJob(ctx, db, node); err != nil && !errors.Is(err, sql.ErrNoRows) {
				cfg.Logger.WarnContext(ctx, "job will be retried", slog.Any("error", err))
			}
		}
	}
}

func meterJob(ctx context.Context, db *sql.DB, node *holdfast.Node) error {
	var job, customer string
	var units int
	if err := db.QueryRowContext(ctx, `SELECT id, customer, units FROM jobs LIMIT 1`).Scan(&job, &customer, &units); err != nil {
		return err
	}
	_, err := record.Ask(sharding.CommandID(ctx, job), node, customer, units)
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, `DELETE FROM jobs WHERE id = $1`, job)
	return err
}

//go:build !holdfast_noaws

package app

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/bootstrap/ecstask"
	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
)

// readTask returns the ECS task in which the process runs, if any.
func readTask(ctx context.Context) (task platform.Task, found bool, err error) {
	task, err = ecstask.Read(ctx)
	if errors.Is(err, ecstask.ErrNotECS) {
		return task, false, nil
	}
	return task, err == nil, err
}

func awsCommands() []command {
	c := &createTable{}
	return []command{{"create-table", "Create the DynamoDB table for a journal.", []any{c}, c.run}}
}

// createTable is the command that creates the table for 'serve --store dynamodb://…'.
type createTable struct {
	Store string `arg:"positional,required,env:HOLDFAST_STORE" placeholder:"STORE" help:"URL of the journal, such as dynamodb://table?region=eu-central-1."`
	Read  int64  `arg:"--read" help:"Provisioned read units per second. Default: on demand."`
	Write int64  `arg:"--write" help:"Provisioned write units per second. Default: on demand."`
}

func (c *createTable) run(ctx context.Context, in *invocation) error {
	cfg, err := dynamodb.ParseURL(c.Store)
	if err != nil {
		return Usagef("%v", err)
	}
	capacity := dynamodb.Capacity{Read: c.Read, Write: c.Write}
	if err := capacity.Validate(); err != nil {
		return Usagef("--read and --write: %v", err)
	}

	created, err := dynamodb.CreateTable(ctx, cfg, capacity)
	if err != nil {
		return fmt.Errorf("creating table %s: %w", cfg.Table, err)
	}
	what := "already exists"
	if created {
		what = "was created"
	}
	_, err = fmt.Fprintf(in.stdout, "table %s %s\n", cfg.Table, what)
	return err
}

//go:build checkpoints

package main

import (
	"context"

	"github.com/holdfast-go/holdfast/workflow"
)

// checkpoint puts a value into the history that release 5 must ignore.
func checkpoint(ctx context.Context) error { return workflow.Checkpoint(ctx, workflow.Attempt(ctx)) }

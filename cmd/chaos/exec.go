package main

import (
	"context"
	"io"
	"os/exec"
	"time"
)

// awsExecutor uses ECS Exec through the aws command and its Session Manager plugin.
type awsExecutor struct{ region, cluster string }

// Execute implements onecs.Executor.
func (a awsExecutor) Execute(ctx context.Context, task, container, command string, output io.Writer) error {
	args := []string{"ecs", "execute-command", "--region", a.region, "--cluster", a.cluster, "--task", task}
	if container != "" {
		args = append(args, "--container", container)
	}
	cmd := exec.CommandContext(ctx, "aws", append(args, "--interactive", "--command", command)...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = output, output, 5*time.Second

	// The plugin needs no terminal, but it closes the session at the end of its input. The pipe stays open until ctx
	// is done or this process exits.
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}

	cmd.Cancel = func() error {
		_ = input.Close() // stops the plugin, which would outlive the aws command
		return cmd.Process.Kill()
	}

	return cmd.Run()
}

//go:build unix

// Provide sets up resources for a script or a test run, which concurrent runs do not share.
//
//	provide postgresql COMMAND...   runs the command with PGHOST and related variables set to a temporary server
//	provide ports N                 prints the first of N consecutive ports, and reserves them until its input is closed
//
// The server does not call fsync unless HOLDFAST_TEST_FSYNC is "on".
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
)

func main() {
	err := errors.New("usage: provide postgresql COMMAND... | ports N")
	switch args := os.Args[1:]; {
	case len(args) > 1 && args[0] == "postgresql":
		err = withPostgreSQL(args[1:])
	case len(args) == 2 && args[0] == "ports":
		err = holdPorts(args[1])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "provide:", err)
		os.Exit(1)
	}
}

func withPostgreSQL(command []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	server, err := pgtest.Start("fsync=" + cmp.Or(os.Getenv("HOLDFAST_TEST_FSYNC"), "off"))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(os.Environ(), server.Env()...), os.Stdin, os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	return errors.Join(cmd.Run(), server.Remove())
}

func holdPorts(count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return fmt.Errorf("the number of ports must be an integer; got %q", count)
	}
	first, release, err := porttest.Hold(n)
	if err != nil {
		return err
	}
	defer release()
	fmt.Println(first)
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

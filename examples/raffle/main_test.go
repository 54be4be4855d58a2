//go:build system

package main

import (
	"context"
	"errors"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestCommands runs the commands of the package comment. The member must exit cleanly on SIGTERM.
func TestCommands(t *testing.T) {
	program, ports := buildtest.Program(t, "examples/raffle"), porttest.Ports(t, 2)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()

	first := strconv.Itoa(ports[0])
	member := exec.CommandContext(ctx, program, "-first", first, "-port", first)
	member.Stderr = t.Output()
	if err := member.Start(); err != nil {
		t.Fatal(err)
	}

	out, err := exec.CommandContext(ctx, program, "-client", "-first", first, "-port", strconv.Itoa(ports[1])).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "ben now has 55 points") {
		t.Errorf("client: got %v and the output %s, want a complete raffle", err, out)
	}

	if err := errors.Join(member.Process.Signal(syscall.SIGTERM), member.Wait()); err != nil {
		t.Errorf("member: got %v, want a clean exit", err)
	}
}

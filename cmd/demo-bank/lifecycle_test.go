//go:build system && unix

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cmd/internal/demotest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// node starts serve as a process.
func node(t *testing.T, base int, flags ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(context.Background(), os.Args[0], append([]string{
		"serve", "--advertise=127.0.0.1", "--data=" + t.TempDir(), "--stable-margin=10ms", "--log-level=error",
		fmt.Sprintf("--api-addr=127.0.0.1:%d", base+101), fmt.Sprintf("--management-addr=127.0.0.1:%d", base+102),
		fmt.Sprintf("--cluster-addr=127.0.0.1:%d", base+120),
	}, flags...)...)
	cmd.Env = append(os.Environ(), testRole+"=node")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd
}

// status returns the HTTP status of a path, or 0 if the request fails.
func status(t *testing.T, port int, path string) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	got, _, _ := fetch(ctx, fmt.Sprintf("http://127.0.0.1:%d%s", port, path))
	return got
}

// await waits until a page has a status.
func await(t *testing.T, port int, path string, want int) {
	t.Helper()
	for deadline := time.Now().Add(waittest.Limit(t)); status(t, port, path) != want; {
		if time.Now().After(deadline) {
			t.Fatalf("port %d%s: got %d, want %d", port, path, status(t, port, path), want)
		}
	}
}

func TestAPIFollowsNodeLifecycle(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	base := demotest.FreeBase(t, 1)
	alone := node(t, base, fmt.Sprintf("--contact-points=127.0.0.1:%d,127.0.0.1:1", base+102)) // waits for a node that never comes
	await(t, base+102, "/alive", http.StatusOK)
	if got := status(t, base+102, "/ready"); got != http.StatusServiceUnavailable {
		t.Errorf("/ready before joining: got %d, want 503", got)
	}

	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", fmt.Sprintf("127.0.0.1:%d", base+101))
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("the API before joining: got %v, %v, want that the connection is refused", conn, err)
	}
	if err := alone.Process.Kill(); err != nil {
		t.Fatal(err)
	}

	base = demotest.FreeBase(t, 1)
	leaving := node(t, base, "--drain-idle=30s")
	await(t, base+102, "/ready", http.StatusOK)
	await(t, base+101, "/accounts/1", http.StatusOK) // its shard is placed
	if err := leaving.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}

	await(t, base+102, "/ready", http.StatusServiceUnavailable)
	if got := status(t, base+101, "/accounts/1"); got != http.StatusOK {
		t.Errorf("the API of a node that has just turned unready: got %d, want 200", got)
	}
}

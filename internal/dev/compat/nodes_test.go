//go:build system || compat || record

package compat

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// bin has the programs of this version that were built.
var bin struct {
	sync.Mutex

	dir string
}

func TestMain(m *testing.M) {
	// Most wait for processes, not for a processor.
	if err := flag.Set("test.parallel", "4"); err != nil { // -parallel replaces it
		panic(err)
	}
	code := m.Run()
	if err := os.RemoveAll(bin.dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// built returns the path of a program of this version.
func built(t *testing.T, program string) string {
	t.Helper()
	dependOnSources(t)
	bin.Lock()
	defer bin.Unlock()
	if bin.dir == "" {
		var err error
		if bin.dir, err = os.MkdirTemp("", "holdfast-compat-"); err != nil { //nolint:usetesting // other tests use them too
			t.Fatal(err)
		}
	}
	path := filepath.Join(bin.dir, program)
	if _, err := os.Stat(path); err != nil {
		build(t, root, program, path)
	}
	return path
}

// build makes a program of a checkout. 'go run' keeps in its cache what it links, 'go
// build' does not.
func build(t *testing.T, checkout, program, path string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "run", "-exec", "cp", "./cmd/"+program, path)
	cmd.Dir = checkout
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

// environment has nothing of the caller's settings. An emulator of AWS takes any key.
func environment() []string {
	return []string{
		"HOME=/", "TMPDIR=" + os.TempDir(), "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=emulator", "AWS_SECRET_ACCESS_KEY=emulator",
	}
}

// node is a process of a demo that serves.
type node struct {
	api, management string

	cmd   *exec.Cmd
	ready chan struct{} // closed when it says so
	done  chan struct{} // closed when it has ended, with err
	err   error

	mu  sync.Mutex
	log bytes.Buffer
}

// Write takes the log of the process.
func (n *node) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, _ = n.log.Write(p)
	select {
	case <-n.ready:
	default:
		if bytes.Contains(n.log.Bytes(), []byte("node is ready")) {
			close(n.ready)
		}
	}
	return len(p), nil
}

func (n *node) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.String()
}

// serve starts a node that forms a cluster of its own, and returns when it is ready.
func serve(t *testing.T, program string, args ...string) *node {
	t.Helper()
	return serveAt(t, porttest.Addrs(t, 3), program, args...)
}

// serveAt takes the addresses of API, management and cluster.
func serveAt(t *testing.T, addrs []string, program string, args ...string) *node {
	t.Helper()
	n := launch(t, addrs, program, args...)
	select {
	case <-n.ready:
	case <-n.done:
		t.Fatalf("the node has ended: %v", n.err)
	case <-time.After(waittest.Limit(t)):
		t.Fatal("waited in vain for the node to be ready")
	}
	return n
}

// launch starts a node and does not wait for it.
func launch(t *testing.T, addrs []string, program string, args ...string) *node {
	t.Helper()
	n := &node{api: "http://" + addrs[0], management: addrs[1], ready: make(chan struct{}), done: make(chan struct{})}
	n.cmd = exec.CommandContext(context.WithoutCancel(t.Context()), program, append([]string{
		"serve", "--api-addr=" + addrs[0], "--management-addr=" + addrs[1], "--cluster-addr=" + addrs[2],
		"--advertise=127.0.0.1", "--stable-margin=10ms", "--drain-idle=10ms",
	}, args...)...)
	n.cmd.Env, n.cmd.Stdout, n.cmd.Stderr = environment(), n, n
	if err := n.cmd.Start(); err != nil {
		t.Fatal(err)
	}

	go func() {
		n.err = n.cmd.Wait()
		close(n.done)
	}()
	t.Cleanup(func() {
		n.kill()
		if t.Failed() {
			t.Logf("log of %s:\n%s", n.management, n)
		}
	})
	return n
}

func (n *node) kill() {
	_ = n.cmd.Process.Kill() // it may have ended
	<-n.done
}

// stop ends the node in order.
func (n *node) stop(t *testing.T) {
	t.Helper()
	if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Fatal(err)
	}
	<-n.done
	if n.err != nil {
		t.Errorf("stopping a node: got %v, want status 0", n.err)
	}
}

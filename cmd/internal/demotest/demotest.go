// Package demotest runs the dev command of a demo in tests.
package demotest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/internal/cli/interrupt"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// Output is what a program has written; it can be waited for.
type Output struct {
	mu      sync.Mutex
	text    bytes.Buffer
	changed chan struct{}
	ended   bool
}

// NewOutput returns an empty one.
func NewOutput() *Output { return &Output{changed: make(chan struct{})} }

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	close(o.changed)
	o.changed = make(chan struct{})
	return o.text.Write(p)
}

// end says that nothing more comes, and why.
func (o *Output) end(err error) {
	_, _ = fmt.Fprintf(o, "dev has ended: %v\n", err)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ended = true
	close(o.changed)
	o.changed = make(chan struct{})
}

// String is all of it so far.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Find waits until the pattern occurs n times and returns what its last group
// captured, or what matched, each time.
func (o *Output) Find(t *testing.T, pattern string, n int) []string {
	t.Helper()
	re := regexp.MustCompile(pattern)
	timeout := time.After(waittest.Limit(t))
	for {
		o.mu.Lock()
		text, changed, ended := o.text.String(), o.changed, o.ended
		o.mu.Unlock()
		if m := re.FindAllStringSubmatch(text, -1); len(m) >= n {
			var found []string
			for _, s := range m {
				found = append(found, s[len(s)-1])
			}
			return found
		}

		if ended {
			t.Fatalf("no %q in the output: %s", pattern, text)
		}
		select {
		case <-changed:
		case <-timeout:
			t.Fatalf("no %q in the output: %s", pattern, text)
		}
	}
}

// Dev is a dev command that runs.
type Dev struct {
	Base int
	Out  *Output
	// Stop tells it to stop; Done then gets its error, once.
	Stop context.CancelFunc
	Done chan error

	journal string // path of the nodes' SQLite file
}

// Start runs dev with so many nodes on free ports, and ends it with the test, which
// then shows its output if it failed.
func Start(t *testing.T, p app.Program, nodes int, data string, flags ...string) *Dev {
	t.Helper()
	d := &Dev{Base: FreeBase(t, nodes), Out: NewOutput(), Done: make(chan error, 1), journal: filepath.Join(data, p.JournalFile)}
	var ctx context.Context
	ctx, d.Stop = context.WithCancel(context.WithoutCancel(t.Context())) // later cleanups, such as closing a browser, run first
	kill, ended := make(chan struct{}), make(chan struct{})
	args := append([]string{"dev", "--nodes", strconv.Itoa(nodes), "--base-port", strconv.Itoa(d.Base), "--data", data, "--replace-after=300ms"}, flags...)
	go func() {
		defer close(ended)
		err := Run(interrupt.WithKill(ctx, kill), p, d.Out, args...)
		d.Out.end(err)
		d.Done <- err
	}()
	t.Cleanup(func() {
		d.Stop()
		close(kill)
		<-ended
		if t.Failed() {
			t.Logf("output of dev:\n%s", d.Out)
		}
	})
	return d
}

// Run runs a command. If it fails, the error has its exit code and its message.
func Run(ctx context.Context, p app.Program, stdout io.Writer, args ...string) error {
	var stderr bytes.Buffer
	if code := p.Run(ctx, args, stdout, &stderr); code != 0 {
		return fmt.Errorf("exit code %d: %s", code, bytes.TrimSpace(stderr.Bytes()))
	}
	return nil
}

// Signal sends a signal to the process that a node has now; the first node is 1. It needs
// --verbose.
func (d *Dev) Signal(t *testing.T, node int, sig os.Signal) {
	t.Helper()
	p, err := os.FindProcess(d.pid(t, node))
	if err == nil {
		err = p.Signal(sig)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// pid returns the ID of a node's latest process.
func (d *Dev) pid(t *testing.T, node int) int {
	t.Helper()
	pids := d.Out.Find(t, fmt.Sprintf(`msg="node started" node=node-%d pid=(\d+)`, node), 1)
	pid, err := strconv.Atoi(pids[len(pids)-1])
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

// FreeBase returns a base port whose ports are free.
func FreeBase(t *testing.T, nodes int) int {
	t.Helper()
	return porttest.Row(t, 100*(nodes+1))
}

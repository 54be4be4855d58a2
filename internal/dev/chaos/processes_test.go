//go:build system && unix

package chaos_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// numNodes is how many nodes the bank has.
	numNodes = 3
	// requestTimeout bounds a request at the nodes. It is long, so that a slow machine
	// fails none, and shorter than the minute after which a node cuts the connection.
	requestTimeout = 50 * time.Second
	// linesKept is how many lines of output a test that fails shows.
	linesKept = 60
)

// bank is a running `demo-bank dev`: nodes on this machine, which are replaced when they
// end, behind a front door.
type bank struct {
	t     *testing.T
	bin   string
	data  string
	flags []string // of dev, besides those that all tests need
	env   []string
	base  int // port of the front door
	log   io.Writer

	cmd  *exec.Cmd
	done chan struct{} // closed when dev has ended and its output is read
	err  error         // of dev, when done is closed

	mu    sync.Mutex
	pids  map[int]int  // of the nodes that run, 1 to numNodes
	ready map[int]bool // as the front door sees them
	tail  []string     // the last lines without those that come in crowds
}

var (
	_ chaos.Killer  = (*bank)(nil)
	_ chaos.Stopper = (*bank)(nil)
	_ chaos.Pauser  = (*bank)(nil)
)

func newBank(t *testing.T, log io.Writer) *bank {
	t.Helper()
	touchSources(t)
	return &bank{
		t: t, bin: buildtest.Program(t, "cmd/demo-bank"), data: filepath.Join(t.TempDir(), "data"), base: porttest.Row(t, 100*(numNodes+1)), log: log,
	}
}

// touchSources reads all sources of the module, which the go command does not
// know that this test depends on: else it would show a result of older ones from
// its cache.
func touchSources(t *testing.T) {
	t.Helper()
	err := filepath.WalkDir("../../..", func(path string, d os.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && d.Name() != ".." && strings.HasPrefix(d.Name(), "."):
			return filepath.SkipDir
		case strings.HasSuffix(path, ".go") || d.Name() == "go.mod":
			_, err = os.ReadFile(path)
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatalf("reading the sources: %v", err)
	}
}

func (b *bank) addr(offset int) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(b.base+offset))
}

// Addresses of node i.
func (b *bank) management(i int) string { return b.addr(100*i + 2) }
func (b *bank) cluster(i int) string    { return b.addr(100*i + 20) }

// start starts dev. Whatever happens in the test, no process is left.
func (b *bank) start() error {
	b.mu.Lock()
	b.pids, b.ready, b.done = map[int]int{}, map[int]bool{}, make(chan struct{})
	b.mu.Unlock()
	//nolint:noctx // the test stops it itself: a context would leave its nodes no time
	b.cmd = exec.Command(b.bin, append([]string{"dev", "--verbose", fmt.Sprintf("--nodes=%d", numNodes), "--data=" + b.data, fmt.Sprintf("--base-port=%d", b.base)}, b.flags...)...)
	b.cmd.Env = slices.Concat(os.Environ(), b.env, []string{"HOLDFAST_REQUEST_TIMEOUT=" + requestTimeout.String()})
	b.cmd.SysProcAttr = processAttributes()
	out, err := b.cmd.StdoutPipe()
	if err != nil {
		return err
	}

	b.cmd.Stderr = b.cmd.Stdout
	started := make(chan error)
	go func() {
		// Where the system kills a child whose parent ends it means the thread.
		runtime.LockOSThread()
		err := b.cmd.Start()
		started <- err
		if err != nil {
			return
		}
		b.read(out)
		b.err = b.cmd.Wait()
		close(b.done)
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("starting dev: %w", err)
	}
	b.t.Cleanup(b.destroy)
	return nil
}

// destroy kills everything and makes sure that it is gone.
func (b *bank) destroy() {
	select {
	case <-b.done:
	default:
		_ = syscall.Kill(-b.cmd.Process.Pid, syscall.SIGKILL) // it may have ended just now
	}
	b.mu.Lock()
	for _, pid := range b.pids { // each is a group of its own
		_ = syscall.Kill(-pid, syscall.SIGKILL)
	}
	b.mu.Unlock()
	<-b.done
	if err := until(context.Background(), waittest.Limit(b.t), b.gone); err != nil {
		b.t.Errorf("after the end of all processes: %v", err)
	}
}

// gone returns nil when nobody listens any more.
func (b *bank) gone(ctx context.Context) error {
	for i := range numNodes + 1 {
		for _, offset := range []int{0, 1, 2, 20} { // the front door has the first only
			l, err := new(net.ListenConfig).Listen(ctx, "tcp", b.addr(100*i+offset))
			if err != nil {
				return err
			}
			_ = l.Close() // nothing was accepted
		}
	}
	return nil
}

// stop tells dev to stop and waits until it has.
func (b *bank) stop() error {
	if err := b.cmd.Process.Signal(syscall.SIGINT); err != nil {
		return fmt.Errorf("stopping dev: %w", err)
	}
	select {
	case <-b.done:
		return b.err
	case <-time.After(waittest.Limit(b.t)):
		return errors.New("dev has not stopped after SIGINT")
	}
}

var (
	nodeStarted = regexp.MustCompile(`msg="node started" node=node-(\d) pid=(\d+)`)
	nodeExited  = regexp.MustCompile(`msg="node exited" node=node-(\d)`)
	nodeReady   = regexp.MustCompile(`msg="target is (ready|not ready)" target=node-(\d)`)
)

// read follows the output of dev until it ends.
func (b *bank) read(out io.Reader) {
	lines := bufio.NewReader(out)
	for {
		line, err := lines.ReadString('\n')
		if line != "" {
			_, _ = io.WriteString(b.log, line) // a log that cannot be written is missed when it is needed
			b.note(line)
		}
		if err != nil {
			return
		}
	}
}

func (b *bank) note(line string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if m := nodeStarted.FindStringSubmatch(line); m != nil {
		b.pids[number(m[1])] = number(m[2])
	} else if m := nodeExited.FindStringSubmatch(line); m != nil {
		delete(b.pids, number(m[1]))
	} else if m := nodeReady.FindStringSubmatch(line); m != nil {
		b.ready[number(m[2])] = m[1] == "ready"
	}
	if !strings.Contains(line, "placement changed") && !strings.Contains(line, `msg="connection refused"`) {
		b.tail = append(b.tail, line[:min(len(line), 500)])
		b.tail = b.tail[max(0, len(b.tail)-linesKept):]
	}
}

func number(digits string) int {
	n, err := strconv.Atoi(digits)
	if err != nil {
		return 0 // too long for a node or a pid
	}
	return n
}

// lastLines of the output, for a test that failed.
func (b *bank) lastLines() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Join(b.tail, "")
}

// Name implements chaos.Target.
func (b *bank) Name() string { return "dev" }

// Endpoints implements chaos.Target: the front door, which chooses among the nodes.
func (b *bank) Endpoints(context.Context) ([]chaos.Endpoint, error) {
	return []chaos.Endpoint{{Addr: b.addr(0)}}, nil
}

// Tasks implements chaos.Target. A task is a process: its id is its pid.
func (b *bank) Tasks(ctx context.Context) ([]chaos.Task, error) {
	leader := b.leader(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	var tasks []chaos.Task
	for i := 1; i <= numNodes; i++ {
		if pid := b.pids[i]; pid != 0 {
			tasks = append(tasks, chaos.Task{ID: strconv.Itoa(pid), Addr: netip.MustParseAddr("127.0.0.1"), State: chaos.Running, Leader: i == leader})
		}
	}
	return tasks, nil
}

// leader is the number of the node that leads, as one says that knows it.
func (b *bank) leader(ctx context.Context) int {
	for i := 1; i <= numNodes; i++ {
		m, err := management.Members(ctx, b.management(i))
		if err != nil {
			continue
		}
		for _, o := range m.Members {
			for n := 1; n <= numNodes; n++ {
				if o.ID == m.Leader && o.Addr == b.cluster(n) {
					return n
				}
			}
		}
	}
	return 0
}

// signal sends a signal to processes; those that have ended are no error.
func (b *bank) signal(s syscall.Signal, tasks []string) error {
	for _, id := range tasks {
		if err := syscall.Kill(number(id), s); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("sending %v to process %s: %w", s, id, err)
		}
	}
	return nil
}

// end sends a signal that ends processes, and waits until they have.
func (b *bank) end(ctx context.Context, s syscall.Signal, tasks []string) error {
	if err := b.signal(s, tasks); err != nil {
		return err
	}
	return until(ctx, waittest.Limit(b.t), func(context.Context) error {
		b.mu.Lock()
		defer b.mu.Unlock()
		for i, pid := range b.pids {
			if slices.Contains(tasks, strconv.Itoa(pid)) {
				return fmt.Errorf("node %d has not ended after %v", i, s)
			}
		}
		return nil
	})
}

// Kill implements chaos.Killer.
func (b *bank) Kill(ctx context.Context, tasks ...string) error {
	return b.end(ctx, syscall.SIGKILL, tasks)
}

// Stop implements chaos.Stopper.
func (b *bank) Stop(ctx context.Context, tasks ...string) error {
	return b.end(ctx, syscall.SIGTERM, tasks)
}

// Pause implements chaos.Pauser.
func (b *bank) Pause(_ context.Context, tasks ...string) error {
	return b.signal(syscall.SIGSTOP, tasks)
}

// Resume implements chaos.Pauser.
func (b *bank) Resume(_ context.Context, tasks ...string) error {
	return b.signal(syscall.SIGCONT, tasks)
}

// Heal implements chaos.Target, as a person does who wants to begin anew: all is stopped
// in order and started on the same data, while clients go on.
func (b *bank) Heal(context.Context) error { return errors.Join(b.stop(), b.start()) }

// Settled implements chaos.Target. It waits until the bank is whole, because the callers'
// own limits could fail a slow machine. A bank that stays broken is healed and waited for
// once more: this leaves time for both.
func (b *bank) Settled(ctx context.Context) error {
	return until(context.WithoutCancel(ctx), waittest.Limit(b.t)/3, b.whole)
}

// whole returns nil when every node runs, is ready for the front door, and is in the cluster.
func (b *bank) whole(ctx context.Context) error {
	var nodes []string
	for i := 1; i <= numNodes; i++ {
		b.mu.Lock()
		sees := b.pids[i] != 0 && b.ready[i]
		b.mu.Unlock()
		if !sees {
			return fmt.Errorf("node %d does not run, or the front door does not see it", i)
		}
		nodes = append(nodes, b.management(i))
	}
	return management.Whole(ctx, "account", nodes...)
}

// until polls until check returns nil, at most for within.
func until(ctx context.Context, within time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return wait.Until(ctx, 20*time.Millisecond, check)
}

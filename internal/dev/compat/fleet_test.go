//go:build system || compat || record

package compat

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// fleetNodes is how many nodes a fleet has, except for a moment while one replaces another.
const fleetNodes = 3

// fleet is the nodes of a service that is updated under load. Each has three ports in a row, for
// management, cluster and service.
type fleet struct {
	t *testing.T
	// common arguments of all nodes, and those of one.
	common []string
	own    func(port int, contacts string) []string
	env    []string // additional variables
	ports  []int
	client http.Client
	turn   atomic.Int64

	mu    sync.Mutex
	nodes []*process // in service
}

// process is a node. Clients hold the lock for reading while they use it.
type process struct {
	sync.RWMutex

	cmd     *exec.Cmd
	program string
	args    []string
	port    int
	ended   chan error
	log     *os.File
}

func newFleet(t *testing.T, common ...string) *fleet {
	t.Helper()
	return &fleet{t: t, common: common, ports: porttest.Ports(t, 18), own: func(port int, contacts string) []string {
		return []string{fmt.Sprint("-port=", port), "-contacts=" + contacts}
	}}
}

// start adds a node and waits until it is ready.
func (f *fleet) start(program string, args ...string) {
	f.t.Helper()
	n := &process{program: program, args: args, port: f.freePort(), ended: make(chan error, 1)}
	var err error
	if n.log, err = os.Create(filepath.Join(f.t.TempDir(), "log")); err != nil {
		f.t.Fatal(err)
	}

	n.cmd = exec.CommandContext(f.t.Context(), program, slices.Concat(args, f.own(n.port, f.contacts(n)), f.common)...)
	n.cmd.Env, n.cmd.Stdout, n.cmd.Stderr = append(environment(), f.env...), n.log, n.log
	if err := n.cmd.Start(); err != nil {
		f.t.Fatal(err)
	}

	gone := make(chan struct{})
	go func() {
		n.ended <- n.cmd.Wait()
		close(gone)
	}()
	f.t.Cleanup(func() {
		_ = n.cmd.Process.Kill() // it may have ended
		<-gone
	})
	waittest.Until(f.t, "a node to be ready", func() bool {
		select {
		case err := <-n.ended:
			f.t.Fatalf("a node of %s %v ended: %v\n%s", filepath.Base(program), args, err, n.tail())
		default:
		}
		req, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/ready", n.port), http.NoBody)
		if err != nil {
			f.t.Fatal(err)
		}
		r, err := f.client.Do(req)
		if err != nil {
			return false
		}
		defer r.Body.Close() //nolint:errcheck // it was only read
		return r.StatusCode == http.StatusOK
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes = append(f.nodes, n)
}

// contacts are the addresses of a new node and of those that are there.
func (f *fleet) contacts(n *process) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	addrs := []string{fmt.Sprint("127.0.0.1:", n.port)}
	for _, other := range f.nodes {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", other.port))
	}
	return strings.Join(addrs, ",")
}

func (f *fleet) freePort() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := 0; i < len(f.ports); i += 3 {
		if !slices.ContainsFunc(f.nodes, func(n *process) bool { return n.port == f.ports[i] }) {
			return f.ports[i]
		}
	}
	f.t.Fatal("no port is free")
	return 0
}

// service is the URL of the node's application.
func (n *process) service() string { return fmt.Sprint("http://127.0.0.1:", n.port+2) }

// tail is the end of the node's log.
func (n *process) tail() string {
	b, _ := os.ReadFile(n.log.Name())
	return string(b[max(0, len(b)-4000):])
}

// update replaces all nodes, one by one, as a rolling update does.
func (f *fleet) update(what, program string, args ...string) {
	f.t.Helper()
	began := time.Now()
	for range fleetNodes {
		f.start(program, args...)
		f.stopFirst(what)
	}
	f.t.Logf("updated %s in %v", what, time.Since(began).Round(time.Second))
	if f.t.Failed() {
		f.t.FailNow()
	}
}

// stopFirst stops the node that is there for longest, in order.
func (f *fleet) stopFirst(what string) {
	f.t.Helper()
	f.mu.Lock()
	old := f.nodes[0]
	f.nodes = f.nodes[1:]
	f.mu.Unlock()
	old.Lock() // the load balancer sends nothing more, and what it sent is answered
	if err := old.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		f.t.Fatal(err)
	}
	if err := <-old.ended; err != nil {
		f.t.Fatalf("%s: a node did not stop in order: %v\n%s", what, err, old.tail())
	}
}

// pick waits for a node that suits and keeps it in service until RUnlock; nil when ctx ends.
func (f *fleet) pick(ctx context.Context, suits func(*process) bool) *process {
	for ctx.Err() == nil {
		f.mu.Lock()
		n := f.nodes[int(f.turn.Add(1))%len(f.nodes)]
		f.mu.Unlock()
		if suits(n) && n.TryRLock() {
			return n
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

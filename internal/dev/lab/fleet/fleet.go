//go:build linux

package fleet

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
)

const (
	apiPort        = "9001"
	managementPort = "9002"
	clusterPort    = "25520"
	// SettleWithin bounds how long a cluster may take to be whole again.
	SettleWithin = 60 * time.Second
	// exitWithin bounds how long a node may take to stop in order.
	exitWithin = 30 * time.Second
	// defaultRequestTimeout is how long a node works on a request before it refuses.
	defaultRequestTimeout = time.Second
)

// Config is what all nodes of a cluster share.
type Config struct {
	// Bin is the demo-bank to start.
	Bin string
	// Logs is the directory of the nodes' logs.
	Logs string
	// Name of the cluster; nodes are named after it.
	Name string
	// Profile of the timing, "default" or "fast".
	Profile string
	// Nodes that are wanted.
	Nodes int
	// Quota in CPUs for each node; 0 for none.
	Quota float64
	// Memory of each node in bytes; 0 for no bound.
	Memory int64
	// Store by URL. Default: an SQLite file in memory.
	Store string
	// OwnStores gives each node an SQLite file in memory that no other has.
	OwnStores bool
	// Discovery is where nodes find each other, as --discovery has it. Default: a file that the fleet
	// keeps.
	Discovery string
	// RequestTimeout is how long a node works on a request before it refuses. Default:
	// 1 s.
	RequestTimeout time.Duration
	// Args are added to the command line of each node, and win over what the fleet says.
	Args []string
	// Env is added to the environment of each node.
	Env []string
	// Heard gets each entry of a node's log.
	Heard func(n *Node, e Entry)
}

// Fleet is the nodes of one cluster, as processes in tasks.
type Fleet struct {
	*task.Faults

	Config Config
	// Version of the application that nodes are started with.
	Version int

	net *vpc.VPC
	log *slog.Logger
	// token lets this program give orders to the nodes.
	token string
	// disk is that of the default store, nil for another one.
	disk *vpc.Disk

	// control is held while nodes are started that are missing.
	control sync.Mutex

	mu     sync.Mutex
	wanted int
	placed []*Node // that Launch is to start
	nodes  []*Node
	count  int
	// leading is when a node began to lead, each time.
	leading []time.Time
}

// Node is a process, once it is launched.
type Node struct {
	*task.Process

	Name string
	Task *vpc.Task
	// Version of the application.
	Version int
	// CPU bound, nil for none.
	CPU *task.Quota

	// The fleet's mutex guards these.
	tried    bool // it runs another program than the fleet
	stopping bool // it was told to
	wasReady bool
}

// API is where the node serves the bank, as host:port.
func (n *Node) API() string { return net.JoinHostPort(n.Task.Addr.String(), apiPort) }

// Management is where the node serves health, members and shards, as host:port.
func (n *Node) Management() string { return net.JoinHostPort(n.Task.Addr.String(), managementPort) }

// New returns a fleet without nodes.
func New(network *vpc.VPC, logger *slog.Logger, cfg Config) *Fleet {
	return &Fleet{Faults: task.NewFaults(network, nil), Config: cfg, net: network, log: logger, token: rand.Text(), Version: 1, wanted: cfg.Nodes}
}

// Form starts all nodes at once and waits until they are a cluster.
func (f *Fleet) Form(ctx context.Context) error {
	if err := f.Launch(ctx); err != nil {
		return err
	}
	return f.Settle(ctx)
}

// Place makes the addresses of the nodes that Launch starts.
func (f *Fleet) Place(ctx context.Context) ([]*Node, error) {
	for i := range f.Config.Nodes {
		n, err := f.createTask(ctx, vpc.Zone(i%vpc.Zones+1))
		if err != nil {
			return nil, err
		}
		f.placed = append(f.placed, n)
	}
	return f.placed, nil
}

// Launch starts all nodes at once.
func (f *Fleet) Launch(ctx context.Context) error {
	if err := os.MkdirAll(f.journalDir(), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(f.tokenFile(), []byte(f.token+"\n"), 0o600); err != nil {
		return err
	}

	if f.Config.Store == "" && f.disk == nil {
		var err error
		if f.disk, err = vpc.NewDisk(f.storeDir(), 0); err != nil {
			return err
		}
	}

	if len(f.placed) == 0 {
		if _, err := f.Place(ctx); err != nil {
			return err
		}
	}

	f.mu.Lock()
	f.wanted = len(f.placed)
	f.mu.Unlock()
	for _, n := range f.placed {
		if err := f.launch(ctx, n, f.Config.Bin); err != nil {
			return err
		}
	}
	f.placed = nil
	return nil
}

func (f *Fleet) journalDir() string { return filepath.Join(vpc.Scratch, f.Config.Name) }

// storeDir is where the default store has a disk of its own.
func (f *Fleet) storeDir() string { return filepath.Join(f.journalDir(), "store") }

// StoreURL is where the journal of all nodes is.
func (f *Fleet) StoreURL() string {
	return cmp.Or(f.Config.Store, "sqlite://"+filepath.Join(f.storeDir(), "bank.sqlite"))
}

func (f *Fleet) tokenFile() string { return filepath.Join(f.journalDir(), "token") }

func (f *Fleet) discoveryFile() string { return filepath.Join(f.journalDir(), "nodes") }

// writeDiscoveryFile writes the addresses of the running nodes to the discovery file. The caller must hold f.mu.
func (f *Fleet) writeDiscoveryFile() error {
	var b strings.Builder
	for _, n := range f.nodes {
		if !n.Ended() {
			b.WriteString(n.Management() + "\n")
		}
	}
	// In one step: a reader finds the old list or the new one.
	next := f.discoveryFile() + ".next"
	if err := os.WriteFile(next, []byte(b.String()), 0o644); err != nil {
		return fmt.Errorf("fleet: telling nodes of each other: %w", err)
	}
	return os.Rename(next, f.discoveryFile())
}

// createTask creates a task for a node.
func (f *Fleet) createTask(ctx context.Context, z vpc.Zone) (*Node, error) {
	at, err := f.net.AddTask(ctx, z)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count++
	n := &Node{Name: fmt.Sprintf("%s-%03d", f.Config.Name, f.count), Task: at, Version: f.Version}
	if err := os.Remove(f.LogOf(n)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err // of an earlier run
	}
	return n, nil
}

// launch starts the process of a node.
func (f *Fleet) launch(ctx context.Context, n *Node, program string, env ...string) error {
	store := f.StoreURL()
	if f.Config.OwnStores {
		store = "sqlite://" + filepath.Join(f.storeDir(), n.Name+".sqlite")
	}
	image := task.Here(program, append([]string{
		"serve",
		"--name=" + n.Name,
		"--advertise=" + n.Task.Addr.String(),
		"--store=" + store,
		"--zone=" + n.Task.Zone.Name(),
		fmt.Sprintf("--app-version=1.0.%d", n.Version),
		"--profile=" + f.Config.Profile,
		"--management-token-file=" + f.tokenFile(),
		"--discovery=" + cmp.Or(f.Config.Discovery, "file:"+f.discoveryFile()),
		fmt.Sprintf("--required-contact-points=%d", f.Config.Nodes),
		"--stable-margin=1s",
		"--drain-idle=500ms", // the load's checks see within 100 ms that a node is not ready
		"--request-timeout=" + cmp.Or(f.Config.RequestTimeout, defaultRequestTimeout).String(),
	}, f.Config.Args...)...)
	image.Env = slices.Concat(image.Env, f.Config.Env, env)

	var err error
	if n.Process, err = task.Launch(task.Config{
		Name: n.Name, Image: image, CPU: f.Config.Quota, Memory: f.Config.Memory, Faults: f.Faults, Log: f.LogOf(n),
		Heard: func(line []byte) { f.onLogLine(n, line) },
	}, n.Task); err != nil {
		return fmt.Errorf("%w: build it with 'make build', or name another with -bin", err)
	}
	if q := n.Process.CPU; q != nil {
		n.CPU = q
	}

	f.mu.Lock()
	f.nodes = append(f.nodes, n)
	err = f.writeDiscoveryFile()
	f.mu.Unlock()

	go func() {
		<-n.Done()
		f.mu.Lock()
		defer f.mu.Unlock()
		// Unlist the node, or new nodes would wait for it forever. The file is gone if the cluster was destroyed.
		if err := f.writeDiscoveryFile(); err != nil && !errors.Is(err, os.ErrNotExist) {
			f.log.WarnContext(ctx, "nodes were not told that one has ended", slog.String("name", n.Name), slog.Any("error", err))
		}
	}()
	return err
}

// LogOf is the file that has what a node said.
func (f *Fleet) LogOf(n *Node) string { return filepath.Join(f.Config.Logs, n.Name+".log") }

// Entry of a node's log.
type Entry struct {
	Time        time.Time
	Msg, Action string
}

// onLogLine reads a line of a node's log.
func (f *Fleet) onLogLine(n *Node, line []byte) {
	var e Entry
	if json.Unmarshal(line, &e) != nil {
		return // such as a panic
	}
	if f.Config.Heard != nil {
		f.Config.Heard(n, e)
	}
	if e.Msg == "leading" {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.leading = append(f.leading, time.Now())
	}
}

// Forget removes the tasks of nodes that have ended, all but the latest so many,
// whose addresses go on to refuse connections as hosts do whose process is gone.
func (f *Fleet) Forget(ctx context.Context, keep int) error {
	f.mu.Lock()
	var gone []*Node
	for _, n := range f.nodes {
		if n.Ended() {
			gone = append(gone, n)
		}
	}
	gone = gone[:max(0, len(gone)-keep)]
	f.nodes = slices.DeleteFunc(f.nodes, func(n *Node) bool { return slices.Contains(gone, n) })
	f.mu.Unlock()
	var errs []error
	for _, n := range gone {
		errs = append(errs, f.net.RemoveTask(ctx, n.Task))
	}
	return errors.Join(errs...)
}

// Live returns the nodes that run.
func (f *Fleet) Live() []*Node { return f.filterNodes(func(*Node) bool { return true }) }

// Serving are the nodes that were not told to stop, and are not just tried.
func (f *Fleet) Serving() []*Node {
	return f.filterNodes(func(n *Node) bool { return !n.stopping && !n.tried })
}

// Tried are the nodes that run another program than the fleet, see [Fleet.Try].
func (f *Fleet) Tried() []*Node { return f.filterNodes(func(n *Node) bool { return n.tried }) }

func (f *Fleet) filterNodes(is func(*Node) bool) []*Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	var found []*Node
	for _, n := range f.nodes {
		if !n.Ended() && is(n) {
			found = append(found, n)
		}
	}
	return found
}

// Leaders returns how often a node began to lead since then.
func (f *Fleet) Leaders(since time.Time) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	for _, at := range f.leading {
		if at.After(since) {
			n++
		}
	}
	return n
}

// Add starts one more node.
func (f *Fleet) Add(ctx context.Context, z vpc.Zone) (*Node, error) {
	n, err := f.createTask(ctx, z)
	if err != nil {
		return nil, err
	}
	return n, f.launch(ctx, n, f.Config.Bin)
}

// Again starts a node that has ended once more, with its name and at its address.
func (f *Fleet) Again(ctx context.Context, old *Node) (*Node, error) {
	f.mu.Lock()
	f.nodes = slices.DeleteFunc(f.nodes, func(n *Node) bool { return n == old })
	f.mu.Unlock()
	n := &Node{Name: old.Name, Task: old.Task, Version: old.Version}
	return n, f.launch(ctx, n, f.Config.Bin)
}

// Try starts one node of the next version, which another program runs.
func (f *Fleet) Try(ctx context.Context, z vpc.Zone, program string, env ...string) (*Node, error) {
	n, err := f.createTask(ctx, z)
	if err != nil {
		return nil, err
	}
	n.tried = true
	n.Version++
	return n, f.launch(ctx, n, program, env...)
}

// Signal sends a signal to a node and returns when.
func (n *Node) Signal(s syscall.Signal) (time.Time, error) {
	now := time.Now()
	return now, n.Process.Signal(s)
}

// Wait waits until a node has ended.
func (n *Node) Wait(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, exitWithin)
	defer cancel()
	select {
	case <-n.Done():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s has not ended: %w (it gets %v)", n.Name, ctx.Err(), exitWithin)
	}
}

// Destroy kills all nodes.
func (f *Fleet) Destroy(ctx context.Context) error {
	f.control.Lock()
	defer f.control.Unlock()
	var errs []error
	live := f.Live()
	errs = append(errs, f.Faults.Heal(ctx), f.Kill(ctx, names(live)...))
	for _, n := range live {
		errs = append(errs, n.Wait(ctx))
	}
	errs = append(errs, f.Forget(ctx, 0))
	if f.disk != nil {
		errs = append(errs, f.disk.Remove())
		f.disk = nil
	}
	errs = append(errs, os.RemoveAll(f.journalDir()))
	return errors.Join(errs...)
}

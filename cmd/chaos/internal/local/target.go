package local

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/problems"
)

const (
	size         = 3
	pollInterval = 250 * time.Millisecond
	// balancerLag is how long a node still receives requests after a signal, as it would behind a load balancer.
	balancerLag = time.Second
	// changeTimeout limits the start and the graceful stop of a node.
	changeTimeout = 2 * time.Minute
	// balanceTimeout limits the wait for the first rebalancing.
	balanceTimeout = 30 * time.Second
)

// Config configures a [Target].
type Config struct {
	Program string
	// Update is the program of the first deployment. Later ones return to Program, which is also the default.
	Update string
	// Args are appended to the serve command.
	Args []string
	// Store is the URL of the journal.
	Store string
	// Logs is the directory for the nodes' logs.
	Logs string
	// Scratch is the absolute path of the directory for all other files.
	Scratch string
}

// Target is a cluster of local processes. Create it with [New].
type Target struct {
	cfg      Config
	token    string
	fail     func(error)
	watchers sync.WaitGroup

	mu      sync.Mutex
	nodes   []*node
	ports   []net.Listener // one for each node that was ever started
	version int
	closed  bool
	// disrupted is set from a kill or a pause until the next planned change. The cluster may then remove nodes.
	disrupted bool
}

// New validates cfg, and returns a target without nodes.
func New(cfg Config) (*Target, error) {
	cfg.Update = cmp.Or(cfg.Update, cfg.Program)
	for _, program := range []*string{&cfg.Program, &cfg.Update} {
		path, err := exec.LookPath(*program)
		if err == nil {
			*program, err = filepath.Abs(path)
		}
		if err != nil {
			return nil, err
		}
	}

	if filepath.Base(cfg.Program) == "go" {
		return nil, errors.New("build the program first, because the go command does not forward signals")
	}

	if len(cfg.Args) > 0 && cfg.Args[0] == "serve" {
		cfg.Args = cfg.Args[1:]
	}
	if err := checkArgs(cfg.Args); err != nil {
		return nil, err
	}
	return &Target{cfg: cfg, token: rand.Text(), version: 1}, nil
}

// Start starts the nodes, and waits until they are ready. Unexpected exits are passed to fail, which must not call the
// target. The caller must call Close, even after an error.
func (t *Target) Start(ctx context.Context, fail func(error)) error {
	t.fail = fail
	if err := t.addNodes(ctx, size); err != nil {
		return err
	}

	t.awaitBalance(ctx)
	return context.Cause(ctx)
}

// awaitBalance waits until the first node has handed shards to the others. Otherwise, a mistake that a move reveals would
// look like one in the user's requests. It gives up silently, because a service may have too few shards to spread.
func (t *Target) awaitBalance(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, balanceTimeout)
	defer cancel()

	var previous []management.Member
	for wait.Sleep(ctx, 2*time.Second) {
		nodes := t.copyNodes()
		if len(nodes) == 0 {
			return
		}

		c, err := management.Members(ctx, nodes[0].management)
		if err == nil && slices.Equal(c.Members, previous) && !slices.ContainsFunc(previous, func(m management.Member) bool { return m.Shards == 0 }) {
			return
		}
		previous = c.Members
	}
}

// Close kills all nodes, and waits until they have exited.
func (t *Target) Close() {
	t.mu.Lock()
	t.closed = true
	for _, n := range t.nodes {
		_ = n.group.kill()       // it may have exited
		_ = n.cmd.Process.Kill() // it may have left its group
	}
	t.mu.Unlock()

	t.watchers.Wait()
	for _, lock := range t.ports {
		_ = lock.Close()
	}
}

// LogPath returns the path of a node's log.
func (t *Target) LogPath(name string) string { return filepath.Join(t.cfg.Logs, name+".log") }

// copyNodes returns the current state of the nodes that have not exited.
func (t *Target) copyNodes() (all []node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.nodes {
		all = append(all, *n)
	}
	return all
}

// Name implements [chaos.Target].
func (*Target) Name() string { return "local" }

// Heal implements [chaos.Target]. Only pauses need reverting, and the nemesis always resumes them.
func (*Target) Heal(context.Context) error { return nil }

// Tasks implements [chaos.Target].
func (t *Target) Tasks(ctx context.Context) (tasks []chaos.Task, _ error) {
	for _, n := range t.copyNodes() {
		c, err := management.Members(ctx, n.management)
		tasks = append(tasks, chaos.Task{ID: n.name, State: n.state, Leader: err == nil && c.Leader == c.Self})
	}
	return tasks, nil
}

// Endpoints implements [chaos.Target].
func (t *Target) Endpoints(context.Context) (all []chaos.Endpoint, _ error) {
	for _, n := range t.copyNodes() {
		if n.state != chaos.Starting && (n.signaled.IsZero() || time.Since(n.signaled) < balancerLag) {
			all = append(all, chaos.Endpoint{Addr: n.api, Task: n.name})
		}
	}
	return all, nil
}

// Settled implements [chaos.Target].
func (t *Target) Settled(ctx context.Context) error {
	nodes := slices.DeleteFunc(t.copyNodes(), func(n node) bool { return n.state != chaos.Running })
	if len(nodes) != size {
		return fmt.Errorf("%d of %d nodes are running", len(nodes), size)
	}

	for _, n := range nodes {
		c, err := management.Members(ctx, n.management)
		if err := cmp.Or(err, n.checkReady(ctx)); err != nil {
			return fmt.Errorf("%s: %w", n.name, err)
		}
		if len(c.Members) != size || slices.ContainsFunc(c.Members, func(m management.Member) bool { return m.Status != "up" || !m.Voter }) {
			return fmt.Errorf("%s sees the members %v", n.name, c.Members)
		}
	}
	return nil
}

// ListProblems returns the current problems that the running nodes report. After an error, the list is partial.
func (t *Target) ListProblems(ctx context.Context) ([]problems.Problem, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	var all problems.List
	var errs []error
	for _, n := range t.copyNodes() {
		if n.state != chaos.Running || !n.signaled.IsZero() {
			continue
		}

		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.management+"/cluster/problems", nil)
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+t.token)

		var list problems.List
		errs = append(errs, management.Do(req, &list))
		all = all.Merge(list)
	}
	return all.Problems, errors.Join(errs...)
}

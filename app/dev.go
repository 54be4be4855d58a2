package app

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gofrs/flock"
)

const (
	// maxDevNodes keeps the ports of the nodes within 1000 above the base port.
	maxDevNodes = 9
	maxBasePort = 65535 - 100*maxDevNodes - 20
)

// devFlags are the standard flags of dev. The help lists them in this order, so the common ones come first.
type devFlags struct {
	Watch            bool          `arg:"--watch" help:"Rebuild the program when its source changes, and replace the nodes one at a time."`
	Verbose          bool          `arg:"--verbose" help:"Print the logs of all nodes instead of writing them to a file."`
	Nodes            int           `arg:"--nodes" help:"Number of nodes, from 1 to 9."`
	Data             Path          `arg:"--data" default:"holdfast-data" help:"Directory for the journal. Its contents survive a restart."`
	BasePort         int           `arg:"--base-port" default:"9000" help:"Port of the load balancer. Node i listens on this port +100i+1 (API), +100i+2 (management) and +100i+20 (cluster)."`
	AllowEntityCalls bool          `arg:"--allow-entity-calls" help:"Allow 'holdfast entity call'."`
	NoReplace        bool          `arg:"--no-replace" help:"Do not restart crashed nodes."`
	ReplaceAfter     time.Duration `arg:"--replace-after" default:"2s" help:"Delay before a crashed node is restarted."`

	failoverFlags
}

// Dev holds the settings of the dev command, and is passed to the Program.Dev hook. Data
// and URLs are already filled in for the hook to read. The hook may set the other fields.
type Dev struct {
	// Data is the data directory. It exists, and no other dev command is using it.
	Data string
	// URLs are the base URLs of the application: first the load balancer's, then each node's.
	URLs []string

	// Args are additional arguments for the serve command of every node.
	Args []string
	// Separate makes each node a cluster of its own, with its own journal.
	Separate bool
	// Title labels the application's URL in the output. Defaults to "Service".
	Title string
	// Hints are printed once all nodes are ready. Each has a label and a text, such as a curl
	// command.
	Hints [][2]string
	// Ready is called in its own goroutine once all nodes are ready. It must return when ctx is
	// done.
	Ready func(ctx context.Context)
}

// devNode holds the listen addresses of one node.
type devNode struct {
	Name                     string
	API, Management, Cluster string
}

// run is the dev command. It runs the nodes as child processes of this program until ctx is done.
func (c *devFlags) run(ctx context.Context, in *invocation) error {
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("finding the executable for the nodes: %w", err)
	}
	if err := c.check(in); err != nil {
		return Usagef("%w", err)
	}

	var source *devSource
	if c.Watch {
		if source, err = newDevSource(ctx, string(c.Data)); err != nil {
			return Usagef("--watch: %w", err)
		}
	}

	unlock, err := c.openData()
	if err != nil {
		return err
	}
	defer unlock()

	nodes := c.nodeAddresses()
	options := Dev{Data: string(c.Data), URLs: []string{"http://" + c.addr(0)}, Title: "Service"}
	for _, n := range nodes {
		options.URLs = append(options.URLs, "http://"+n.API)
	}

	if in.program.Dev != nil {
		if err := in.program.Dev(&options); err != nil {
			return err
		}
	}

	options.Args = append(options.Args, in.line.argsFor(&c.failoverFlags, in.program.Flags)...)
	listener, err := c.claimPorts(ctx, nodes)
	if err != nil {
		return err
	}

	d, err := c.newDev(in.stdout, options, nodes)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	d.program, d.source = in.program.Name, source
	return errors.Join(d.run(ctx, in.kill, exe, listener), d.close())
}

// check reports all invalid flags.
func (c *devFlags) check(in *invocation) error {
	var p problems
	if c.Nodes < 1 || c.Nodes > maxDevNodes {
		p.addf("--nodes is %d: it must be 1 to %d", c.Nodes, maxDevNodes)
	}
	if c.BasePort < 1 || c.BasePort > maxBasePort {
		p.addf("--base-port is %d: it must be 1 to %d", c.BasePort, maxBasePort)
	}
	if c.ReplaceAfter < 0 {
		p.addf("--replace-after is %v: it must not be negative", c.ReplaceAfter)
	}
	if c.Watch && c.NoReplace {
		p.addf("--watch replaces nodes, so it cannot be combined with --no-replace")
	}
	cfg := in.program.Config
	return errors.Join(append(p, c.apply(&cfg, in.line, clusterSize{nodes: c.Nodes}))...)
}

// openData creates the data directory and locks it against other dev commands.
func (c *devFlags) openData() (unlock func(), err error) {
	if err := createDataDir(string(c.Data)); err != nil {
		return nil, fmt.Errorf("cannot create the data directory: %w: choose another one with --data", err)
	}
	lock := flock.New(filepath.Join(string(c.Data), "dev.lock"))
	locked, err := lock.TryLock()
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot write to the data directory: %w: choose another one with --data", err)
	case !locked:
		return nil, fmt.Errorf("the data directory %s is in use by another dev: stop it, or choose another one with --data", c.Data)
	}
	return func() { _ = lock.Unlock() }, nil // the process is about to exit
}

// addr returns the loopback address at an offset from the base port.
func (c *devFlags) addr(offset int) string {
	return net.JoinHostPort(loopback, strconv.Itoa(c.BasePort+offset))
}

// nodeAddresses returns the addresses of the nodes.
func (c *devFlags) nodeAddresses() []devNode {
	var nodes []devNode
	for i := 1; i <= c.Nodes; i++ {
		nodes = append(nodes, devNode{Name: fmt.Sprintf("node-%d", i), API: c.addr(100*i + 1), Management: c.addr(100*i + 2), Cluster: c.addr(100*i + 20)})
	}
	return nodes
}

// claimPorts listens on the load balancer's port and checks that the nodes' ports are free, so that
// a conflict is reported once, before any process starts.
func (c *devFlags) claimPorts(ctx context.Context, nodes []devNode) (net.Listener, error) {
	var lc net.ListenConfig
	listen := func(addr, what string) (net.Listener, error) {
		l, err := lc.Listen(ctx, "tcp", addr)
		_, port, _ := net.SplitHostPort(addr)
		switch {
		case errors.Is(err, syscall.EADDRINUSE):
			return nil, fmt.Errorf("port %s, for %s, is in use: stop the process that listens on it, or choose other ports with --base-port", port, what)
		case err != nil:
			return nil, fmt.Errorf("port %s, for %s: %w: choose other ports with --base-port", port, what, err)
		}
		return l, nil
	}
	door, err := listen(c.addr(0), "the load balancer")
	if err != nil {
		return nil, err
	}

	for _, n := range nodes {
		for _, p := range []struct{ addr, what string }{
			{n.API, "the API of " + n.Name},
			{n.Management, "the management API of " + n.Name},
			{n.Cluster, "the cluster listener of " + n.Name},
		} {
			l, err := listen(p.addr, p.what)
			if err == nil {
				err = l.Close()
			}
			if err != nil {
				return nil, errors.Join(err, door.Close())
			}
		}
	}
	return door, nil
}

// serveArgs returns the command line of node i.
func (c *devFlags) serveArgs(i int, nodes []devNode, options Dev) []string {
	var points []string
	data := string(c.Data)
	for _, n := range nodes {
		points = append(points, n.Management)
	}

	n := nodes[i]
	if options.Separate {
		points, data = []string{n.Management}, filepath.Join(string(c.Data), n.Name)
	}
	args := []string{
		"serve",
		"--name=" + n.Name,
		"--management-token-file=" + c.tokenFile(),
		"--api-addr=" + n.API,
		"--management-addr=" + n.Management,
		"--cluster-addr=" + n.Cluster,
		"--advertise=" + loopback,
		"--data=" + data,
		"--contact-points=" + strings.Join(points, ","),
		"--required-contact-points=" + strconv.Itoa(len(points)),
		"--zone=zone-" + string(rune('a'+i%3)),
		"--stable-margin=100ms", // all nodes are known and required
		"--drain-idle=1s",       // the load balancer reacts immediately
		"--log-format=text",
	}
	if c.AllowEntityCalls {
		args = append(args, "--allow-entity-calls")
	}
	return append(args, options.Args...)
}

//go:build linux

package vpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// Scratch is a directory in memory that ends with the program.
	Scratch = "/run/holdfast"

	netns  = "/run/netns"
	router = "router"
	// maxTasks is how many tasks a zone has room for.
	maxTasks = 250
)

// VPC is the network. Make it with [New].
type VPC struct {
	mu sync.Mutex
	// used is how many addresses of each zone have ever been given away, and free
	// those that are to be used again after all others, the oldest first: a new task
	// is not taken for an old one.
	used     [Zones + 1]int
	free     [Zones + 1][]int
	tasks    []*Task
	cuts     []Cut
	vanished []*Task
	// slow is what is wrong with links, and lines what holds packets back, both by the
	// name that Slow was given.
	slow  map[string]slowed
	lines map[string]*line
}

// Task is a place with an address of its own, where processes run.
type Task struct {
	// Name is unique.
	Name string
	Zone Zone
	Addr netip.Addr
}

// Prefix is the task's address alone, for cuts.
func (t *Task) Prefix() netip.Prefix { return netip.PrefixFrom(t.Addr, 32) }

// link is the end of the task's cable in the router.
func (t *Task) link() string { return "v" + t.Name }

// New makes the zones and the router, and connects this program's own namespace
// to it. The program must have come by [Enter]. Call it once.
func New(ctx context.Context) (*VPC, error) {
	if os.Getpid() != 1 {
		return nil, errors.New("vpc: New outside of own namespaces: call Enter first")
	}
	if err := ip(ctx, "", "netns add "+router); err != nil {
		return nil, err
	}

	lines := []string{"link set lo up"}
	for z := Zone(1); z <= Zones; z++ {
		lines = append(lines,
			// A bridge without a link address of its own takes that of a port, and with
			// each task another one, which the tasks would have to learn.
			fmt.Sprintf("link add %s address %s type bridge", z.bridge(), linkAddress(address(int(z), 1))),
			fmt.Sprintf("addr add %s/24 dev %s", address(int(z), 1), z.bridge()),
			fmt.Sprintf("link set %s up", z.bridge()),
		)
	}
	if err := ip(ctx, router, lines...); err != nil {
		return nil, err
	}

	if err := inNamespace(router, func() error {
		for name, value := range map[string]string{
			"ip_forward":                  "1",
			"conf/all/send_redirects":     "0",
			"conf/default/send_redirects": "0",
			"conf/all/rp_filter":          "0",
			"conf/default/rp_filter":      "0",
			"conf/az1/send_redirects":     "0",
			"conf/az2/send_redirects":     "0",
			"conf/az3/send_redirects":     "0",
		} {
			if err := os.WriteFile(filepath.Join("/proc/sys/net/ipv4", name), []byte(value), 0); err != nil {
				return fmt.Errorf("vpc: setting up the router: %w", err)
			}
		}
		return nil
	}); err != nil {
		return nil, err
	}

	v := &VPC{lines: map[string]*line{}}
	if err := v.applyRules(ctx, nil, map[string]slowed{}); err != nil {
		return nil, err
	}

	// Connect this program's namespace, which hosts the resolver and the API, to the router.
	own := address(outside, 2)
	if err := ip(ctx, "", "link set lo up", vethCommand("outside", router, own)); err != nil {
		return nil, err
	}
	if err := ip(ctx, router,
		fmt.Sprintf("link set voutside address %s", linkAddress(address(outside, 1))),
		fmt.Sprintf("addr add %s/24 dev voutside", address(outside, 1)),
		"link set voutside up",
		neighborCommand(own, "voutside"),
		fmt.Sprintf("route add %s via %s", Services(), own),
	); err != nil {
		return nil, err
	}

	lines = addressCommands(own, outside)
	for _, a := range []netip.Addr{Resolver(), API()} {
		lines = append(lines, fmt.Sprintf("addr add %s/32 dev lo", a))
	}
	return v, ip(ctx, "", lines...)
}

// Own is the address of this program itself, at which tasks reach it.
func (v *VPC) Own() netip.Addr { return Own() }

// Own is the address that the program itself will have in its network.
func Own() netip.Addr { return address(outside, 2) }

// AddTask makes a task in a zone.
func (v *VPC) AddTask(ctx context.Context, z Zone) (*Task, error) {
	if err := z.validate(); err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()

	n := v.used[z] + 2 // 0 is the network's, 1 the router's
	switch {
	case n <= maxTasks:
		v.used[z]++
	case len(v.free[z]) > 0:
		n, v.free[z] = v.free[z][0], v.free[z][1:]
	default:
		return nil, fmt.Errorf("vpc: all %d addresses of zone %d are in use: remove tasks", maxTasks, int(z))
	}

	t := &Task{Name: fmt.Sprintf("t%d-%d", int(z), n), Zone: z, Addr: address(int(z), n)}
	if err := ip(ctx, "", "netns add "+t.Name); err != nil {
		return nil, err
	}
	v.tasks = append(v.tasks, t)
	if err := ip(ctx, t.Name, "link set lo up", vethCommand(t.Name, router, t.Addr)); err != nil {
		return nil, err
	}

	if err := ip(ctx, router,
		fmt.Sprintf("link set %s master %s", t.link(), z.bridge()),
		fmt.Sprintf("link set %s up", t.link()),
		neighborCommand(t.Addr, z.bridge()),
	); err != nil {
		return nil, err
	}
	return t, ip(ctx, t.Name, addressCommands(t.Addr, int(z))...)
}

// vethCommand returns the command that creates the interface eth0, whose peer is in the router.
func vethCommand(name, other string, a netip.Addr) string {
	return fmt.Sprintf("link add eth0 address %s type veth peer name v%s netns %s", linkAddress(a), name, other)
}

// addressCommands returns the commands that assign eth0 its address and send traffic for all other addresses via the
// router.
func addressCommands(a netip.Addr, network int) []string {
	gateway := address(network, 1)
	return []string{
		fmt.Sprintf("addr add %s/32 dev eth0", a),
		"link set eth0 up",
		fmt.Sprintf("route add %s dev eth0 scope link", gateway),
		fmt.Sprintf("route add default via %s src %s", gateway, a),
		neighborCommand(gateway, "eth0"),
	}
}

// neighborCommand returns the command that adds a permanent link address entry to a namespace. Without it, an
// unanswered lookup would cause an ICMP error.
func neighborCommand(a netip.Addr, dev string) string {
	return fmt.Sprintf("neigh replace %s lladdr %s dev %s nud permanent", a, linkAddress(a), dev)
}

// RemoveTask takes a task's address away, as when its host is gone for good. Its
// processes must have ended.
func (v *VPC) RemoveTask(ctx context.Context, t *Task) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !slices.Contains(v.tasks, t) {
		return nil
	}
	v.tasks = slices.DeleteFunc(v.tasks, func(o *Task) bool { return o == t })
	v.free[t.Zone] = append(v.free[t.Zone], int(t.Addr.As4()[3]))
	v.vanished = slices.DeleteFunc(v.vanished, func(o *Task) bool { return o == t })
	return errors.Join(ip(ctx, router, "link del "+t.link()), ip(ctx, "", "netns del "+t.Name))
}

// Start starts a command as a process of the task.
func (t *Task) Start(cmd *exec.Cmd) error { return inNamespace(t.Name, cmd.Start) }

// Dial connects from the task, as net.Dialer.DialContext does. The address must be
// a literal one.
func (t *Task) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var conn net.Conn
	err := inNamespace(t.Name, func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// Listen listens in the task, as net.ListenConfig.Listen does.
func (t *Task) Listen(ctx context.Context, network, addr string) (net.Listener, error) {
	var l net.Listener
	err := inNamespace(t.Name, func() (err error) {
		l, err = new(net.ListenConfig).Listen(ctx, network, addr)
		return err
	})
	return l, err
}

// Do calls f on a thread that is in the task's network namespace: sockets that it
// opens, and /proc/sys/net that it writes, are the task's.
func (t *Task) Do(f func() error) error { return inNamespace(t.Name, f) }

// Run runs a program in the task's network namespace, and waits for it.
func (t *Task) Run(ctx context.Context, input, name string, args ...string) error {
	return run(ctx, t.Name, input, name, args...)
}

// AddAddress gives the task an address that only it can reach.
func (t *Task) AddAddress(ctx context.Context, a netip.Addr) error {
	return ip(ctx, t.Name, fmt.Sprintf("addr add %s/%d dev lo", a, a.BitLen()))
}

// InRouter runs a program in the router's network namespace, and waits for it.
func (v *VPC) InRouter(ctx context.Context, input, name string, args ...string) error {
	return run(ctx, router, input, name, args...)
}

// DoInRouter calls f on a thread that is in the router's network namespace.
func (v *VPC) DoInRouter(f func() error) error { return inNamespace(router, f) }

// Return puts the cable of a task back that [VPC.Vanish] took out.
func (v *VPC) Return(ctx context.Context, t *Task) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !slices.Contains(v.vanished, t) {
		return nil
	}
	if err := v.plugIn(ctx, t); err != nil {
		return err
	}
	v.vanished = slices.DeleteFunc(v.vanished, func(o *Task) bool { return o == t })
	return nil
}

func (v *VPC) plugIn(ctx context.Context, t *Task) error {
	return ip(ctx, router, fmt.Sprintf("link set %s up", t.link()), neighborCommand(t.Addr, t.Zone.bridge()))
}

// Uncut ends all cuts.
func (v *VPC) Uncut(ctx context.Context) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.applyRules(ctx, nil, v.slow)
}

// Others is the addresses of all zones but one, and of this program.
func (v *VPC) Others(z Zone) []netip.Prefix {
	others := []netip.Prefix{Zone(outside).Prefix()}
	for o := Zone(1); o <= Zones; o++ {
		if o != z {
			others = append(others, o.Prefix())
		}
	}
	return others
}

// Cut adds cuts to those that are there.
func (v *VPC) Cut(ctx context.Context, cuts ...Cut) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.applyRules(ctx, append(slices.Clone(v.cuts), cuts...), v.slow)
}

// Vanish takes the cable out of a task. Its processes do not notice.
func (v *VPC) Vanish(ctx context.Context, t *Task) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if err := ip(ctx, router, fmt.Sprintf("link set %s down", t.link())); err != nil {
		return err
	}
	if !slices.Contains(v.vanished, t) {
		v.vanished = append(v.vanished, t)
	}
	return nil
}

// Heal ends all cuts, all refusals and all that is wrong with links, and puts cables back.
func (v *VPC) Heal(ctx context.Context) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if err := errors.Join(v.applyRules(ctx, nil, map[string]slowed{}), v.Refuse(ctx)); err != nil {
		return err
	}
	for len(v.vanished) > 0 {
		t := v.vanished[0]
		if err := v.plugIn(ctx, t); err != nil {
			return err
		}
		v.vanished = v.vanished[1:]
	}
	return nil
}

// applyRules replaces all cuts and all that is wrong with links. v.mu is held.
func (v *VPC) applyRules(ctx context.Context, cuts []Cut, slow map[string]slowed) error {
	if err := run(ctx, router, ruleset(cuts, slow), "nft", "-f", "-"); err != nil {
		return err
	}
	v.cuts, v.slow = cuts, slow
	return nil
}

// ip runs lines of the program ip in a namespace, "" for this program's own.
func ip(ctx context.Context, ns string, lines ...string) error {
	return run(ctx, ns, strings.Join(lines, "\n")+"\n", "ip", "-batch", "-")
}

func run(ctx context.Context, ns, input, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin = strings.NewReader(input)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	start := cmd.Start
	if ns != "" {
		start = func() error { return inNamespace(ns, cmd.Start) }
	}

	err := start()
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("vpc: %s %s: %w: %s (input: %s)", name, strings.Join(args, " "), err, strings.TrimSpace(out.String()), strings.TrimSpace(input))
	}
	return nil
}

// inNamespace runs f on a thread that is in a network namespace.
func inNamespace(ns string, f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		done <- func() error {
			fd, err := unix.Open(filepath.Join(netns, ns), unix.O_RDONLY|unix.O_CLOEXEC, 0)
			if err != nil {
				return fmt.Errorf("vpc: opening the namespace %s: %w: is the task removed?", ns, err)
			}
			defer unix.Close(fd) //nolint:errcheck // it was only read
			if err := unix.Setns(fd, unix.CLONE_NEWNET); err != nil {
				return fmt.Errorf("vpc: entering the namespace %s: %w", ns, err)
			}
			return f()
		}()
	}()
	return <-done
}

//go:build linux

package lab

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/api"
	"github.com/holdfast-go/holdfast/internal/dev/lab/balancer"
	"github.com/holdfast-go/holdfast/internal/dev/lab/database"
	"github.com/holdfast-go/holdfast/internal/dev/lab/resolver"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// beat is how often the lab looks whether something is due.
	beat = 100 * time.Millisecond
	// keepStopped is how many tasks that have stopped the API still tells of.
	keepStopped = 100
	// maxRevisions bounds the task definition.
	maxRevisions = 10_000
	// dnsTTL is that of the load balancer's name, taskTTL that of Cloud Map's.
	dnsTTL  = 60 * time.Second
	taskTTL = 10 * time.Second
)

// Lab simulates an ECS service and its load balancer. Create it with [New].
type Lab struct {
	*task.Faults
	*account

	cfg   Config
	nodes []*node // one a zone
	api   *api.Server
	dns   *resolver.Server
	log   *slog.Logger
	time  *timeline
	wake  wait.Signal // has the loop look now
	tasks sync.WaitGroup

	mu         sync.Mutex
	role       template.Role
	group      *balancer.Group
	ctl        *service.Controller
	instances  []*instance // by their order
	revisions  []api.Revision
	images     map[string]task.Image
	parameters map[string]string
	history    history
	events     []api.Event
	last       service.Deployment
	deployed   int // how many deployments there were
}

// New builds the network and prepares the service. A program must call [Enter] first, and may call New
// only once.
func New(ctx context.Context, cfg Config) (*Lab, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	if err := os.MkdirAll(cfg.Logs, 0o755); err != nil {
		return nil, err
	}
	disk, err := vpc.NewDisk(storeDir(), cfg.StoreSize)
	if err != nil {
		return nil, err
	}
	network, err := vpc.New(ctx)
	if err != nil {
		return nil, err
	}

	if cfg.PostgreSQL {
		if cfg.Env["HOLDFAST_STORE"], err = startPostgreSQL(ctx, network, cfg.Logs); err != nil {
			return nil, err
		}
	}
	return newService(ctx, cfg, &account{net: network, disk: disk})
}

// newService prepares a service and its load balancer, and adds it to an account.
func newService(ctx context.Context, cfg Config, a *account) (*Lab, error) {
	group, err := balancer.New(cfg.balancerSettings())
	if err != nil {
		return nil, err
	}
	ctl, err := service.New(cfg.schedulerConfig())
	if err != nil {
		return nil, err
	}

	l := &Lab{
		account: a, cfg: cfg, group: group, ctl: ctl, log: cfg.Logger, time: newTimeline(cfg.Timeline), wake: wait.NewSignal(),
		images: map[string]task.Image{cfg.Image.Name: cfg.Image}, parameters: maps.Clone(cfg.Stack.Parameters), role: cfg.Stack.Role,
	}
	l.Faults = task.NewFaults(a.net, l.logFault)
	l.api = api.New(backend{l})
	l.api.Authorize(l.allows)
	l.api.Switch(func(s *api.Switches) { s.Stale = cfg.Stale })
	l.dns = resolver.New(l.resolve)

	for z := vpc.Zone(1); z <= vpc.Zones; z++ {
		n, err := newNode(ctx, a.net, z, cfg)
		if err != nil {
			return nil, err
		}
		l.nodes = append(l.nodes, n)
	}

	env, err := cfg.Stack.Environment(cfg.Env)
	if err != nil {
		return nil, err
	}
	if _, err := l.registerRevision(api.Revision{Image: cfg.Image.Name, Environment: env}); err != nil {
		return nil, err
	}
	l.logEvent(event{Event: "lab", Detail: cfg.Waits()})
	a.add(l)
	return l, nil
}

// startPostgreSQL starts a server that runs until the program exits, and returns its URL.
func startPostgreSQL(ctx context.Context, network *vpc.VPC, logs string) (string, error) {
	server, err := database.Start(ctx, network, logs)
	if err != nil {
		return "", err
	}
	password := rand.Text() // tasks cannot read the server's password file
	if err := server.AddUser(ctx, "service", password); err != nil {
		return "", errors.Join(err, server.Stop())
	}
	return fmt.Sprintf("postgres://service:%s@%s/service?sslmode=disable", password, server.Addr()), nil
}

// Run runs the service until ctx is done, and then kills its tasks.
func (l *Lab) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make(chan error, 2)
	var wg sync.WaitGroup
	mux := http.NewServeMux()
	mux.HandleFunc("/", l.serveAPI)
	mux.HandleFunc("GET /sessions/{task}/{token}", l.serveSession)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", netip.AddrPortFrom(vpc.API(), 80).String())
	if err != nil {
		return fmt.Errorf("lab: %w", err)
	}

	wg.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			errs <- err
		}
	})
	wg.Go(func() {
		if err := l.dns.Run(ctx, netip.AddrPortFrom(vpc.Resolver(), 53)); err != nil {
			errs <- err
		}
	})

	err = l.runTasks(ctx, errs)
	cancel()
	_ = server.Close()
	wg.Wait()
	return err
}

// runTasks runs the scheduler until ctx is done or errs has a value, and then kills the tasks.
func (l *Lab) runTasks(ctx context.Context, errs <-chan error) error {
	ctx, cancel := context.WithCancel(ctx)
	l.mu.Lock()
	l.ctl.Deploy(1, time.Now(), "created")
	l.mu.Unlock()

	err := l.loop(ctx, errs)
	cancel()
	err = errors.Join(err, l.Faults.Heal(context.WithoutCancel(ctx))) // a frozen task does not die
	l.tasks.Wait()
	return err
}

// loop does what is due until ctx ends.
func (l *Lab) loop(ctx context.Context, errs <-chan error) error {
	t := time.NewTicker(beat)
	defer t.Stop()
	for {
		l.step(ctx)
		if err := l.applyBalancerRules(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		select {
		case <-t.C:
		case <-l.wake:
		case err := <-errs:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

// step asks the scheduler and starts what it decides.
func (l *Lab) step(ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	before := l.group.Targets()
	l.group.Advance(now)
	l.logTargetChanges(before)
	var tasks []service.Task
	for _, t := range l.instances {
		tasks = append(tasks, l.view(now, t))
	}

	for _, a := range l.ctl.Step(now, tasks) {
		if a.Stop == "" {
			l.launch(ctx, a)
			continue
		}
		if t := l.findTask(a.Stop); t != nil {
			l.requestStop(t, stopOrder{drain: true, failed: a.Unhealthy, reason: a.Reason, code: "ServiceSchedulerInitiated"})
		}
	}

	l.noteDeployment(now)
	l.pruneStoppedTasks()
	l.history.add(now, l.snapshot())
}

// view is what the scheduler sees of a task.
func (l *Lab) view(now time.Time, t *instance) service.Task {
	v := t.task
	v.Protected = t.protected.After(now)
	switch l.group.State(v.ID) {
	case balancer.Healthy:
		v.Target = service.Healthy
		t.wasReady = true
	case balancer.Unhealthy, balancer.UnhealthyDraining:
		v.Target = service.Unhealthy
	case balancer.Initial, balancer.Draining, balancer.Unused:
		v.Target = service.Unknown
	}
	return v
}

// noteDeployment tells of a change of the current deployment.
func (l *Lab) noteDeployment(now time.Time) {
	d := l.ctl.Primary()
	if d == l.last {
		return
	}
	if d.Since != l.last.Since {
		l.deployed++
	}
	if d.State != l.last.State || d.Since != l.last.Since {
		text := fmt.Sprintf("deployment %d of revision %d: %s (%s)", l.deployed, d.Revision, d.State, d.Reason)
		l.logEvent(event{Event: "deployment", Detail: text})
		l.event(now, text)
	}
	l.last = d
}

// maxEvents is how many events of the service the API tells.
const maxEvents = 100

func (l *Lab) event(now time.Time, text string) {
	l.events = append([]api.Event{{At: now, Message: "(service " + l.cfg.Stack.Service.ServiceName + ") " + text}}, l.events...)
	l.events = l.events[:min(len(l.events), maxEvents)]
}

// pruneStoppedTasks drops the oldest tasks that have stopped.
func (l *Lab) pruneStoppedTasks() {
	stopped := 0
	for _, t := range l.instances {
		if t.task.Status == service.Stopped {
			stopped++
		}
	}
	l.instances = slices.DeleteFunc(l.instances, func(t *instance) bool {
		if stopped > keepStopped && t.task.Status == service.Stopped {
			stopped--
			return true
		}
		return false
	})
}

func (l *Lab) findTask(id string) *instance {
	if i := slices.IndexFunc(l.instances, func(t *instance) bool { return t.task.ID == id }); i >= 0 {
		return l.instances[i]
	}
	return nil
}

// applyBalancerRules applies the current rules to each load balancer node.
func (l *Lab) applyBalancerRules(ctx context.Context) error {
	l.mu.Lock()
	var wanted []balancer.Node
	for _, n := range l.nodes {
		wanted = append(wanted, l.group.Node(int(n.place.Zone)))
	}
	l.mu.Unlock()

	for i, n := range l.nodes {
		changed, err := n.applyRules(ctx, wanted[i])
		if err != nil {
			return err
		}
		if changed {
			l.logEvent(event{Event: "flows", Zone: n.place.Zone.Name(), Detail: describeFlows(wanted[i])})
		}
	}
	return nil
}

// registerRevision creates a revision of the task definition.
func (l *Lab) registerRevision(r api.Revision) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.cfg.Stack.Container()
	if len(l.revisions) > 0 {
		last := l.revisions[len(l.revisions)-1]
		if r.Image == "" {
			r.Image = last.Image
		}
		if len(r.Environment) == 0 {
			r.Environment = last.Environment
		}
	}

	if _, ok := l.images[r.Image]; !ok {
		return 0, fmt.Errorf("lab: unknown image %q; the registered images are %q", r.Image, slices.Sorted(maps.Keys(l.images)))
	}
	if len(l.revisions) >= maxRevisions {
		return 0, fmt.Errorf("lab: there are %d revisions already: start a new lab", maxRevisions)
	}

	r.Number = len(l.revisions) + 1
	r.Container, r.CPU, r.Memory, r.StopTimeout = c.Name, l.cfg.Stack.Task.CPU, l.cfg.Stack.Task.Memory, c.Stop()
	l.revisions = append(l.revisions, r)
	return r.Number, nil
}

// AddImage registers an image, so that revisions can refer to it by name.
func (l *Lab) AddImage(i task.Image) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.images[i.Name] = i
}

// SetParameter sets a Systems Manager parameter. Only tasks that start afterwards see the new value.
func (l *Lab) SetParameter(name, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parameters[name] = value
}

// resolve answers names of the lab.
func (l *Lab) resolve(name string) ([]netip.Addr, time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch name {
	case l.cfg.apiName(), "data-" + l.cfg.apiName():
		return []netip.Addr{vpc.API()}, dnsTTL, true
	case l.cfg.balancerName():
		return l.balancerAddrs(), dnsTTL, true
	case l.cfg.tasksName():
		var addrs []netip.Addr
		for _, t := range l.instances {
			if t.task.Status == service.Running && t.task.Container != service.Unhealthy {
				addrs = append(addrs, t.place.Addr)
			}
		}
		return addrs, taskTTL, true
	}
	return nil, 0, false
}

// balancerAddrs are the nodes that the balancer's name has.
func (l *Lab) balancerAddrs() []netip.Addr {
	var addrs []netip.Addr
	for _, n := range l.nodes {
		if l.group.InDNS(int(n.place.Zone)) {
			addrs = append(addrs, n.place.Addr)
		}
	}
	return addrs
}

func (c Config) apiName() string      { return "api.lab" }
func (c Config) balancerName() string { return c.Stack.Service.ServiceName + ".elb.lab" }

// tasksName is what the template says, or the name that Cloud Map's API tells.
func (c Config) tasksName() string {
	return cmp.Or(c.Stack.TaskName, c.Stack.Service.ServiceName+"."+api.Namespace(c.Stack.Cluster))
}

//go:build pairs

package pairs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

const (
	replaceAfter = 30 * time.Second  // from an unplanned loss to the start of the replacement
	stoppedAfter = 15 * time.Second  // from an exit to the status STOPPED, which a lost host never gets
	healthyAfter = 5 * time.Second   // from readiness to the passed health check
	stopTimeout  = 120 * time.Second // from SIGTERM to SIGKILL
	kitGivesUp   = 90 * time.Second  // the kit cancels a start after this time, whereas a real process keeps waiting
	joinWithin   = 3 * time.Second   // from the start of a task until it has normally joined
	formWithin   = 6 * time.Second   // from the start of a task until it may form a cluster
	removeAfter  = 8 * time.Second   // the session and stable-after
	tick         = 250 * time.Millisecond
)

type state int

const (
	starting state = iota
	running
	stopping
	exited
)

// A task is one process.
type task struct {
	place, zone, version int
	state                state
	node                 *holdfast.Node // nil while starting
	spare                bool           // it only reserves an address
	ready                bool
	doomed               bool // an event has stopped it, so it could not have served
	hit                  bool // an event has singled it out, so the cluster may move its shards
	removable            bool // it was silent for so long that the cluster may remove it
	vanished             bool
	examined             bool // see service.markExposed

	began, readyAt, exitedAt time.Time
	replaceAt                time.Time // it counts toward the desired number until then
	offline                  time.Time // it cannot reach the store until then
	paused                   time.Time // it cannot reach anything until then
}

func (t *task) String() string {
	return fmt.Sprintf("task %d (v%d, zone %d)", t.place, t.version, t.zone)
}

func isRunning(t *task) bool { return t.state == running }
func isMember(t *task) bool  { return t.node != nil && t.state != exited }

// A place is one of the kit's nodes. Its next process waits in Config.Configure until it is given a task.
type place struct {
	task *task
	next chan *task
}

// platform schedules tasks as ECS does, and injects the events.
type platform struct {
	c      *holdfasttest.Cluster
	ctx    context.Context //nolint:containedctx // it lasts as long as the cell
	store  journal.Journal
	places []place
	rec    *record

	mu                      sync.Mutex
	choice, jitter          *rand.Rand
	tasks                   []*task
	desired, version, surge int
	versions                int
	joinOnly                bool
	lostZones               [3]bool

	storeDown, storeHangs, storeSlow, discoveryDown time.Time // until when
}

func newPlatform(ctx context.Context, c cell, rec *record) *platform {
	p := &platform{
		ctx: ctx, store: memory.New(), places: make([]place, c.places()), rec: rec, desired: c.nodes, surge: c.nodes, version: 1, versions: 1,
		choice: rand.New(rand.NewPCG(c.seed, 1)), jitter: rand.New(rand.NewPCG(c.seed, 2)),
	}
	for i := range p.places {
		p.places[i].next = make(chan *task)
	}
	return p
}

// configure is called by the kit before each start of a process.
func (p *platform) configure(i int, cfg *holdfast.Config) {
	t, initial := p.nextTask(i)
	if t == nil {
		cfg.Cluster = "" // the run has finished, so the start must fail
		return
	}

	p.mu.Lock()
	discovery := p.discoveryDown
	cfg.Bootstrap.JoinOnly = p.joinOnly
	p.mu.Unlock()
	wait.Sleep(p.ctx, time.Until(discovery)) // only a starting node uses discovery

	cfg.Journal, cfg.Evidence = &link{p.store, p, t}, p
	cfg.Zone, cfg.AppVersion = fmt.Sprint("zone-", t.zone), fmt.Sprint(t.version)
	cfg.Bootstrap.RequiredContactPoints, cfg.Shutdown.StopTimeout = 1, stopTimeout
	cfg.HTTP = &holdfast.HTTP{Handler: func(*holdfast.Node) http.Handler { return http.NotFoundHandler() }}
	if initial {
		cfg.Bootstrap.StableMargin, cfg.ProbeInterval = 100*time.Millisecond, 200*time.Millisecond
	}
	if t.spare {
		cfg.Entities, cfg.HTTP, cfg.Observe.NoMetrics = nil, nil, true
	}
	if *logLevel != "" {
		cfg.Logger = p.rec.logger()
	}
}

// nextTask blocks until a task is to start at a place.
func (p *platform) nextTask(i int) (t *task, initial bool) {
	p.mu.Lock()
	t = p.places[i].task
	switch {
	case t == nil:
		t = &task{place: i, zone: i % 3, version: 1, spare: i >= p.desired, began: time.Now()}
		p.places[i].task, p.tasks = t, append(p.tasks, t)
		p.mu.Unlock()
		return t, true
	case t.state == starting && p.ctx.Err() == nil && time.Since(t.began) >= kitGivesUp:
		t.began = time.Now()
		p.mu.Unlock()
		return t, false
	case t.state == starting && p.ctx.Err() == nil:
		p.rec.failedStart(t)
		p.markExited(t, true)
	}
	p.mu.Unlock()

	select {
	case t = <-p.places[i].next:
		return t, false
	case <-p.ctx.Done():
		return nil, false
	}
}

// retireSpares stops the nodes that exceed the cluster's size. The kit can only begin with all nodes running.
func (p *platform) retireSpares(c *holdfasttest.Cluster) {
	p.c = c
	p.observe()
	var wg sync.WaitGroup
	for _, t := range p.find(func(t *task) bool { return t.spare }) {
		wg.Go(func() {
			p.locked(func() { t.state, t.doomed = stopping, true })
			_ = t.node.Shutdown(p.ctx)
			p.locked(func() { p.markExited(t, false) })
		})
	}
	wg.Wait()
	p.locked(func() { p.joinOnly = true })
}

func (p *platform) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// run observes and schedules the tasks until ctx is done.
func (p *platform) run(ctx context.Context) {
	for i := 0; wait.Sleep(ctx, tick); i++ {
		p.observe()
		if i%4 == 0 {
			for _, t := range p.find(isRunning) {
				ready, _ := t.node.Ready(ctx)
				p.locked(func() { t.ready = ready })
			}
		}
		p.locked(p.schedule)
	}
}

// observe notices the tasks that have started or exited.
func (p *platform) observe() {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, t := range p.tasks {
		if t.state == starting {
			t.node = p.c.Node(t.place)
			if t.node != nil {
				t.state, t.ready, t.readyAt = running, true, time.Now()
				p.rec.note("%v is ready", t)
			}
		}
		if t.state == running && t.node.Err() != nil {
			p.rec.exit(t, t.node.Err(), p.countMembers())
			t.doomed = t.removable
			t.state, t.replaceAt = stopping, time.Now().Add(stopTimeout+replaceAfter)
			p.c.Go(func(context.Context) { p.awaitExit(t, true) })
		}
	}

	// No service is possible while the events have stopped or paused every member, and no new task could form a cluster.
	if !slices.ContainsFunc(p.tasks, func(t *task) bool {
		return (t.node != nil && !t.doomed && time.Now().After(t.paused)) || (t.state == starting && time.Since(t.began) > formWithin)
	}) {
		p.rec.excuse(tick)
	}

	// With JoinOnly, the waiting tasks never form a cluster. A person enables that, and starts them again.
	if p.joinOnly && !slices.ContainsFunc(p.tasks, isMember) {
		p.rec.person(!slices.ContainsFunc(p.tasks, func(t *task) bool { return t.node != nil && !t.doomed }))
		p.joinOnly = false
		for _, t := range p.tasks {
			if t.state == starting {
				p.c.Kill(t.place)
				p.markExited(t, false)
			}
		}
	}
}

// countMembers returns the number of members that no event has stopped. The caller must hold mu.
func (p *platform) countMembers() (n int) {
	for _, t := range p.tasks {
		if isMember(t) && !t.doomed {
			n++
		}
	}
	return n
}

func (p *platform) markExited(t *task, unplanned bool) {
	if t.state == exited {
		return
	}
	t.state, t.exitedAt = exited, time.Now()
	if unplanned {
		t.replaceAt = time.Now().Add(replaceAfter)
	}
}

func (p *platform) awaitExit(t *task, unplanned bool) {
	timeout := time.NewTimer(stopTimeout)
	defer timeout.Stop()
	select {
	case <-t.node.Done():
	case <-timeout.C:
		p.rec.killed(t)
		p.c.Kill(t.place)
	}
	p.rec.note("%v has exited", t)
	p.locked(func() { p.markExited(t, unplanned) })
}

// schedule starts and stops tasks to reach the desired number and version.
func (p *platform) schedule() {
	now := time.Now()
	var current, old []*task
	total, healthy := 0, 0
	isHealthy := func(t *task) bool { return t.state == running && t.ready && now.Sub(t.readyAt) >= healthyAfter }
	for _, t := range p.tasks {
		switch counted := t.state <= running || now.Before(t.replaceAt); {
		case counted && t.version == p.version:
			current = append(current, t)
		case counted:
			old = append(old, t)
		case t.state == exited:
			continue
		}
		total++
		if isHealthy(t) {
			healthy++
		}
	}

	for n := len(current); n < p.desired && total < p.desired+p.surge && p.start(); n++ {
		total++
	}

	minimum := p.desired
	if p.surge == 0 {
		minimum--
	}
	for len(old) > 0 {
		i := p.inFullestZone(old)
		t := old[i]
		old = slices.Delete(old, i, i+1)
		switch {
		case isHealthy(t) && healthy > minimum:
			healthy--
			p.stop(t)
		case !isHealthy(t) && (t.state == starting || healthy >= p.desired):
			p.stop(t)
		}
	}

	// Scaling in first cancels replacements, and then stops tasks in the fullest zone.
	for len(current) > p.desired {
		i := slices.IndexFunc(current, func(t *task) bool { return t.state != running })
		if i < 0 {
			i = p.inFullestZone(current)
		}
		current[i].replaceAt = time.Time{}
		p.stop(current[i])
		current = slices.Delete(current, i, i+1)
	}
}

// inFullestZone shuffles tasks, and returns the index of one whose zone has most tasks of the service.
func (p *platform) inFullestZone(tasks []*task) int {
	p.choice.Shuffle(len(tasks), func(i, j int) { tasks[i], tasks[j] = tasks[j], tasks[i] })
	count := zoneCounts(p.tasks)
	return slices.Index(tasks, slices.MaxFunc(tasks, func(a, b *task) int { return count[a.zone] - count[b.zone] }))
}

func zoneCounts(tasks []*task) (count [3]int) {
	for _, t := range tasks {
		if t.state <= running {
			count[t.zone]++
		}
	}
	return count
}

// start starts a task in the emptiest zone, at the address that has been unused for longest.
func (p *platform) start() bool {
	t := &task{version: p.version, zone: -1, began: later(time.Now(), p.discoveryDown)}
	count := zoneCounts(p.tasks)
	own := zoneCounts(slices.DeleteFunc(slices.Clone(p.tasks), func(t *task) bool { return t.version != p.version }))
	for zone := range count {
		if !p.lostZones[zone] && (t.zone < 0 || cmp.Or(count[zone]-count[t.zone], own[zone]-own[t.zone]) < 0) {
			t.zone = zone
		}
	}

	var former []*task
	for _, at := range p.places {
		if at.task.state == exited && !at.task.vanished {
			former = append(former, at.task)
		}
	}
	slices.SortStableFunc(former, func(a, b *task) int { return a.exitedAt.Compare(b.exitedAt) })
	for _, f := range former {
		t.place = f.place
		select {
		case p.places[f.place].next <- t:
			p.places[f.place].task, p.tasks = t, append(p.tasks, t)
			p.rec.note("start %v", t)
			return true
		default: // the kit has not restarted this node yet
		}
	}
	return false
}

// stop sends SIGTERM. The kit cannot send it to a starting node, so such a node is killed, unless it is about to join.
func (p *platform) stop(t *task) {
	switch t.state {
	case stopping, exited:
	case starting:
		if age := time.Since(t.began); age >= 0 && age < joinWithin {
			return // the next round of the scheduler retries
		}
		p.rec.note("stop %v during its start", t)
		p.c.Kill(t.place)
		t.doomed = true
		p.markExited(t, false)
	case running:
		p.rec.note("SIGTERM to %v", t)
		t.state, t.doomed = stopping, true
		pause := time.Until(t.paused)
		p.c.Go(func(ctx context.Context) {
			wait.Sleep(ctx, pause)
			p.c.Go(func(ctx context.Context) { _ = t.node.Shutdown(ctx) })
			p.awaitExit(t, false)
		})
	}
}

// Stopped implements cluster.Evidence.
func (p *platform) Stopped(_ context.Context, nodes []member.Node) (ids []member.NodeID, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if time.Now().Before(p.discoveryDown) {
		return nil, errors.New("the API of the platform is unavailable")
	}
	for _, t := range p.tasks {
		if t.node != nil && t.state == exited && !t.vanished && time.Since(t.exitedAt) >= stoppedAfter && slices.Contains(nodes, t.node.Self()) {
			ids = append(ids, t.node.Self().ID)
		}
	}
	return ids, nil
}

// settled reports whether exactly the desired tasks are running and ready.
func (p *platform) settled() bool {
	live := p.find(func(t *task) bool { return t.state != exited })
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(live) == p.desired && !slices.ContainsFunc(live, func(t *task) bool { return t.state != running || !t.ready || t.version != p.version })
}

func (p *platform) awaitSettled() {
	for wait.Sleep(p.ctx, tick) {
		if p.settled() || p.rec.elapsed() >= giveUpAfter {
			return
		}
	}
}

// entry returns the node that a load balancer would choose, or nil.
func (p *platform) entry() *holdfast.Node {
	p.mu.Lock()
	defer p.mu.Unlock()

	var ready, others []*task
	for _, t := range p.tasks {
		switch {
		case !isMember(t) || time.Now().Before(t.paused):
		case t.state == running && t.ready:
			ready = append(ready, t)
		default:
			others = append(others, t)
		}
	}
	if len(ready) == 0 {
		ready = others // a balancer without healthy targets tries all
	}
	if len(ready) == 0 {
		return nil
	}
	return ready[p.jitter.IntN(len(ready))].node
}

// find returns the matching tasks.
func (p *platform) find(match func(*task) bool) []*task {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.tasks), func(t *task) bool { return !match(t) })
}

// pick is like find, but shuffles the result with the seed.
func (p *platform) pick(match func(*task) bool) []*task {
	found := p.find(match)
	p.locked(func() { p.choice.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] }) })
	return found
}

func leads(t *task) bool { return isMember(t) && t.node.View().Leader == t.node.Self().ID }

// leader returns the leader, or any member during an election.
func (p *platform) leader() []*task { return first(1, append(p.pick(leads), p.pick(isMember)...)) }

func (p *platform) follower() []*task {
	return first(1, p.pick(func(t *task) bool { return isMember(t) && !leads(t) }))
}

// victim returns the leader or a follower, with equal probability.
func (p *platform) victim() []*task {
	var leader bool
	p.locked(func() { leader = p.choice.IntN(2) == 0 })
	if f := p.follower(); !leader && len(f) > 0 {
		return f
	}
	return p.leader()
}

func (p *platform) size() (n int) {
	p.locked(func() { n = p.desired })
	return n
}

func (p *platform) newVersion() (v int) {
	p.locked(func() { p.versions++; v = p.versions })
	return v
}

// deploy replaces all tasks of other versions, with up to surge additional tasks.
func (p *platform) deploy(version, surge int) (previous int) {
	p.locked(func() {
		previous, p.version, p.surge = p.version, version, surge
		p.schedule()
	})
	return previous
}

func (p *platform) scale(n int) {
	p.locked(func() {
		p.desired = n
		p.schedule()
	})
}

// reclaim stops tasks with notice, as AWS does with Spot capacity.
func (p *platform) reclaim(tasks ...*task) {
	p.locked(func() {
		for _, t := range tasks {
			t.replaceAt = time.Now().Add(replaceAfter)
			p.stop(t)
		}
	})
}

func (p *platform) crash(tasks ...*task) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, t := range tasks {
		if t.state != exited {
			p.rec.note("%v is lost; leader: %v", t, leads(t))
			p.rec.excuse(0)
			p.c.Kill(t.place)
			unplanned := !t.doomed
			t.doomed, t.hit = true, true
			p.markExited(t, unplanned)
		}
	}
}

// vanish removes hosts. Their addresses stay silent, and the platform never reports that their tasks have stopped.
func (p *platform) vanish(tasks ...*task) {
	for _, t := range tasks {
		p.locked(func() { t.vanished = true })
		for other := range p.places {
			if other != t.place {
				p.c.Cut(t.place, other)
			}
		}
	}
	p.crash(tasks...)
}

func (p *platform) loseZone() {
	for _, in := range p.victim() {
		p.locked(func() { p.lostZones[in.zone] = true })
		p.vanish(p.find(func(t *task) bool { return t.zone == in.zone && t.state != exited })...)
	}
}

// pause separates tasks from the other nodes, the store and the clients. The kit cannot stop their goroutines.
func (p *platform) pause(d time.Duration, tasks ...*task) {
	p.locked(func() {
		for _, t := range tasks {
			p.rec.note("pause %v for %v; leader: %v", t, d, leads(t))
			t.hit, t.paused = true, later(t.paused, time.Now().Add(d))
			t.offline, t.removable = later(t.offline, t.paused), t.removable || d >= removeAfter
			p.c.Pause(t.place, d)
		}
	})
	p.rec.excuse(0)
	time.Sleep(d)
	p.rec.excuse(0)
}

// blip interrupts all connections between the nodes.
func (p *platform) blip(d time.Duration, withStore bool) {
	p.locked(func() {
		for _, t := range p.tasks {
			if t.state == exited {
				continue
			}
			if withStore {
				t.offline = later(t.offline, time.Now().Add(d))
			}
			p.c.Pause(t.place, d)
		}
	})
	p.rec.excuse(d)
	time.Sleep(d)
}

func (p *platform) breakStore(until *time.Time, d time.Duration) {
	p.locked(func() { *until = time.Now().Add(d) })
	p.rec.excuse(d)
	time.Sleep(d)
}

func (p *platform) slowStore(d time.Duration) {
	p.locked(func() { p.storeSlow = time.Now().Add(d) })
	p.rec.slow(d)
	time.Sleep(d)
}

func (p *platform) breakDiscovery(d time.Duration) {
	p.locked(func() { p.discoveryDown = time.Now().Add(d) })
	time.Sleep(d)
}

// logger returns a logger that prints the time since the first event.
func (r *record) logger() *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(cmp.Or(*logLevel, "info")))
	return slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.String("t", fmt.Sprintf("%.2f", r.elapsed().Seconds()))
		}
		return a
	}}))
}

//go:build system

package generated_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/workflow"
)

// A world is one run of a program, and everything that was observed in it.
type world struct {
	*program
	c       *holdfasttest.Cluster
	types   []entityType
	flow    *workflow.Type[int, int]
	began   time.Time
	started chan struct{}
	// permits has a channel for each place. A node starts there when it receives its version.
	permits []chan string

	running, daemons, overlaps, fed atomic.Int32

	mu         sync.Mutex
	members    []*member
	traces     []trace
	sends      int
	lastActive time.Duration
	// applied lists the messages that have changed an entity, and final the messages that its state has at the end.
	applied, final map[address][]int
	saved          map[address]state
	remembered     map[address]context.Context
	forgotten      []address
	warnings       []string
}

// A trace records what has happened to a message.
type trace struct {
	order, starts                     int // order is 0 if the message was not sent
	effects                           int // the number of completed effects
	sender, node                      string
	sent, started, finished, returned time.Duration
	err, handlerErr                   error
}

type member struct {
	*holdfast.Node
	requests    sync.WaitGroup
	from, until time.Duration // until is 0 while it takes requests
	received    map[int]int
}

func (w *world) now() time.Duration { return time.Since(w.began) }

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) update(m *message, f func(*trace)) {
	w.locked(func() {
		w.lastActive = w.now()
		f(&w.traces[m.n])
	})
}

func (w *world) recordSend(m *message, sender, node string) {
	w.update(m, func(t *trace) {
		if t.order == 0 {
			w.sends++
			t.order = w.sends
			t.sender = sender
			t.node = node
			t.sent = w.now() + m.delay
		}
	})
}

// run runs a program with its planned change, or else on a single node, where no shard can move.
func run(t *testing.T, p *program, changes bool) *world {
	w := &world{
		program: p, traces: make([]trace, len(p.messages)), applied: map[address][]int{}, final: map[address][]int{},
		saved: map[address]state{}, remembered: map[address]context.Context{},
	}
	cfg := holdfasttest.Config{Runs: 1, Seed: p.seed, Logger: slog.New(warningLog{w})}
	initial, spare := 1, 0
	if changes {
		initial = 3
		if p.change == "leave" {
			initial = 4
		}
		spare = map[string]int{"join": 1, "update": 1, "surge": 3, "scale": 3}[p.change]
	}
	cfg.Nodes = initial + spare

	for typ := range p.kinds {
		w.types = append(w.types, w.declare(typ))
		cfg.Entities = append(cfg.Entities, w.types[typ].Entity)
	}
	if p.has["daemon"] {
		cfg.Entities = append(cfg.Entities, w.declareDaemon())
	}

	if p.has["workflows"] {
		w.flow = workflow.New("flow", w.runWorkflow)
		w.flow.Shards = p.shards
		cfg.Entities = append(cfg.Entities, w.flow)
	}

	// The kit restarts every stopped node. Blocking in Configure keeps a place empty, which allows scaling.
	var over <-chan struct{}
	var store slowStore
	cfg.Setup = func(ctx context.Context, _ *holdfasttest.Env) error {
		over = ctx.Done()
		store = slowStore{memory.New(), p.latency}
		w.started = make(chan struct{})
		for place := range cfg.Nodes {
			w.permits = append(w.permits, make(chan string, 1))
			w.permits[place] <- "1"
		}
		return nil
	}
	cfg.Configure = func(place int, c *holdfast.Config) {
		select {
		case c.AppVersion = <-w.permits[place]:
		case <-over:
		}
		if p.latency > 0 {
			c.Journal = store
		}
		c.Observe.NoMetrics = true
		c.Bootstrap.StableMargin = 100 * time.Millisecond
		for typ := range 3 {
			if p.has["roles"] && (typ != place%3 || !changes) {
				c.Roles = append(c.Roles, fmt.Sprint("role", typ))
			}
		}
	}

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		w.c = c
		for place := initial; place < cfg.Nodes; place++ {
			w.check(c.Node(place).Shutdown(c.Context()))
		}
		time.Sleep(time.Second)

		w.locked(func() { w.began = time.Now() })
		for place := range initial {
			w.enlist(place)
		}
		close(w.started)

		var all sync.WaitGroup
		if changes {
			all.Go(w.applyChange)
		}
		for i, s := range p.sessions {
			if !s.daemon {
				time.Sleep(s.at - w.now())
				all.Go(func() { w.runSession(i, s) })
			}
		}
		all.Wait()
		w.collect()
	})
	return w
}

func (w *world) check(err error) {
	if err != nil {
		w.c.Error(err)
	}
}

// enlist adds a ready node to the load balancer. Like a server, the node finishes its requests before it exits.
func (w *world) enlist(place int) {
	m := &member{Node: w.c.Node(place), from: w.now(), received: map[int]int{}}
	_, err := m.CoordinatedShutdown().AddTask(coordinatedshutdown.BeforeServiceUnbind, "drain clients", 0, func(context.Context) error {
		if w.has["balancer"] {
			time.Sleep(2 * time.Second)
		}
		w.locked(func() { m.until = w.now() })
		m.requests.Wait()
		return nil
	})
	w.check(err)

	if w.has["topics"] {
		sub, err := topic.Subscribe(m.PubSub(), pubsub.Options{})
		w.check(err)
		go func() {
			for n := range sub.C() {
				w.locked(func() { m.received[n]++ })
			}
		}()
	}
	w.locked(func() { w.members = append(w.members, m) })
}

// serving returns the members that take requests. The lock must be held.
func (w *world) serving() []*member {
	return slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool { return m.until > 0 })
}

func (w *world) runSession(i int, s session) {
	var via *member
	w.locked(func() {
		ready := w.serving()
		via = ready[i%len(ready)]
		via.requests.Add(1)
	})
	defer via.requests.Done()
	for _, m := range s.messages {
		_ = w.send(w.c.Context(), via.Node, fmt.Sprint("client ", i), string(via.Self().ID), m) // send records the error
	}
}

func (w *world) applyChange() {
	time.Sleep(w.changeAt)
	switch w.change {
	case "join":
		w.start("1", 3)
	case "leave":
		w.stop(int(w.seed % 4))
	case "restart":
		for place := range 3 {
			w.stop(place)
			w.start("2", place)
		}
	case "update":
		for place := range 3 {
			w.start("2", (place+3)%4)
			w.stop(place)
		}
	case "surge":
		w.start("2", 3, 4, 5)
		w.stop(0, 1, 2)
	case "scale":
		w.start("1", 3, 4, 5)
		time.Sleep(2 * time.Second)
		w.stop(0, 4, 5)
	}
}

func (w *world) start(version string, places ...int) {
	for _, place := range places {
		w.permits[place] <- version
	}
	for _, place := range places {
		for deadline := w.now() + 2*time.Minute; ; {
			time.Sleep(50 * time.Millisecond)
			if w.c.Node(place) != nil {
				break
			}
			if w.now() > deadline {
				w.c.Fatalf("node %d has not started", place)
			}
		}
		w.enlist(place)
	}
	time.Sleep(w.gap)
}

func (w *world) stop(places ...int) {
	var all sync.WaitGroup
	for _, place := range places {
		all.Go(func() { w.check(w.c.Node(place).Shutdown(w.c.Context())) })
	}
	all.Wait()
	time.Sleep(w.gap)
}

// collect waits until the program is idle, and reads the final states.
func (w *world) collect() {
	var via *member
	for busy := true; busy; {
		time.Sleep(time.Second)
		w.locked(func() {
			via = w.serving()[0]
			busy = w.running.Load() > 0 || w.now()-w.lastActive < 3*time.Second
		})
		if w.now() > 2*time.Minute {
			w.c.Fatal("the program does not become idle")
		}
	}

	// With many shards and a slow store, reading the records of remembered entities takes a while.
	for deadline := w.now() + 30*time.Second; len(w.findForgotten()) > 0 && w.now() < deadline; {
		time.Sleep(time.Second)
	}
	w.forgotten = w.findForgotten()

	for _, m := range w.messages {
		if _, done := w.final[m.to]; !done {
			log, err := w.types[m.to.typ].read.Ask(w.c.Context(), via.Node, m.to.id(), struct{}{})
			w.check(err)
			w.final[m.to] = log
			if isDurable(w.kinds[m.to.typ]) {
				w.locked(func() { w.applied[m.to] = log })
			}
		}
	}
}

// findForgotten returns the remembered entities that are not running.
func (w *world) findForgotten() (stopped []address) {
	w.locked(func() {
		for a, life := range w.remembered {
			if life.Err() != nil {
				stopped = append(stopped, a)
			}
		}
	})
	return stopped
}

// warningLog collects the warnings that the nodes log while the program runs.
type warningLog struct{ w *world }

func (warningLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (l warningLog) WithAttrs([]slog.Attr) slog.Handler         { return l }
func (l warningLog) WithGroup(string) slog.Handler              { return l }

func (l warningLog) Handle(_ context.Context, r slog.Record) error {
	attrs := map[string]string{}
	for a := range r.Attrs {
		attrs[a.Key] = a.Value.String()
	}
	l.w.locked(func() {
		if !l.w.began.IsZero() {
			l.w.warnings = append(l.w.warnings, fmt.Sprint(l.w.now(), " ", r.Message, " ", attrs))
		}
	})
	return nil
}

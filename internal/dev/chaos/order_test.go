//go:build system && unix

package chaos_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// loggedEnv holds a [logged] as JSON in a process that is to be a node.
	loggedEnv = "HOLDFAST_CHAOS_NODE"
	// orderSenders send from the test's own process, by turns from its nodes, each
	// to orderEntities entities in orderShards shards.
	orderSenders, orderEntities, orderShards = 16, 300, 200
	// A sender sends orderBurst messages each orderTick.
	orderTick, orderBurst = 5 * time.Millisecond, 4
	// orderHere nodes are in the test's process and live on, orderThere are
	// processes of their own.
	orderHere, orderThere = 2, 3
)

// logged is a node whose entities log what they are told.
type logged struct {
	Targets []string
	Port    int
	Log     string
	// Store is the path of a SQLite journal. If it is set, the node hosts pools instead.
	Store string

	pools sharding.Entity
}

func TestMain(m *testing.M) {
	if spec := os.Getenv(loggedEnv); spec != "" {
		if err := runLogged(spec); err != nil {
			fmt.Fprintln(os.Stderr, "chaos node:", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// runLogged is a node until SIGTERM or the end of standard input.
func runLogged(spec string) error {
	var l logged
	if err := json.Unmarshal([]byte(spec), &l); err != nil {
		return err
	}
	stopped, stop := context.WithCancel(context.Background())
	defer stop()

	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // whatever ends it, the test is gone
		stop()
	}()
	node, end, err := l.start(stopped)
	if err != nil {
		return err
	}

	fmt.Println(node.Self().ID)
	go func() {
		_ = node.ShutdownOnSignals(stopped, os.Exit)
		stop()
	}()
	<-stopped.Done()
	err = node.Shutdown(context.Background())
	end()
	return err
}

func (l logged) start(ctx context.Context) (node *holdfast.Node, end func(), err error) {
	f, err := os.OpenFile(l.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, nil, err
	}
	d, err := static.Parse(l.Targets...)
	if err != nil {
		return nil, nil, err
	}

	entity, open := sharding.Entity(loggedType(f)), (func(context.Context) (journal.Journal, error))(nil)
	if l.Store != "" {
		entity = l.pools
		if entity == nil {
			entity, _ = newPools()
		}
		open = func(ctx context.Context) (journal.Journal, error) {
			return sqlite.Open(ctx, sqlite.Config{Path: l.Store})
		}
	}

	node, err = holdfast.Start(ctx, holdfast.Config{
		Cluster: "order", Entities: []sharding.Entity{entity}, OpenJournal: open, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: l.Port, Discovery: d,
		Bootstrap:     bootstrap.Settings{RequiredContactPoints: orderHere + orderThere, StableMargin: 100 * time.Millisecond},
		ProbeInterval: 50 * time.Millisecond, DrainIdle: 10 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		_ = f.Close()
		return nil, nil, err
	}
	return node, func() { _ = f.Close() }, nil
}

// loggedEntity is an entity type whose entities write each message to a file
// before they answer: one write each, so that a kill loses none.
type loggedEntity struct {
	def sharding.Definition
	to  io.Writer
}

// putMethod is what they are told by; all nodes of a process share it.
var putMethod, putDef = sharding.MakeMethod[numbered, uint64]("logged", "put", nil, nil)

func loggedType(to io.Writer) loggedEntity {
	return loggedEntity{sharding.Definition{Name: "logged", Shards: orderShards, Methods: map[string]*sharding.MethodDef{"put": putDef}}, to}
}

func (e loggedEntity) Definition() *sharding.Definition {
	def := e.def
	def.New = func() sharding.Behavior { return &loggedBehavior{to: e.to} }
	return &def
}

type loggedBehavior struct {
	to io.Writer
	a  *sharding.Activation
}

func (b *loggedBehavior) Start(_ context.Context, a *sharding.Activation) error {
	b.a = a
	return nil
}

func (b *loggedBehavior) Handle(_ context.Context, c *sharding.Call) (any, error) {
	m, ok := c.Request.(numbered)
	if !ok {
		return nil, fmt.Errorf("got a %T", c.Request)
	}
	r := entry{numbered: m, Shard: uint32(b.a.Shard), Generation: uint32(b.a.Generation), Epoch: b.a.Epoch}
	if _, err := b.to.Write(r.append(nil)); err != nil {
		return nil, err
	}
	return m.Seq, nil
}

func (b *loggedBehavior) Stop(context.Context) {}

// nodes are the cluster under test.
type nodes struct {
	t       *testing.T
	dir     string
	targets []string
	ports   []int
	here    []*holdfast.Node
	there   map[int]*there // by place
	logs    []string
	deaths  sync.WaitGroup
	// base has the settings that all nodes share.
	base logged
}

// there is a node in a process of its own.
type there struct {
	*exec.Cmd

	gone chan struct{} // closed when the process has ended
}

func (n *nodes) spec(place int) logged {
	log := filepath.Join(n.dir, fmt.Sprintf("%d-%d.log", place, len(n.logs)))
	n.logs = append(n.logs, log)
	l := n.base
	l.Targets, l.Port, l.Log = n.targets, n.ports[place], log
	return l
}

// spawn starts a node in a process of its own.
func (n *nodes) spawn(place int) (serves <-chan error) {
	n.t.Helper()
	spec, err := json.Marshal(n.spec(place))
	if err != nil {
		n.t.Fatal(err)
	}

	cmd := exec.Command(os.Args[0]) //nolint:noctx // it is killed, or ends with its input
	cmd.Env, cmd.Stderr = append(os.Environ(), loggedEnv+"="+string(spec)), os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		n.t.Fatal(err)
	}

	out, err := cmd.StdoutPipe()
	if err != nil {
		n.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}

	p := &there{cmd, make(chan struct{})}
	n.there[place] = p
	done := make(chan error, 1)
	n.deaths.Go(func() {
		defer close(p.gone)
		defer in.Close() //nolint:errcheck // its process has ended
		r := bufio.NewReader(out)
		_, err := r.ReadString('\n')
		done <- err
		_, _ = io.Copy(io.Discard, r)
		_ = cmd.Wait() // killed, as a rule
	})
	return done
}

// startNodes starts the cluster: some nodes in this process, the others in
// their own. Whatever happens, no process is left.
func startNodes(t *testing.T, base logged) *nodes {
	t.Helper()
	n := &nodes{t: t, base: base, dir: t.TempDir(), there: map[int]*there{}}
	n.ports = porttest.Ports(t, orderHere+orderThere) // who takes the place of another uses them again
	for _, port := range n.ports {
		n.targets = append(n.targets, net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	}

	t.Cleanup(func() {
		for _, cmd := range n.there {
			_ = cmd.Process.Kill() // it may have ended
		}
		n.deaths.Wait()
	})
	var serve []<-chan error
	for i := range orderThere {
		serve = append(serve, n.spawn(orderHere+i))
	}

	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	n.here = make([]*holdfast.Node, orderHere)
	var starting sync.WaitGroup
	for i := range n.here {
		spec := n.spec(i)
		starting.Go(func() {
			node, end, err := spec.start(ctx)
			if err != nil {
				t.Errorf("a node does not start: %v", err)
				return
			}
			n.here[i] = node
			t.Cleanup(func() { //nolint:contextcheck // ctx bounds the start
				if err := node.Shutdown(context.Background()); err != nil {
					t.Errorf("shutdown: %v", err)
				}
				end()
			})
		})
	}

	starting.Wait()
	for _, s := range serve {
		if err := <-s; err != nil {
			t.Errorf("a node does not start: %v", err)
		}
	}

	if t.Failed() {
		t.FailNow()
	}
	n.whole()
	return n
}

// flush waits until nothing that was sent is on its way any more: nothing waits
// in a buffer, and what is asked last is behind all else. The numbers of these
// questions follow those of the sender.
func (n *nodes) flush(l *orderLoad) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(n.t.Context()), waittest.Limit(n.t))
	defer cancel()
	for sender := range l.sent {
		for e := range l.sent[sender] {
			o := &l.sent[sender][e]
			_, err := putMethod.Ask(ctx, n.here[sender%len(n.here)], entityID(e), numbered{Sender: uint32(sender), Entity: uint32(e), Seq: uint64(len(*o))})
			o.add(false, err)
			if err != nil {
				n.t.Errorf("the last question: %v", err)
				return
			}
		}
	}

	if _, waiting := lost(n.here); waiting != 0 {
		n.t.Errorf("got %d calls in buffers after the last answer, want none", waiting)
	}
}

// end reads what the entities of all nodes wrote down.
func (n *nodes) end(l *orderLoad) findings {
	n.t.Helper()
	var logs []io.Reader
	for _, name := range n.logs {
		f, err := os.Open(name)
		if err != nil {
			n.t.Fatal(err)
		}
		defer f.Close() //nolint:errcheck // only read
		logs = append(logs, f)
	}
	found, err := checkOrder(l.sent, logs)
	if err != nil {
		n.t.Fatal(err)
	}
	return found
}

// signal sends a signal to the node at a place.
func (n *nodes) signal(place int, s syscall.Signal) {
	if err := n.there[place].Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		n.t.Errorf("signal %v: %v", s, err)
	}
}

// whole waits until the members are as many as there should be, all of them up.
func (n *nodes) whole() {
	n.t.Helper()
	err := until(n.t.Context(), waittest.Limit(n.t), func(context.Context) error {
		for _, node := range n.here {
			up := 0
			for _, m := range node.View().Members {
				if m.Status != member.Up {
					return fmt.Errorf("%s is %s", m.Node, m.Status)
				}
				up++
			}
			if up != orderHere+orderThere {
				return fmt.Errorf("%d members are up", up)
			}
		}
		return nil
	})
	if err != nil {
		n.t.Fatalf("the cluster is not whole: %v", err)
	}
}

// pause lets d pass.
func pause(d time.Duration) { time.Sleep(d) }

// replace has a process leave in good order, and another take its place.
func (n *nodes) replace(place int) {
	n.t.Helper()
	n.signal(place, syscall.SIGTERM)
	n.replaced(place)
}

// replaced waits for the end of a process that was told to leave.
func (n *nodes) replaced(place int) {
	n.t.Helper()
	n.awaitEnd(place)
	n.again(place)
}

// awaitEnd returns when the process at a place has ended and its ports are free.
func (n *nodes) awaitEnd(place int) {
	n.t.Helper()
	select {
	case <-n.there[place].gone:
	case <-time.After(waittest.Limit(n.t)):
		n.t.Fatal("a node that was told to stop is still there")
	}
}

// again starts a node at a place whose process ends, and waits for it.
func (n *nodes) again(place int) {
	n.t.Helper()
	n.restart(place)
	n.whole()
}

func (n *nodes) restart(place int) {
	n.t.Helper()
	n.awaitEnd(place)
	if err := <-n.spawn(place); err != nil {
		n.t.Fatalf("a node does not start: %v", err)
	}
}

// kill kills a process with SIGKILL: at rest, while it hands its shards over,
// while it is handed another's, or while it has just joined.
func (n *nodes) kill(rnd *rand.Rand) (step string) {
	n.t.Helper()
	a := orderHere + rnd.IntN(orderThere)
	b := orderHere + (a-orderHere+1)%orderThere
	wait := time.Duration(rnd.IntN(120)) * time.Millisecond
	switch rnd.IntN(4) {
	case 0:
		n.signal(a, syscall.SIGKILL)
		pause(wait)
		n.again(a)
		return "at rest"
	case 1:
		n.signal(a, syscall.SIGTERM)
		pause(wait)
		n.signal(a, syscall.SIGKILL)
		n.again(a)
		return "owner"
	case 2:
		n.signal(a, syscall.SIGTERM)
		pause(wait)
		n.signal(b, syscall.SIGKILL)
		n.restart(b)
		n.replaced(a)
		return "target"
	default:
		n.signal(a, syscall.SIGKILL)
		n.again(a)
		pause(wait)
		n.signal(a, syscall.SIGKILL)
		n.again(a)
		return "newcomer"
	}
}

// orderLoad is what the senders have sent, and how it ended.
type orderLoad struct {
	sent  [][]outcomes // by sender and entity
	count atomic.Int64
	run   sync.WaitGroup
}

func entityID(i int) string { return fmt.Sprint("entity-", i) }

// start sends until ctx ends.
func (l *orderLoad) start(ctx context.Context, here []*holdfast.Node) {
	l.sent = make([][]outcomes, orderSenders)
	for sender := range l.sent {
		l.sent[sender] = make([]outcomes, orderEntities)
		l.run.Go(func() { l.send(ctx, sender, here[sender%len(here)]) })
	}
}

func (l *orderLoad) send(ctx context.Context, sender int, from *holdfast.Node) {
	rnd := rand.New(rand.NewPCG(uint64(sender), 3))
	tick := time.NewTicker(orderTick)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}

		for i := range orderBurst {
			e := rnd.IntN(orderEntities)
			o := &l.sent[sender][e]
			m := numbered{Sender: uint32(sender), Entity: uint32(e), Seq: uint64(len(*o))}
			callCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
			if i == 0 {
				_, err := putMethod.Ask(callCtx, from, entityID(e), m)
				o.add(false, err)
			} else {
				o.add(true, putMethod.Tell(callCtx, from, entityID(e), m))
			}
			cancel()
			l.count.Add(1)
		}
	}
}

// lost is how many tells the nodes counted as lost, and whether any wait.
func lost(here []*holdfast.Node) (tells uint64, waiting int) {
	for _, n := range here {
		s := n.Stats()["logged"]
		tells += s.LostTells
		waiting += s.Buffered
	}
	return tells, waiting
}

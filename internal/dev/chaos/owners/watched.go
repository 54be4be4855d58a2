package owners

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/wrap"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	// askTimeout bounds one question to the registry.
	askTimeout = 500 * time.Millisecond
	// silentFor is how long the registry is left alone after one that failed.
	silentFor = time.Second
	// maxIdle bounds the connections that are kept.
	maxIdle = 64
)

// Watched wraps an entity type so that its entities report to the registry at addr (host:port). It is
// intended for testing Holdfast itself. Types without a journal, and projections, are returned
// unchanged.
func Watched(e sharding.Entity, addr string) sharding.Entity {
	t, ok := e.(persistence.Bindable)
	if _, hosted := e.(projection.Hosted); !ok || hosted {
		return e
	}
	w := &watched{Bindable: t, to: &reporter{addr: addr, process: fmt.Sprintf("%d/%d", os.Getpid(), time.Now().UnixNano())}}
	if h, ok := e.(workflow.Hosted); ok {
		return watchedWorkflow{h, w}
	}
	return w
}

// watchedWorkflow is a type that its node knows as one of workflows.
type watchedWorkflow struct {
	workflow.Hosted
	watched *watched
}

// BindStore implements persistence.Bindable.
func (w watchedWorkflow) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	return w.watched.BindStore(store, o)
}

type watched struct {
	persistence.Bindable
	to *reporter
}

// BindStore implements persistence.Bindable.
func (w *watched) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	bound := w.Bindable.BindStore(store, o)
	d := bound.Definition() // of this node alone
	made := d.New
	d.New = func() sharding.Behavior { return &behavior{Behavior: wrap.Behavior{Behavior: made()}, to: w.to} }
	return bound
}

// behavior reports before each call.
type behavior struct {
	wrap.Behavior

	to    *reporter
	of    *sharding.Activation
	name  string
	which string
	// touch counts the messages; was is the last of them if it was answered while this
	// was the owner, else 0.
	touch, was uint64
}

// Start implements sharding.Behavior.
func (b *behavior) Start(ctx context.Context, a *sharding.Activation) error {
	b.onActivation(a)
	return b.Behavior.Start(ctx, a)
}

// Resume implements sharding.Carrier.
func (b *behavior) Resume(ctx context.Context, a *sharding.Activation, state []byte) (used bool, err error) {
	b.onActivation(a)
	return b.Behavior.Resume(ctx, a, state)
}

func (b *behavior) onActivation(a *sharding.Activation) {
	kept := *a
	b.of = &kept
	b.name = a.Type + "/" + a.ID
	b.which = fmt.Sprintf("%s epoch %d.%d (%s.%d)", a.Node, a.Generation, a.Epoch, b.to.process, b.to.count.Add(1))
}

// Handle implements sharding.Behavior.
func (b *behavior) Handle(ctx context.Context, c *sharding.Call) (any, error) {
	b.touch++
	answered := b.to.ask(ctx, message{Entity: b.name, Activation: b.which, Touch: b.touch, Was: b.was})
	b.was = 0
	if answered && b.of.Valid() {
		b.was = b.touch
	}
	return b.Behavior.Handle(ctx, c)
}

// Stop implements sharding.Behavior.
func (b *behavior) Stop(ctx context.Context) {
	if b.was != 0 {
		// What it says is about the past, and stays true.
		b.to.ask(context.WithoutCancel(ctx), message{Entity: b.name, Activation: b.which, Was: b.was, Over: true})
	}
	b.Behavior.Stop(ctx)
}

// reporter talks to the registry for all entities of a process.
type reporter struct {
	addr    string
	process string
	count   atomic.Uint64

	mu     sync.Mutex
	idle   []net.Conn
	silent time.Time // until then
}

// ask sends a message and reports whether it was answered.
func (r *reporter) ask(ctx context.Context, m message) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn := r.takeConn(ctx)
	if conn == nil {
		return false
	}

	if err := exchange(ctx, conn, m); err != nil {
		_ = conn.Close()
		r.fail()
		return false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.idle) == maxIdle {
		_ = conn.Close()
		return true
	}
	r.idle = append(r.idle, conn)
	return true
}

func exchange(ctx context.Context, conn net.Conn, m message) error {
	until, _ := ctx.Deadline()
	if err := conn.SetDeadline(until); err != nil {
		return err
	}
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if _, err := conn.Write(append(text, '\n')); err != nil {
		return err
	}
	_, err = bufio.NewReaderSize(conn, 16).ReadByte()
	return err
}

// takeConn returns a connection, nil when there is none to be had.
func (r *reporter) takeConn(ctx context.Context) net.Conn {
	r.mu.Lock()
	if n := len(r.idle); n > 0 {
		conn := r.idle[n-1]
		r.idle = r.idle[:n-1]
		r.mu.Unlock()
		return conn
	}

	quiet := time.Now().Before(r.silent)
	r.mu.Unlock()
	if quiet {
		return nil
	}

	conn, err := new(net.Dialer).DialContext(ctx, "tcp", r.addr)
	if err != nil {
		r.fail()
		return nil
	}
	return conn
}

func (r *reporter) fail() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.silent = time.Now().Add(silentFor)
}

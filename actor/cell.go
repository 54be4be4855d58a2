package actor

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"reflect"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	proto "github.com/asynkron/protoactor-go/actor"
)

// Flags of a cell. They change under its lock and are read without it.
const (
	// flagScheduled: a goroutine runs the cell, or will as soon as protoactor has
	// registered it.
	flagScheduled uint32 = 1 << iota
	// flagUnstarted: Started has not been called yet.
	flagUnstarted
	// flagDraining: no new messages; stop when the queue is empty.
	flagDraining
	// flagStopping: no new messages, and queued ones are not handled.
	flagStopping
	// flagRestarting: no message is handled until there is a new behavior.
	flagRestarting
	// flagSkipStopped prevents further calls to Stopped of the current behavior.
	flagSkipStopped
	// flagChildrenStopping: the children were asked to stop.
	flagChildrenStopping
	// flagReported: Props.Stopped was called.
	flagReported
	// flagEnded is set when the actor has stopped and its cleanup is complete.
	flagEnded
	// flagFirst: first holds a message.
	flagFirst
)

const (
	flagsClosed = flagDraining | flagStopping | flagEnded
	// flagsLifecycle has the flags that advanceLifecycle must handle before the next message.
	flagsLifecycle = flagUnstarted | flagStopping | flagRestarting
	// yieldEvery is the number of messages after which a busy actor yields to other
	// goroutines.
	yieldEvery = 300
	// keepEntries is the capacity of a queue that an idle actor may keep.
	keepEntries = 8
)

// cell is one actor: protoactor's mailbox and its receiver in one allocation.
// Protoactor provides identity, registration and lifecycle. The queue, supervision and
// the tree are our own, for the reasons in the package documentation.
//
// Most messages arrive at an idle actor, which is no longer in the processor's cache. The fields that they need are
// therefore adjacent, and a single message needs no queue.
type cell[M any] struct {
	mu    sync.Mutex
	flags atomic.Uint32
	// queued counts the messages in first and in both halves of the queue.
	queued atomic.Int32
	*kind[M]
	behavior Behavior[M]
	// first is a message that came when no other was queued, see flagFirst.
	first entry[M]
	// queue has what came after first. It is created and dropped under the lock. The
	// actor's goroutine reads it without the lock.
	queue atomic.Pointer[queue[M]]

	ctx  Context[M] // for the behavior
	rare *rare
	// invoker is protoactor's context, nil for actors of a [Kind].
	invoker proto.MessageInvoker
	node
}

// kind holds the settings that actors with the same Props share.
type kind[M any] struct {
	system       *System
	mailboxLimit int32
	maxRestarts  int32 // restarts
	within       time.Duration
	// shared means that other actors use this kind as well.
	shared bool

	newBehavior func() Behavior[M]
	stopped     func(error)
	undelivered func(M)
}

// newKind converts Props whose defaults are set.
func newKind[M any](s *System, p Props[M]) *kind[M] {
	return &kind[M]{
		system: s, mailboxLimit: int32(p.Mailbox), maxRestarts: int32(p.MaxRestarts), within: p.Within,
		newBehavior: p.New, stopped: p.Stopped, undelivered: p.Undelivered,
	}
}

// queue has two halves. Senders append to in under the lock. The actor's goroutine
// takes messages from out without the lock, and swaps the halves when out is empty.
type queue[M any] struct {
	in, out []entry[M]
	at      int // next in out
}

type entry[M any] struct {
	m M
	// ask is set when m came from Ask.
	ask *pending
}

// rare holds fields that most actors never need.
type rare struct {
	done chan struct{}
	asks *pending
	// currentAsk is set while a message of Ask is handled. Only the actor's goroutine uses it.
	currentAsk *pending
	reason     error
	failures   []time.Time
}

func newCell[M any](k *kind[M], b Behavior[M]) *cell[M] {
	c := &cell[M]{behavior: b, kind: k}
	c.owner, c.ctx.cell = c, c
	c.flags.Store(flagScheduled | initialFlags(b))
	return c
}

// initialFlags returns the flags of a new behavior. If it has a Started method, Stopped is
// called only after that has succeeded.
func initialFlags[M any](b Behavior[M]) uint32 {
	if _, ok := b.(Starter[M]); ok {
		return flagUnstarted | flagSkipStopped
	}
	return 0
}

// currentBehavior returns the behavior, or nil after the actor has stopped.
func (c *cell[M]) currentBehavior() any {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.behavior
}

// recall removes and returns the queued messages, except those that the actor's
// goroutine has already taken and those of Ask.
func (c *cell[M]) recall() []M {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []M
	if c.flags.Load()&flagFirst != 0 && c.first.ask == nil {
		out = append(out, c.takeFirst().m)
	}

	q := c.queue.Load()
	if q == nil {
		return out
	}

	// Only q.in can be recalled, because the actor's goroutine reads q.out without the lock.
	waiting := len(out)
	asked := q.in[:0]
	for _, e := range q.in {
		if e.ask != nil {
			asked = append(asked, e)
		} else {
			out = append(out, e.m)
		}
	}

	clear(q.in[len(asked):])
	q.in = asked
	c.queued.Add(-int32(len(out) - waiting))
	return out
}

func (c *cell[M]) context() *Context[M] { return &c.ctx }

// name returns the name that protoactor keeps. An actor of a [Kind] is named by its address in memory, which no
// other live actor has.
func (c *cell[M]) name() string {
	if ctx, ok := c.invoker.(proto.Context); ok {
		return ctx.Self().Id
	}
	return fmt.Sprintf("%p", c)
}

func (c *cell[M]) setFlags(f uint32)   { c.flags.Store(c.flags.Load() | f) }
func (c *cell[M]) clearFlags(f uint32) { c.flags.Store(c.flags.Load() &^ f) }

func (c *cell[M]) rejectsChildren() bool {
	return c.flags.Load()&(flagStopping|flagRestarting|flagEnded) != 0
}

// ensureRare returns rare and creates it if necessary. The caller holds the lock.
func (c *cell[M]) ensureRare() *rare {
	if c.rare == nil {
		c.rare = &rare{}
	}
	return c.rare
}

// isNil reports whether m is nil, for all kinds that can be nil except slices, whose
// nil is an empty slice. None of the conversions allocates, because the kinds are
// pointer-shaped.
func isNil[M any](m M) bool {
	switch reflect.TypeFor[M]().Kind() {
	case reflect.Interface:
		return any(m) == nil
	case reflect.Pointer, reflect.Map, reflect.Func, reflect.Chan:
		return reflect.ValueOf(m).IsNil()
	}
	return false
}

// put queues m and wakes the actor.
func (c *cell[M]) put(m M, ask *pending) error {
	idle, err := c.offer(m, ask)
	if idle {
		c.system.pool.schedule(c)
	}
	return err
}

// offer queues m. If the actor was idle, the caller must run it or pass it to the pool.
func (c *cell[M]) offer(m M, ask *pending) (idle bool, err error) {
	if isNil(m) {
		return false, ErrNilMessage
	}

	c.mu.Lock()
	f := c.flags.Load()
	if f&flagsClosed != 0 {
		c.mu.Unlock()
		return false, ErrStopped
	}
	if c.queued.Load() >= c.mailboxLimit {
		c.mu.Unlock()
		return false, ErrMailboxFull
	}

	// A message that is alone needs no queue.
	if c.queued.Add(1) == 1 {
		c.first = entry[M]{m, ask}
		f |= flagFirst
	} else {
		q := c.queue.Load()
		if q == nil {
			q = &queue[M]{}
			c.queue.Store(q)
		}
		q.in = append(q.in, entry[M]{m, ask})
	}

	// The ask is linked so that failAsks can find it if the actor stops or restarts.
	if ask != nil {
		x := c.ensureRare()
		ask.next = x.asks
		if ask.next != nil {
			ask.next.prev = ask
		}
		x.asks = ask
	}

	c.flags.Store(f | flagScheduled)
	c.mu.Unlock()
	return f&flagScheduled == 0, nil
}

// unlinkAsk removes an ask from the list of waiting ones.
func (c *cell[M]) unlinkAsk(p *pending) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.prev != nil {
		p.prev.next = p.next
	} else {
		c.rare.asks = p.next
	}
	if p.next != nil {
		p.next.prev = p.prev
	}
	p.next, p.prev = nil, nil
}

// setFlagsAndWake sets f and wakes the actor.
func (c *cell[M]) setFlagsAndWake(f uint32) {
	c.mu.Lock()
	if c.flags.Load()&flagEnded == 0 {
		c.setFlags(f)
	}
	c.mu.Unlock()
	c.wake()
}

func (c *cell[M]) stop() { c.setFlagsAndWake(flagStopping) }

// wake makes the actor check its flags.
func (c *cell[M]) wake() {
	c.mu.Lock()
	idle := c.flags.Load()&(flagScheduled|flagEnded) == 0
	if idle {
		c.setFlags(flagScheduled)
	}
	c.mu.Unlock()
	if idle {
		c.system.pool.schedule(c)
	}
}

// process runs the cell until it is idle. Only one goroutine at a time does.
func (c *cell[M]) process() {
	idle := false
	for !idle {
		idle = c.run(math.MaxInt)
	}
}

// processOne handles one message and leaves any remaining work to the pool.
func (c *cell[M]) processOne() {
	if c.flags.Load()&flagsLifecycle != 0 || !c.run(1) {
		c.system.pool.schedule(c)
	}
}

// run handles messages until the queue is empty or the behavior fails. It also returns after limit messages.
func (c *cell[M]) run(limit int) (idle bool) {
	returned := false
	defer func() {
		if returned {
			return
		}
		if r := recover(); r != nil {
			c.onFailure(newPanicError(r))
			return
		}
		// runtime.Goexit ends this goroutine in any case, so another one takes over.
		c.onFailure(ErrGoexit)
		c.system.pool.schedule(c)
	}()

	for n := 1; ; n++ {
		if n > limit && (c.queued.Load() > 0 || c.flags.Load()&flagsLifecycle != 0) {
			returned = true
			return false
		}
		if n%yieldEvery == 0 {
			runtime.Gosched()
		}

		if c.flags.Load()&flagsLifecycle != 0 {
			if c.advanceLifecycle() {
				returned = true
				return true
			}
			continue
		}

		e, took, idle := c.take()
		if idle {
			returned = true
			return true
		}
		if took {
			c.handle(e)
		}
	}
}

func (c *cell[M]) handle(e entry[M]) {
	if e.ask != nil {
		e.ask.begun.Store(true)
		c.rare.currentAsk = e.ask // offer has created rare
	}
	if err := c.behavior.Receive(c.context(), e.m); err != nil {
		c.onFailure(err)
	}
	if e.ask != nil {
		c.rare.currentAsk = nil
	}
}

// Receive is called by protoactor with its own lifecycle messages. They are ignored,
// because the cell causes them itself.
func (c *cell[M]) Receive(proto.Context) {}

// take removes the oldest queued message. When there is none, it marks the actor idle. It
// does neither when there is something else to do first.
func (c *cell[M]) take() (e entry[M], took, idle bool) {
	if q := c.queue.Load(); q != nil && q.at < len(q.out) {
		return c.takeOut(q), true, false
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	f := c.flags.Load()
	if f&flagsLifecycle != 0 {
		return e, false, false
	}
	e, took = c.takeOldest()
	if took {
		return e, true, false
	}

	if f&flagDraining != 0 {
		c.setFlags(flagStopping)
		return e, false, false
	}

	// An idle actor must not keep the memory of a burst.
	if q := c.queue.Load(); q != nil && cap(q.in)+cap(q.out) > 2*keepEntries {
		c.queue.Store(nil)
	}

	// The actor becomes idle under the same lock that found the queue empty, so the next sender wakes it.
	c.clearFlags(flagScheduled)
	return e, false, true
}

// takeNext implements Context.Next.
func (c *cell[M]) takeNext() (m M, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flags.Load()&flagsLifecycle != 0 || c.isAskNext() {
		return m, false
	}
	e, ok := c.takeOldest()
	return e.m, ok
}

// isAskNext reports whether the oldest queued message came from Ask. The actor's goroutine calls it, with the lock.
func (c *cell[M]) isAskNext() bool {
	q := c.queue.Load()
	switch {
	case c.flags.Load()&flagFirst != 0:
		return c.first.ask != nil
	case q == nil:
		return false
	case q.at < len(q.out):
		return q.out[q.at].ask != nil
	}
	return len(q.in) > 0 && q.in[0].ask != nil
}

// takeOldest removes the oldest queued message. The actor's goroutine calls it, with the lock.
func (c *cell[M]) takeOldest() (e entry[M], ok bool) {
	if c.flags.Load()&flagFirst != 0 {
		return c.takeFirst(), true
	}
	q := c.queue.Load()
	if q == nil {
		return e, false
	}
	if q.at == len(q.out) {
		q.in, q.out, q.at = q.out[:0], q.in, 0
	}
	if len(q.out) == 0 {
		return e, false
	}
	return c.takeOut(q), true
}

// takeFirst empties first. The caller holds the lock.
func (c *cell[M]) takeFirst() entry[M] {
	e := c.first
	c.first = entry[M]{}
	c.clearFlags(flagFirst)
	c.queued.Add(-1)
	return e
}

// takeOut takes the next message of the half that belongs to the actor's goroutine.
func (c *cell[M]) takeOut(q *queue[M]) entry[M] {
	e := q.out[q.at]
	q.out[q.at] = entry[M]{}
	q.at++
	c.queued.Add(-1)
	return e
}

// onFailure restarts or stops the actor after a failure. It runs on the actor's goroutine.
func (c *cell[M]) onFailure(reason error) {
	c.mu.Lock()
	var ask *pending
	if c.rare != nil {
		ask, c.rare.currentAsk = c.rare.currentAsk, nil
	}

	f := c.flags.Load()
	restart := false
	switch {
	case f&(flagStopping|flagEnded) != 0:
		// It is ending already, and a hook failed.
	default:
		x := c.ensureRare()
		restart = c.mayRestart(x)
		if restart {
			c.setFlags(flagRestarting)
		} else {
			x.reason = &RestartLimitError{MaxRestarts: int(c.maxRestarts), Err: reason}
			c.setFlags(flagStopping)
		}
	}
	c.mu.Unlock()

	if ask != nil {
		ask.fail(fmt.Errorf("%w: %w", ErrNoReply, reason))
	}

	attrs := []any{slog.String("actor", c.name()), slog.String("reason", reason.Error()), slog.Bool("restart", restart)}
	if p, ok := errors.AsType[*PanicError](reason); ok {
		attrs = append(attrs, slog.String("stack", string(p.Stack)))
	}
	c.system.logger.Warn("actor failed", attrs...)
	if fn := c.system.events.Restarted; fn != nil && restart {
		c.system.callHook(func() { fn(c.name(), reason) })
	}
}

// mayRestart counts a failure and reports whether the actor may restart. The caller
// holds the lock.
func (c *cell[M]) mayRestart(x *rare) bool {
	if c.maxRestarts == 0 {
		return false
	}
	now := time.Now()
	recent := x.failures[:0]
	for _, t := range x.failures {
		if now.Sub(t) < c.within {
			recent = append(recent, t)
		}
	}
	x.failures = append(recent, now)
	return len(x.failures) <= int(c.maxRestarts)
}

func newPanicError(v any) *PanicError { return &PanicError{Value: v, Stack: debug.Stack()} }

package remotetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
)

const (
	window     = 64   // messages on the wire before the sender waits
	replyQueue = 4096 // replies on the wire before a replier waits
	replyWait  = 200 * time.Millisecond
	backoffMin = 20 * time.Millisecond
	backoffMax = time.Second
	// redialRefused is the longest backoff after a refused connection.
	redialRefused = 400 * time.Millisecond
)

// lane implements [remote.Lane].
type lane struct {
	node  *Node
	to    member.Node
	class remote.Class
	out   *remote.Outbox
	begun atomic.Bool
	done  chan struct{} // closed by close, after reason was set
	over  atomic.Bool
	// reason says why the lane was closed.
	reason atomic.Pointer[string]
	once   bool // for one ask of AskAddr, which names no generation
}

func newLane(n *Node, to member.Node, c remote.Class) *lane {
	return &lane{node: n, to: to, class: c, out: remote.NewOutbox(n.bounds, n.deadlines), done: make(chan struct{})}
}

func (l *lane) To() member.Node { return l.to }

func (l *lane) Post(p remote.Post) error {
	if _, err := l.out.Post(p); err != nil {
		return err
	}
	l.Connect()
	return nil
}

func (l *lane) Flush() { l.out.Flush() }

func (l *lane) WaitRoom(ctx context.Context) error { return l.out.WaitRoom(ctx) }

func (l *lane) Unanswered() time.Duration { return l.out.Unanswered() }

// Connect implements [remote.Lane]: it starts the lane's goroutine.
func (l *lane) Connect() {
	if l.begun.CompareAndSwap(false, true) && !l.node.start(l) {
		l.close("the transport was stopped")
		l.out.Close(l.closeReason())
	}
}

// close closes the lane for good. Its goroutine then fails the open asks.
func (l *lane) close(reason string) {
	if l.over.CompareAndSwap(false, true) {
		l.out.Seal()
		l.reason.Store(&reason)
		close(l.done)
	}
}

// closeReason returns why the lane was closed, or "" while close is still running.
func (l *lane) closeReason() string {
	if r := l.reason.Load(); r != nil {
		return *r
	}
	return ""
}

// run connects the lane, again and again until it is closed.
func (l *lane) run(ctx context.Context) {
	defer func() { l.out.Close(l.closeReason()) }()
	dialing, stop := context.WithCancel(ctx)
	defer stop()
	l.node.spawn(func() {
		select {
		case <-l.done:
		case <-dialing.Done():
		}
		stop()
	})

	pause := backoffMin
	for {
		h := hello{from: l.node, to: l.to.ID, addr: l.to.Addr}
		if !l.once {
			h.generation = l.node.Generation()
		}
		found, err := l.node.net.dial(dialing, h)
		var refused *remote.RefusedError
		switch {
		case dialing.Err() != nil:
			l.close("the transport was stopped")
			return
		case errors.Is(err, errRefused) && (l.once || !l.node.net.isRunning(l.to)):
			l.close("connection refused: nothing listens at " + l.to.Addr)
			return
		case errors.Is(err, errRefused): // see Network.Refuse
			l.out.Close("connection refused: nothing listens at " + l.to.Addr)
			pause = min(pause, redialRefused)
		case errors.As(err, &refused) && refused.Refusal == remote.RefusedNode:
			l.close(refused.Text)
			return
		case err == nil:
			pause = backoffMin
			l.out.Reopen()
			if !l.serve(ctx, found) {
				return
			}
		}

		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-l.done:
			t.Stop()
			return
		case <-ctx.Done():
			t.Stop()
			l.close("the transport was stopped")
			return
		}
		pause = min(2*pause, backoffMax)
	}
}

// laneConn is one connection of a lane.
type laneConn struct {
	*wire
	class remote.Class
	out   chan parcel
	read  chan struct{} // closed when the acceptor's reader has ended

	// The replies are not in a channel, because its buffer would take 700 kB for each connection. Instead, each reply
	// has a token in reserved from before it is queued, and one in ready from afterwards.
	reserved, ready chan struct{}
	repliesMu       sync.Mutex
	replies         []parcel
}

// pushReply queues a reply for which the caller has put a token in c.reserved.
func (c *laneConn) pushReply(p parcel) {
	c.repliesMu.Lock()
	c.replies = append(c.replies, p)
	c.repliesMu.Unlock()
	c.ready <- struct{}{}
}

// popReply returns the reply for which the caller has taken a token from c.ready.
func (c *laneConn) popReply() parcel {
	c.repliesMu.Lock()
	defer c.repliesMu.Unlock()
	p := c.replies[0]
	c.replies[0] = parcel{}
	if len(c.replies) == 1 {
		c.replies = c.replies[:0] // the next reply needs no allocation
	} else {
		c.replies = c.replies[1:]
	}
	<-c.reserved
	return p
}

type parcel struct {
	at  time.Time
	msg remote.Outgoing
	ans remote.AskReply
}

// serve sends posted messages until the connection breaks. It returns false when the
// lane is closed.
func (l *lane) serve(ctx context.Context, to *Node) bool {
	c := &laneConn{
		wire: newWire(l.node, to), class: l.class,
		out: make(chan parcel, window), read: make(chan struct{}),
		reserved: make(chan struct{}, replyQueue), ready: make(chan struct{}, replyQueue),
	}
	if !to.admitLane(c, l.once) {
		return true
	}

	l.node.attach(c.wire)
	l.node.spawn(c.monitor)
	l.node.spawn(func() { c.receiveReplies(l.out) })
	err := l.send(ctx, c)
	switch l.node.currentState() {
	case running, created:
		c.sever(false) // a regular end
	case killed:
		select { // the other side detects it when it can
		case <-c.broken:
		case <-ctx.Done():
		}
	case closing, ended:
	}

	c.sever(true)
	if err != nil {
		l.close(err.Error())
		return false
	}
	l.out.LoseSent("the connection to " + l.to.String() + " broke")
	return true
}

// send passes queued messages to c. It returns nil if the connection breaks, and an error if the lane or the transport
// is closed.
func (l *lane) send(ctx context.Context, c *laneConn) error {
	var batch []remote.Outgoing
	for {
		ok, changed := l.node.net.canSend(l.node)
		var wake <-chan struct{}
		if ok {
			batch = l.out.Take(batch[:0], 64<<10, time.Now())
			if len(batch) == 0 {
				wake = l.out.Wake()
			}
		}

		for _, m := range batch {
			at, arrives := l.node.net.admit(l.node, c.b)
			if !arrives {
				continue
			}
			select {
			case c.out <- parcel{at: at, msg: m}:
			case <-c.broken:
				return nil
			case <-l.done:
				return errors.New("the lane was closed")
			}
		}

		if len(batch) > 0 {
			batch = batch[:0]
			continue
		}
		select {
		case <-wake:
		case <-changed:
		case <-c.broken:
			return nil
		case <-l.done:
			return errors.New("the lane was closed")
		case <-ctx.Done():
			return errors.New("the transport was stopped")
		}
	}
}

func (c *laneConn) receiveReplies(out *remote.Outbox) {
	for {
		select {
		case <-c.ready:
			p := c.popReply()
			if !c.awaitArrival(c.b, c.a, p.at) {
				return
			}
			out.Complete([]remote.AskReply{p.ans})
		case <-c.broken:
			return
		}
	}
}

// admitLane starts the reader of an accepted lane. Messages of one sender and class are
// handled one at a time, also across connections, so the reader waits for the previous
// one.
func (n *Node) admitLane(c *laneConn, once bool) bool {
	n.attach(c.wire)
	var before *laneConn
	if !once {
		k := incomingKey{c.a.self.ID, c.class}
		n.mu.Lock()
		before = n.incoming[k]
		n.incoming[k] = c
		n.mu.Unlock()
	}

	ok := n.spawn(func() {
		defer n.forgetIncoming(c)
		defer close(c.read)
		if before != nil {
			before.sever(false)
			<-before.read
		}

		for {
			select {
			case p := <-c.out:
				if !c.awaitArrival(c.a, c.b, p.at) {
					return
				}
				n.receive(c, p.msg)
			case <-c.broken:
				return
			}
		}
	})
	if !ok {
		close(c.read)
		n.detach(c.wire)
	}
	return ok
}

func (n *Node) forgetIncoming(c *laneConn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if k := (incomingKey{c.a.self.ID, c.class}); n.incoming[k] == c {
		delete(n.incoming, k)
	}
}

func (n *Node) receive(c *laneConn, o remote.Outgoing) {
	m := remote.Message{From: c.a.self, Class: c.class, Payload: append([]byte(nil), o.Payload...), Deadline: o.Deadline}
	if o.Ask != 0 {
		var done atomic.Bool
		m.Reply = func(payload []byte, err error) {
			if done.CompareAndSwap(false, true) {
				c.reply(o.Ask, payload, err)
			}
		}
	}

	h := n.handler(o.Service)
	if h == nil {
		if m.Reply != nil {
			m.Reply(nil, &remote.Error{Code: remote.CodeNoService, Text: fmt.Sprintf("%s has no service %q", n.self, o.Service)})
		}
		return
	}
	defer func() {
		if r := recover(); r != nil && m.Reply != nil {
			m.Reply(nil, &remote.Error{Code: remote.CodeHandler, Text: fmt.Sprintf("the handler of %q panicked: %v", o.Service, r)})
		}
	}()
	h(m)
}

func (c *laneConn) reply(ask uint64, payload []byte, err error) {
	if limit := c.b.bounds.MaxMessage; err == nil && len(payload) > limit {
		err = &remote.Error{Code: remote.CodeHandler, Text: fmt.Sprintf("the reply has %d bytes, the bound is %d", len(payload), limit)}
	}
	ans := remote.AskReply{Ask: ask, Payload: append([]byte(nil), payload...)}
	if err != nil {
		ans.Payload, ans.Err = nil, remote.AsError(err)
	}

	at, arrives := c.net.admit(c.b, c.a)
	if !arrives {
		return
	}
	select {
	case c.reserved <- struct{}{}:
		c.pushReply(parcel{at: at, ans: ans})
		return
	default:
	}

	t := time.NewTimer(replyWait)
	defer t.Stop()
	select {
	case c.reserved <- struct{}{}:
		c.pushReply(parcel{at: at, ans: ans})
	case <-c.broken:
	case <-t.C:
	}
}

package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// ErrSocketsClosed is returned by [Sockets.Add] once the node has started to shut down.
// The handler should respond with status 503 and "Connection: close", so that the client
// connects to another node.
var ErrSocketsClosed = errors.New("httpapi: the node is shutting down and accepts no more long-lived connections: reconnect to another node")

// Defaults of [SocketsConfig].
const (
	DefaultSocketSpread = 10 * time.Second
	DefaultSocketBatch  = 500 * time.Millisecond
	DefaultSocketGrace  = 5 * time.Second
	DefaultMaxSockets   = 100_000
)

// SocketsConfig configures [Sockets].
type SocketsConfig struct {
	// Spread is the period over which sockets are asked to close, so that their clients do not all
	// reconnect together. Defaults to 10 s.
	Spread time.Duration
	// Batch is the average delay between batches, when sockets are asked to close. Each
	// delay varies randomly by up to 50%. Defaults to 500 ms, which results in delays of
	// 250 to 750 ms.
	Batch time.Duration
	// Grace is how long a socket may take to close after it was asked to. It is then closed by
	// force. Defaults to 5 s.
	Grace time.Duration
	// Max is the maximum number of sockets. Defaults to 100,000.
	Max int
}

// Sockets tracks long-lived connections, such as WebSockets, event streams and other
// hijacked connections, so that a stopping node can ask their clients to disconnect in
// batches. Such connections need separate handling, because [Drain] does not close them
// and a load balancer does not move them to another node.
type Sockets struct {
	conf SocketsConfig

	mu     sync.Mutex
	open   map[*Socket]struct{}
	closed bool
	empty  chan struct{} // closed when open is empty and closed is set
}

// Socket is a connection registered with [Sockets.Add].
type Socket struct {
	set         *Sockets
	leave, cut  func()
	toldAt      time.Time // used only by the draining goroutine
	removedOnce sync.Once
}

// NewSockets returns a Sockets, or an error if c is invalid.
func NewSockets(c SocketsConfig) (*Sockets, error) {
	c.Spread = cmp.Or(c.Spread, DefaultSocketSpread)
	c.Batch = cmp.Or(c.Batch, DefaultSocketBatch)
	c.Grace = cmp.Or(c.Grace, DefaultSocketGrace)
	c.Max = cmp.Or(c.Max, DefaultMaxSockets)
	if c.Spread < 0 || c.Batch < 0 || c.Grace < 0 || c.Max < 0 {
		return nil, fmt.Errorf("httpapi: SocketsConfig has Spread %v, Batch %v, Grace %v, Max %d: none may be negative; 0 is the default", c.Spread, c.Batch, c.Grace, c.Max)
	}
	return &Sockets{conf: c, open: map[*Socket]struct{}{}, empty: make(chan struct{})}, nil
}

// Add registers a long-lived connection. The caller must call [Socket.Done] when the
// connection has closed.
//
// [Sockets.Drain] uses the two functions to close the connection:
//
//   - leave must ask the client to disconnect. For a WebSocket, it should send a close
//     frame with code 1012 (service restart).
//   - cut must close the connection by force.
//
// Each function is called at most once, from another goroutine, and must not block.
//
// Add returns [ErrSocketsClosed] once Drain has been called. It returns a different error
// if [SocketsConfig.Max] connections are already registered.
func (s *Sockets) Add(leave, cut func()) (*Socket, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, ErrSocketsClosed
	}
	if len(s.open) >= s.conf.Max {
		return nil, fmt.Errorf("httpapi: %d long connections are open, at most %d are allowed: raise SocketsConfig.Max", len(s.open), s.conf.Max)
	}
	k := &Socket{set: s, leave: leave, cut: cut}
	s.open[k] = struct{}{}
	return k, nil
}

// Done unregisters a socket that has closed. Later calls have no effect.
func (k *Socket) Done() {
	k.removedOnce.Do(func() {
		s := k.set
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, k)
		if s.closed && len(s.open) == 0 {
			close(s.empty)
		}
	})
}

// Len returns the number of open sockets.
func (s *Sockets) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}

// Drain closes all sockets gradually, and returns when they are closed. It must be called
// only once. From then on, [Sockets.Add] rejects new sockets.
//
// Drain asks the open sockets to close in batches of equal size, with a random delay
// between batches. The batches are spread over [SocketsConfig.Spread], or over a shorter
// period if the deadline of ctx requires it. Each socket then has [SocketsConfig.Grace]
// to close, after which Drain closes it by force.
//
// If ctx is done first, Drain closes the remaining sockets by force and returns an error
// that reports their number.
func (s *Sockets) Drain(ctx context.Context) error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return errors.New("httpapi: Sockets.Drain was called twice")
	}
	s.closed = true
	waiting := make([]*Socket, 0, len(s.open))
	for k := range s.open {
		waiting = append(waiting, k)
	}
	if len(s.open) == 0 {
		close(s.empty)
	}
	s.mu.Unlock()
	rand.Shuffle(len(waiting), func(i, j int) { waiting[i], waiting[j] = waiting[j], waiting[i] })

	spread := s.conf.Spread
	if end, ok := ctx.Deadline(); ok {
		spread = min(spread, max(0, time.Until(end)-s.conf.Grace))
	}
	batches := max(1, int(spread/s.conf.Batch))
	size := max(1, (len(waiting)+batches-1)/batches)
	told := make([]*Socket, 0, len(waiting))
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-s.empty:
			return nil
		case <-ctx.Done():
			return s.cutAll(ctx)
		case <-timer.C:
		}
		n := min(size, len(waiting))
		for _, k := range waiting[:n] {
			k.tell()
		}
		told, waiting = append(told, waiting[:n]...), waiting[n:]
		told = s.cutLate(told)
		timer.Reset(s.conf.Batch/2 + rand.N(s.conf.Batch+1))
	}
}

// tell asks the socket to close, unless it already has.
func (k *Socket) tell() {
	k.set.mu.Lock()
	_, open := k.set.open[k]
	k.set.mu.Unlock()
	k.toldAt = time.Now()
	if open && k.leave != nil {
		k.leave()
	}
}

// cutLate closes the sockets that were asked to close at least Grace ago, and returns the rest.
func (s *Sockets) cutLate(told []*Socket) []*Socket {
	n := 0
	for n < len(told) && time.Since(told[n].toldAt) >= s.conf.Grace {
		s.cutOne(told[n])
		n++
	}
	return told[n:]
}

func (s *Sockets) cutOne(k *Socket) (open bool) {
	s.mu.Lock()
	_, open = s.open[k]
	s.mu.Unlock()
	if !open {
		return false
	}
	if k.cut != nil {
		k.cut()
	}
	k.Done()
	return true
}

func (s *Sockets) cutAll(ctx context.Context) error {
	s.mu.Lock()
	var left []*Socket
	for k := range s.open {
		left = append(left, k)
	}
	s.mu.Unlock()
	n := 0
	for _, k := range left {
		if s.cutOne(k) {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	return fmt.Errorf("httpapi: %d long connections were cut: %w", n, context.Cause(ctx))
}

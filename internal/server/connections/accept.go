package connections

import (
	"context"
	"net"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// acceptPoll is the interval at which a paused server checks for room.
	acceptPoll = 2 * time.Millisecond
	// memoryPause limits the delay of one connection for lack of memory, because the unread connections may be idle.
	memoryPause = 20 * time.Millisecond
	// requestBytes is the assumed memory of a connection while its first request is being served.
	requestBytes = 32 << 10
	// fewRequests is the number of new connections that never causes a delay.
	fewRequests = 64
	// dropsPerTurn is the number of abandoned connections that may be closed in one turn.
	dropsPerTurn = 32
	// handshakeTurns is the cost of a TLS connection, whose handshake needs as much CPU time as several requests.
	handshakeTurns = 8
)

// A Listener delays new connections while the process has no room for them. A burst then waits in the kernel's queue,
// where it uses neither descriptors nor the memory of the process.
type Listener struct {
	net.Listener

	registry  *Registry
	encrypted bool
	evictIdle func()

	open, paced               context.Context //nolint:containedctx // they last until Close
	stopAccepting, stopPacing context.CancelFunc
}

// Listen wraps the listener of a server. encrypted reports whether the server uses TLS. evictIdle must close an idle
// connection, if there is one.
func (r *Registry) Listen(ctx context.Context, inner net.Listener, encrypted bool, evictIdle func()) *Listener {
	l := &Listener{Listener: inner, registry: r, encrypted: encrypted, evictIdle: evictIdle}
	l.open, l.stopAccepting = context.WithCancel(context.WithoutCancel(ctx))
	l.paced, l.stopPacing = context.WithCancel(l.open)
	return l
}

// Accept implements net.Listener. During sustained pacing, it skips the connections whose clients have disconnected.
func (l *Listener) Accept() (net.Conn, error) {
	r := l.registry
	l.awaitMemory()
	l.awaitDescriptor()

	for dropped := 0; ; dropped++ {
		if dropped%dropsPerTurn == 0 {
			l.awaitTurn()
		}
		c, err := l.Listener.Accept()
		if err != nil || !r.shouldDrop(l.open, func(after time.Duration) bool { return IsAbandoned(c, l.encrypted, after) }) {
			return c, err
		}
		_ = c.Close() // the client has left
	}
}

func (l *Listener) awaitTurn() {
	turns := 1
	if l.encrypted {
		turns = handshakeTurns
	}
	for range turns {
		l.registry.shed.pacer.AwaitAccept(l.paced)
	}
}

// awaitMemory delays the next connection briefly, and evicts idle ones, while memory is short.
func (l *Listener) awaitMemory() {
	r := l.registry
	if !r.fitsRequests() {
		wait.Sleep(l.paced, acceptPoll) // rejections take CPU time too
	}
	if r.fillsLimit(r.accepted.Load()*connectionBytes, workShare) {
		l.evictIdle()
		l.evictIdle() // two, so that their number falls
	}
	for waited := time.Duration(0); waited < memoryPause && r.burstFillsMemory() && wait.Sleep(l.open, acceptPoll); {
		waited += acceptPoll
	}
}

// awaitDescriptor blocks until a descriptor is free. It evicts idle connections only if a client is waiting, and if
// the rest of the process would leave a descriptor for that client.
func (l *Listener) awaitDescriptor() {
	r := l.registry
	for !r.files.tryAccept(r.unread.Load()) {
		if waiting, known := hasBacklog(l.Listener); (waiting || !known) && r.files.shortage() <= r.Accepted() {
			l.evictIdle()
		}
		if !wait.Sleep(l.open, acceptPoll) {
			return
		}
	}
}

// Close implements net.Listener. It can block; see [Registry.AcceptBacklogUntil].
func (l *Listener) Close() error {
	defer l.stopAccepting()
	l.stopPacing()

	for end := l.registry.backlogUntil.Load(); end != nil && time.Now().Before(*end); {
		if waiting, _ := hasBacklog(l.Listener); !waiting || !wait.Sleep(l.open, acceptPoll) {
			break
		}
	}
	return l.Listener.Close()
}

// AcceptBacklogUntil lets Listener.Close wait until end for the kernel's queue to become empty. Closing the port resets
// the connections that pacing has left there.
func (r *Registry) AcceptBacklogUntil(end time.Time) { r.backlogUntil.Store(&end) }

func (r *Registry) burstFillsMemory() bool {
	burst := r.unread.Load() + r.handshakes.Load()
	if burst <= fewRequests {
		return false
	}
	limit := r.memory.limit()
	if limit == 0 {
		return false
	}
	live, _ := r.memory.live()
	return admission.PressureAt(float64(live+r.usage().reserved+burst*requestBytes)/float64(limit)) == admission.Rejecting
}

// AddUnread changes the number of accepted connections whose first request has not been read.
func (r *Registry) AddUnread(n int64) { r.unread.Add(n) }

// AddAccepted changes the result of Accepted.
func (r *Registry) AddAccepted(n int64) { r.accepted.Add(n) }

// Accepted returns the number of the server's connections, excluding hijacked ones.
func (r *Registry) Accepted() int { return int(r.accepted.Load()) }

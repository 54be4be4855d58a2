package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/server/connections"
)

// ErrSocketsClosed is returned by [Sockets.Add] once the node has started to shut down.
// The handler should respond with status 503 and "Connection: close", so that the client
// connects to another node.
var ErrSocketsClosed = connections.ErrDraining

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
	// Max is the maximum number of sockets. Fewer are accepted if memory or file descriptors
	// are short. Defaults to 100,000.
	Max int
}

// Sockets tracks long-lived connections, such as WebSockets, event streams and other
// hijacked connections. It rejects those for which the process has no room, and lets a
// stopping node ask the clients to disconnect in batches. Such connections need separate
// handling, because [Drain] does not close them and a load balancer does not move them to
// another node.
type Sockets struct {
	_ [0]sync.Mutex // lets go vet report copies
	registry
}

// registry keeps the name of the embedded field unexported.
type registry = connections.Holder

// Socket is a connection registered with [Sockets.Add].
type Socket struct {
	_    [0]sync.Mutex // lets go vet report copies
	conn *connections.Conn
}

// NewSockets returns a Sockets, or an error if c is invalid.
//
// Internal to Holdfast: it can change in any release.
func NewSockets(c SocketsConfig) (*Sockets, error) {
	c.Spread = cmp.Or(c.Spread, DefaultSocketSpread)
	c.Batch = cmp.Or(c.Batch, DefaultSocketBatch)
	c.Grace = cmp.Or(c.Grace, DefaultSocketGrace)
	c.Max = cmp.Or(c.Max, DefaultMaxSockets)
	if c.Spread < 0 || c.Batch < 0 || c.Grace < 0 || c.Max < 0 {
		return nil, fmt.Errorf("httpapi: SocketsConfig has Spread %v, Batch %v, Grace %v, Max %d: none may be negative; 0 is the default", c.Spread, c.Batch, c.Grace, c.Max)
	}
	return &Sockets{registry: connections.Hold(connections.New(connections.Config(c)))}, nil
}

// Add registers a long-lived connection. Call it before upgrading the connection, and
// respond with status 503 if it fails. Otherwise call [Socket.Done] when the connection
// has closed.
//
// The two functions close the connection:
//
//   - leave must ask the client to reconnect. For a WebSocket, it should send a close
//     frame with code 1012 (service restart). It is called by [Sockets.Drain], and by a
//     node that is near its limit while other nodes have room.
//   - cut must close the connection by force. It is called only by Drain.
//
// Each function is called at most once, from another goroutine, and must not block.
//
// Add returns [ErrSocketsClosed] once Drain has been called. It returns a different error
// if [SocketsConfig.Max] connections are already registered, or if the process is about to
// run out of file descriptors or to reach its Go memory limit. Near that limit, Add may
// block for one garbage collection.
func (s *Sockets) Add(leave, cut func()) (*Socket, error) {
	conn, err := connections.Of(s).Add(connections.Request{Reserve: connections.KernelReserve, InHandler: true, Leave: leave, Cut: cut})
	if err != nil {
		return nil, err
	}
	return &Socket{conn: conn}, nil
}

// Done unregisters a socket that has closed. Later calls have no effect.
func (k *Socket) Done() { k.conn.Done() }

// Len returns the number of open sockets.
func (s *Sockets) Len() int { return connections.Of(s).Len() }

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
func (s *Sockets) Drain(ctx context.Context) error { return connections.Of(s).Drain(ctx) }

package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/connections"
)

const (
	// shutdownIdleTimeout is how long a connection may be idle during shutdown, between requests or within a
	// request header.
	shutdownIdleTimeout = 250 * time.Millisecond
	// finalReadTimeout is the deadline for reading data that arrived just as a connection timed out. The
	// data is already buffered, so the read only waits to be scheduled.
	finalReadTimeout = 10 * time.Millisecond
)

// conns tracks a server's connections, so that none is closed while it may hold an unread request.
// On its own, http.Server loses requests in three ways. It applies the short header timeout to a
// client that connects ahead of its first request. It closes an idle connection without checking
// whether a request has arrived. And it drops the requests that it reads during shutdown.
type conns struct {
	net.Listener

	idleTimeout, headerTimeout time.Duration // ServerConfig.IdleTimeout and ReadHeaderTimeout
	// limits delays Accept while the process has no room for a connection. Canceling accepting interrupts that wait.
	// limits may be nil.
	limits        *connections.Registry
	accepting     context.Context //nolint:containedctx // the lifetime of the listener
	stopAccepting context.CancelFunc

	mu       sync.Mutex
	open     map[*conn]struct{}
	stopping bool
}

// Accept implements net.Listener.
func (s *conns) Accept() (net.Conn, error) {
	if s.limits != nil {
		s.limits.AwaitAccept(s.accepting)
	}
	accepted, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}

	c := &conn{Conn: accepted, conns: s, waiting: true, unused: true, lastActive: time.Now()}
	if s.limits != nil {
		s.limits.AddUnread(1)
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	c.stopping = s.stopping
	s.open[c] = struct{}{}
	return c, nil
}

// Close implements net.Listener.
func (s *conns) Close() error {
	defer s.stopAccepting()
	return s.Listener.Close()
}

// stop makes each connection close if it is idle for shutdownIdleTimeout before it has sent a complete
// header. It returns the number of connections still waiting for a request.
func (s *conns) stop() (waiting int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	for c := range s.open {
		if c.stop() {
			waiting++
		}
	}
	return waiting
}

// onStateChange is the http.Server.ConnState hook.
func (s *conns) onStateChange(nc net.Conn, state http.ConnState) {
	encrypted, _ := nc.(*tls.Conn)
	if encrypted != nil {
		nc = encrypted.NetConn()
	}
	c, ok := nc.(*conn)
	if !ok {
		return
	}
	if s.limits != nil && state != http.StateNew && !c.read.Swap(true) {
		s.limits.AddUnread(-1)
	}

	switch state {
	case http.StateActive:
		c.setWaiting(false)
	case http.StateIdle:
		// HTTP/2 shuts down with GOAWAY, and needs no header deadline.
		c.setWaiting(encrypted == nil || encrypted.ConnectionState().NegotiatedProtocol != "h2")
	case http.StateHijacked, http.StateClosed:
		c.setWaiting(false)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, c)
	case http.StateNew:
	}
}

// conn wraps a connection to adjust the read deadlines that http.Server sets.
type conn struct {
	net.Conn

	conns *conns
	read  atomic.Bool // the first request has been read, or the connection has closed

	mu          sync.Mutex
	deadline    time.Time // as http.Server set it
	lastActive  time.Time // time of the accept, the last read or the last response
	waiting     bool      // for a complete request header
	unused      bool      // no bytes received yet
	inFinalRead bool      // the final read is in progress
	stopping    bool
}

// Read implements net.Conn. If the wait for the next request times out, it reads once more, because
// a read that times out does not return data that has just arrived.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && c.startFinalRead() {
		n, err = c.Conn.Read(b)
	}
	if n > 0 {
		c.onData()
	}
	return n, err
}

// NetConn returns the underlying connection.
func (c *conn) NetConn() net.Conn { return c.Conn }

// ReadFrom implements io.ReaderFrom, so that files can be sent with sendfile.
func (c *conn) ReadFrom(r io.Reader) (int64, error) { return io.Copy(c.Conn, r) }

// CloseWrite lets http.Server respond to a client that is still sending.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.applyDeadline()
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// applyDeadline sets the effective read deadline. The caller must hold mu.
func (c *conn) applyDeadline() error {
	deadline := c.deadline
	switch {
	case c.inFinalRead:
		return nil
	case c.waiting && c.stopping:
		deadline = c.lastActive.Add(shutdownIdleTimeout)
	case c.unused:
		deadline = c.lastActive.Add(c.conns.idleTimeout)
	}
	return c.Conn.SetReadDeadline(deadline)
}

// startFinalRead sets a short deadline for one more read, and reports whether that read should be made.
func (c *conn) startFinalRead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.waiting || c.inFinalRead {
		return false
	}
	c.inFinalRead = true
	return c.Conn.SetReadDeadline(time.Now().Add(finalReadTimeout)) == nil
}

// onData records that data has arrived.
func (c *conn) onData() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.waiting {
		return
	}
	c.lastActive = time.Now()
	// The header timeout starts with the first byte. Until then, the idle timeout applies.
	if c.unused {
		c.unused, c.deadline = false, c.lastActive.Add(c.conns.headerTimeout)
	}
	c.inFinalRead = false
	_ = c.applyDeadline() // fails only on a closed connection, which the next read reports
}

// setWaiting records whether the server is waiting for a request.
func (c *conn) setWaiting(waiting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = waiting
	if waiting {
		c.lastActive = time.Now()
	}
	if c.stopping {
		_ = c.applyDeadline() // as in onData
	}
}

// stop starts the shutdown of c, and reports whether the server is still waiting for a request on
// it.
func (c *conn) stop() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stopping {
		c.stopping = true
		_ = c.applyDeadline() // as in onData
	}
	return c.waiting
}

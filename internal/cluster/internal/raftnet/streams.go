package raftnet

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Network is the part of the cluster's transport that carries raw streams.
type Network interface {
	DialStream(ctx context.Context, to member.Node, purpose string) (net.Conn, error)
	AcceptStreams(purpose string) net.Listener
}

// streamLayer carries one raft server's connections over the cluster port.
type streamLayer struct {
	net.Listener
	network    Network
	ctx        context.Context //nolint:containedctx // ends with the raft server: raft gives none
	generation uint64
	conns      *connections
}

// Accept implements net.Listener.
func (s streamLayer) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return s.conns.track(conn)
}

// Dial implements raft.StreamLayer. The stream starts with the generation, so that raft
// servers of different generations never talk to each other, even when the transport
// has not noticed a change of generation yet.
func (s streamLayer) Dial(a raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	n, err := ParseAddress(a)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	conn, err := s.network.DialStream(ctx, n, purpose)
	if err != nil {
		return nil, err
	}
	if err := s.sendGeneration(conn); err != nil {
		return nil, errors.Join(fmt.Errorf("cluster: begin raft stream with %s: %w", n, err), conn.Close())
	}
	return s.conns.track(conn)
}

// connections are all open connections of one raft server. Raft's own transport leaves
// connections open that are in use when it closes. The server would then still
// acknowledge entries, and count acknowledgements, after it has promised to leave its
// generation.
type connections struct {
	mu     sync.Mutex
	open   map[*connection]struct{}
	closed bool
}

// connection is an open connection of a raft server.
type connection struct {
	net.Conn
	of *connections // the set that contains it
}

// track adds a connection, or closes it if the server is isolated.
func (c *connections) track(conn net.Conn) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	if c.open == nil {
		c.open = make(map[*connection]struct{})
	}
	tracked := &connection{conn, c}
	c.open[tracked] = struct{}{}
	return tracked, nil
}

// close closes all connections, including future ones.
func (c *connections) close() {
	c.mu.Lock()
	open := c.open
	c.open, c.closed = nil, true
	c.mu.Unlock()
	for conn := range open {
		_ = conn.Conn.Close() // the connection is abandoned either way
	}
}

// Close implements net.Conn.
func (c *connection) Close() error {
	c.of.mu.Lock()
	delete(c.of.open, c)
	c.of.mu.Unlock()
	return c.Conn.Close()
}

// sendGeneration writes the generation with which a stream starts.
func (s streamLayer) sendGeneration(conn net.Conn) error {
	if err := conn.SetWriteDeadline(time.Now().Add(Timeout)); err != nil {
		return err
	}
	if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, s.generation)); err != nil {
		return err
	}
	return conn.SetWriteDeadline(time.Time{})
}

// A Switch passes incoming raft streams to the current raft server.
type Switch struct {
	network  Network
	listener net.Listener
	current  atomic.Pointer[streamListener]
}

// NewSwitch returns a Switch that listens for the raft streams of a network.
func NewSwitch(network Network) *Switch {
	return &Switch{network: network, listener: network.AcceptStreams(purpose)}
}

// Close stops listening, which makes Run return.
func (s *Switch) Close() error { return s.listener.Close() }

// replaceListener returns the listener for the next server. The previous listener gets no more streams.
func (s *Switch) replaceListener(generation uint64) net.Listener {
	l := &streamListener{generation: generation, addr: s.listener.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})}
	s.current.Store(l)
	return l
}

// Run accepts streams until the listener closes. It returns after it has passed on or
// closed all of them.
func (s *Switch) Run(log *slog.Logger) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		conn, err := s.listener.Accept()
		if err != nil {
			return
		}
		wg.Go(func() {
			if err := s.dispatch(conn); err != nil {
				log.Debug("raft stream was refused", slog.String("error", errors.Join(err, conn.Close()).Error()))
			}
		})
	}
}

// dispatch reads the generation of a stream and passes the stream to that generation's server.
func (s *Switch) dispatch(conn net.Conn) error {
	if err := conn.SetReadDeadline(time.Now().Add(Timeout)); err != nil {
		return err
	}
	var b [8]byte
	if _, err := io.ReadFull(conn, b[:]); err != nil {
		return err
	}
	if err := conn.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	to := s.current.Load()
	if g := binary.BigEndian.Uint64(b[:]); to == nil || to.generation != g {
		return fmt.Errorf("cluster: stream of generation %d, which this node is not in", g)
	}
	return to.deliver(conn)
}

// streamListener is the listener of one raft server.
type streamListener struct {
	generation uint64
	addr       net.Addr
	conns      chan net.Conn
	once       sync.Once
	closed     chan struct{}
}

// deliver passes a stream to Accept.
func (l *streamListener) deliver(c net.Conn) error {
	select {
	case l.conns <- c:
		return nil
	case <-l.closed:
		return net.ErrClosed
	}
}

// Accept implements net.Listener.
func (l *streamListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *streamListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *streamListener) Addr() net.Addr { return l.addr }

//go:build postgres

package postgres_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// The fault of a proxy for the next message from a client.
type cut int

const (
	cutNothing cut = iota
	// cutBefore closes the connection before the server gets the message.
	cutBefore
	// cutReply closes the connection after the server has got the message, and before the client gets the
	// reply.
	cutReply
	// cutHalf delivers half of the message.
	cutHalf
	// cutSilence delivers the message but no reply, and keeps the connection open.
	cutSilence
)

// proxy forwards connections to the server, with faults on demand.
type proxy struct {
	l    net.Listener
	work sync.WaitGroup

	mu    sync.Mutex
	to    string
	next  cut
	conns map[net.Conn]struct{}
	// table has the connections that a firewall knows.
	table *struct{ cleared atomic.Bool }

	// pruned is closed after a store's pruner has finished its first round. It sends two statements soon after the
	// start, and then none for a minute.
	pruned chan struct{}
	once   sync.Once
}

func startProxy(tb testing.TB) *proxy {
	tb.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		tb.Fatal(err)
	}

	p := &proxy{l: l, to: server.Addr(), table: new(struct{ cleared atomic.Bool }), conns: map[net.Conn]struct{}{}, pruned: make(chan struct{})}
	p.work.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // closed
			}
			p.work.Go(func() { p.serve(c) })
		}
	})
	tb.Cleanup(func() {
		_ = l.Close()
		p.mu.Lock()
		for c := range p.conns {
			_ = c.Close()
		}
		p.mu.Unlock()
		p.work.Wait()
	})
	return p
}

// lead makes the proxy forward to another server, like a name after a failover, and closes all connections.
func (p *proxy) lead(to string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.to = to
	for c := range p.conns {
		_ = c.Close()
	}
}

// forget drops the packets of all connections, like a firewall after a restart. New connections work.
func (p *proxy) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.table.cleared.Store(true)
	p.table = new(struct{ cleared atomic.Bool })
}

// freeze drops the packets of all connections, including new ones, until forget is called.
func (p *proxy) freeze() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.table.cleared.Store(true)
}

func (p *proxy) target() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.to
}

func (p *proxy) url() string {
	return fmt.Sprintf("postgres://holdfast@%s/postgres?sslmode=disable", p.l.Addr())
}

// arm sets the fault for the next message from a client.
func (p *proxy) arm(c cut) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = c
}

func (p *proxy) fire() cut {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.next
	p.next = cutNothing
	return c
}

func (p *proxy) keep(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns[c] = struct{}{}
}

func (p *proxy) drop(c net.Conn) {
	_ = c.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
}

func (p *proxy) serve(client net.Conn) {
	p.keep(client)
	defer p.drop(client)
	up, err := (&net.Dialer{}).DialContext(context.Background(), "tcp", p.target())
	if err != nil {
		return // the server is away
	}

	p.keep(up)
	defer p.drop(up)
	p.mu.Lock()
	forgotten := &p.table.cleared
	p.mu.Unlock()

	var pruning atomic.Bool
	var prunes atomic.Int64
	var mu sync.Mutex
	state := cutNothing
	now := func(set cut) cut {
		mu.Lock()
		defer mu.Unlock()
		if state == cutNothing {
			state = set
		}
		return state
	}
	done := make(chan struct{})
	go func() { // answers
		defer close(done)
		buf := make([]byte, 64<<10)
		for {
			n, err := up.Read(buf)
			if err != nil {
				if now(cutNothing) != cutSilence { // a silent connection does not report its end either
					_ = client.Close()
				}
				return
			}

			if forgotten.Load() {
				continue
			}
			switch now(cutNothing) {
			case cutReply:
				_ = client.Close()
				return
			case cutSilence:
				continue
			case cutNothing, cutBefore, cutHalf:
			}

			if _, err := client.Write(buf[:n]); err != nil {
				return
			}
			if pruning.Load() && bytes.Contains(buf[:n], []byte("SELECT 1\x00")) && prunes.Add(1) == 2 {
				p.once.Do(func() { close(p.pruned) })
			}
		}
	}()
	buf := make([]byte, 64<<10)
	for {
		n, err := client.Read(buf)
		if forgotten.Load() {
			if err != nil {
				<-done // the server is not told
				return
			}
			continue
		}
		if err != nil {
			break
		}
		if bytes.Contains(buf[:n], []byte("SKIP LOCKED")) {
			pruning.Store(true)
		}

		s := now(cutNothing)
		if !bySelf(buf[:n]) {
			s = now(p.fire())
		}
		if s == cutBefore {
			break
		}
		if s == cutHalf {
			_, _ = up.Write(buf[:n/2])
			break
		}
		if _, err := up.Write(buf[:n]); err != nil {
			break
		}
	}
	_ = up.Close()
	<-done
}

// bySelf reports whether the driver has sent a message without a call: the end of a connection, a request to
// cancel, or a ping.
func bySelf(message []byte) bool {
	const cancel = 80877102
	return message[0] == 'X' || (len(message) == 16 && binary.BigEndian.Uint32(message[4:]) == cancel) || bytes.Contains(message, []byte("-- ping"))
}

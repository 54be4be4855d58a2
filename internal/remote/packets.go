package remote

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// packetStream carries the packets of a lane, over its own connection or over a gRPC stream.
type packetStream interface {
	SendMsg(m any) error
	RecvMsg(m any) error
}

// packetConn carries the packets of a lane over a connection of its own. Each packet comes after its length, in
// four bytes, big-endian. Some lengths have another meaning, and no packet follows.
type packetConn struct {
	conn  net.Conn
	in    *bufio.Reader
	limit int

	start time.Time
	// heard is when something came last, since start.
	heard atomic.Int64
	// partly means that the reader has an incomplete packet. answered is the time of
	// its last keep-alive, relative to start.
	partly   bool
	answered time.Duration
	// handling: the reader is not waiting for a packet.
	handling atomic.Bool
	alive    KeepAlive
	silence  *time.Timer
	asked    time.Duration // when a sign of life was requested, since start; only checkSilence uses it
	stopped  atomic.Bool

	sending sync.Mutex
	out     []byte
	socket  syscall.RawConn // nil with TLS
	// writeOut writes out to the socket as far as that need not wait, and sets wrote and failed.
	writeOut func(fd uintptr) bool
	wrote    int
	failed   error
	// rest has the goroutine that sends the rest of a packet.
	rest sync.WaitGroup
	// signals have to be sent as soon as nothing else is.
	signals atomic.Uint32
}

const (
	lengthEnd uint32 = 0 // the dialer closes the lane
	// lengthPing asks the other process for a sign of life, which is lengthPong.
	lengthPing = ^uint32(0)
	lengthPong = lengthPing - 1
)

// Signals are the bits of packetConn.signals.
const (
	signalPing uint32 = 1 << iota
	signalPong
	signalEnd
)

// headBytes is the size of a packet's length.
const headBytes = 4

// keepOut is the size of the largest send buffer that a connection retains.
const keepOut = 128 << 10

func newPacketConn(c net.Conn, limit int, alive KeepAlive) *packetConn {
	p := &packetConn{conn: c, limit: limit, start: time.Now(), alive: alive}
	buffer := 512 // a larger one saves system calls only on a socket, because TLS and simulations have their own
	if a, ok := c.(*acceptedConn); ok {
		c = a.Conn
	}
	if tcp, ok := c.(*net.TCPConn); ok {
		buffer = ioBuffer
		p.socket, _ = tcp.SyscallConn() // without it, the lane's writer sends all
		p.writeOut = func(fd uintptr) bool {
			p.wrote, p.failed = writeNow(fd, p.out)
			return true
		}
	}
	p.in = bufio.NewReaderSize(activityReader{p}, buffer)
	p.silence = time.AfterFunc(time.Hour, p.checkSilence)
	p.silence.Reset(alive.Time)
	return p
}

// SendMsg sends a packet, which is a *packetOut.
func (p *packetConn) SendMsg(m any) error {
	packet, ok := m.(*packetOut)
	if !ok {
		return fmt.Errorf("remote: cannot send a %T on a lane", m)
	}
	p.sending.Lock()
	p.encode(packet)
	_, err := p.conn.Write(p.out)
	p.finishSend()
	return err
}

func (p *packetConn) encode(packet *packetOut) {
	p.out = binary.BigEndian.AppendUint32(p.out[:0], uint32(packet.data.Len()))
	for _, b := range packet.data {
		p.out = append(p.out, b.ReadOnlyData()...)
	}
	packet.data.Free()
}

// finishSend finishes sending a packet.
func (p *packetConn) finishSend() {
	if cap(p.out) > keepOut {
		p.out = nil
	}
	p.sending.Unlock()
	p.sendSignals()
}

// tryLockSend reports whether a packet can be sent without waiting. Then sendNow must follow.
func (p *packetConn) tryLockSend() bool { return p.socket != nil && p.sending.TryLock() }

// sendNow sends a packet, nil for none. It does not wait: what the socket does not take is sent by another
// goroutine, and later packets wait for that.
func (p *packetConn) sendNow(packet *packetOut) error {
	if packet == nil {
		p.sending.Unlock()
		return nil
	}
	p.encode(packet)
	err := p.socket.Write(p.writeOut)
	if err == nil {
		err = p.failed
	}

	if err == nil && p.wrote < len(p.out) {
		p.rest.Go(func() {
			_, _ = p.conn.Write(p.out[p.wrote:]) // the reader notices errors
			p.finishSend()
		})
		return nil
	}
	p.finishSend()
	return err
}

// RecvMsg receives a packet into a *packetIn. It returns io.EOF only after a regular end, because a connection
// also ends when its process is killed.
func (p *packetConn) RecvMsg(m any) error {
	in, ok := m.(*packetIn)
	if !ok {
		return fmt.Errorf("remote: cannot receive a %T on a lane", m)
	}
	p.handling.Store(false)
	defer p.handling.Store(true)

	for {
		head, err := p.in.Peek(headBytes)
		if err != nil {
			return noEOF(err)
		}
		size := binary.BigEndian.Uint32(head)
		_, _ = p.in.Discard(headBytes) // it is there
		in.at = p.start.Add(time.Duration(p.heard.Load()))

		// A few lengths are reserved as signals, and have no body.
		switch {
		case size == lengthEnd:
			return io.EOF
		case size == lengthPing:
			p.signal(signalPong)
			continue
		case size == lengthPong:
			continue
		case int64(size) > int64(p.limit):
			return fmt.Errorf("remote: packet of %d bytes, at most %d are allowed", size, p.limit)
		}

		b := make([]byte, size) // payloads belong to handlers
		// The peer cannot send a ping in the middle of a packet, so activityReader sends pongs without waiting for one.
		p.partly, p.answered = true, time.Duration(p.heard.Load())
		_, err = io.ReadFull(p.in, b)
		p.partly = false
		if err != nil {
			return noEOF(err)
		}
		in.malformed = in.decode(b)
		return nil
	}
}

// activityReader reads from the connection and notes when something came.
type activityReader struct{ p *packetConn }

// Read implements [io.Reader]. It sends unsolicited keep-alives, because a peer
// that is sending a large packet over a slow link cannot request them.
func (h activityReader) Read(b []byte) (int, error) {
	p := h.p
	n, err := p.conn.Read(b)
	now := time.Since(p.start)
	p.heard.Store(int64(now))
	if p.partly && now-p.answered >= p.alive.Time/2 {
		p.answered = now
		p.signal(signalPong)
	}
	return n, err
}

// noEOF converts io.EOF to io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// CloseSend lets the other side see a regular end.
func (p *packetConn) CloseSend() error {
	p.signal(signalEnd)
	return nil
}

// signal sends a length that has a meaning of its own, or leaves that to the goroutine that is sending a packet.
func (p *packetConn) signal(s uint32) {
	p.signals.Or(s)
	p.sendSignals()
}

func (p *packetConn) sendSignals() {
	for p.signals.Load() != 0 && p.sending.TryLock() {
		var out []byte
		due := p.signals.Swap(0)
		for _, s := range []struct{ signal, length uint32 }{{signalPing, lengthPing}, {signalPong, lengthPong}, {signalEnd, lengthEnd}} {
			if due&s.signal != 0 {
				out = binary.BigEndian.AppendUint32(out, s.length)
			}
		}
		// The reader may be the one that sends, and must not wait forever.
		_ = p.conn.SetWriteDeadline(time.Now().Add(p.alive.Time + p.alive.Timeout))
		if _, err := p.conn.Write(out); err != nil {
			_ = p.conn.Close()
		}
		_ = p.conn.SetWriteDeadline(time.Time{})
		p.sending.Unlock()
	}
}

// checkSilence requests a sign of life after KeepAlive.Time, and closes the connection when none has come
// within KeepAlive.Timeout. As long as this process handles a packet, it hears none. Then its requests tell the
// other process that it is alive.
func (p *packetConn) checkSilence() {
	if p.stopped.Load() {
		return
	}
	now, heard := time.Since(p.start), time.Duration(p.heard.Load())
	next := heard + p.alive.Time - now
	switch {
	case p.handling.Load():
		p.signal(signalPing)
		p.asked, next = 0, p.alive.Time/2
	case next > 0:
		p.asked = 0
	case p.asked > heard:
		_ = p.conn.Close()
		return
	default:
		p.asked, next = now, p.alive.Timeout
		p.signal(signalPing)
	}
	p.silence.Reset(next)
}

// stop closes the connection, and waits for the goroutine that may be sending.
func (p *packetConn) stop() {
	p.stopped.Store(true)
	p.silence.Stop()
	_ = p.conn.Close()
	p.rest.Wait()
}

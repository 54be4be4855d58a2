package remote

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// receiveAll reads until the connection ends, and waits after each packet. It returns the error and when that came.
func receiveAll(p *packetConn, busy time.Duration) (ended time.Duration, err error) {
	began := time.Now()
	for in := new(packetIn); ; {
		if err := in.receive(p); err != nil {
			return time.Since(began), err
		}
		time.Sleep(busy)
	}
}

// buffered is a pipe that takes some writes before the other side reads, like TCP.
type buffered struct {
	net.Conn

	out  chan []byte
	over chan struct{}
}

func newBuffered(c net.Conn) buffered {
	b := buffered{c, make(chan []byte, 1000), make(chan struct{})}
	go func() {
		for {
			select {
			case data := <-b.out:
				_, _ = c.Write(data)
			case <-b.over:
				return
			}
		}
	}()
	return b
}

func (b buffered) Write(data []byte) (int, error) {
	b.out <- slices.Clone(data)
	return len(data), nil
}

func TestSilentProcessIsDetected(t *testing.T) {
	alive := KeepAlive{Time: 5 * time.Second, Timeout: 3 * time.Second}
	one := func() *packetOut { return new(bufferPool).encode([]frame{{service: "x"}}, 0) }
	for _, c := range []struct {
		name string
		// other is the other process. It gets a packet at the start.
		other func(c net.Conn)
		want  time.Duration
	}{
		{"it does not read", func(net.Conn) {}, 8 * time.Second},
		{"it reads, and sends nothing", func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, 8 * time.Second},
		{"it is alive", func(c net.Conn) {
			p := newPacketConn(c, 1000, alive)
			defer p.stop()
			time.AfterFunc(time.Hour, func() { _ = c.Close() })
			_, _ = receiveAll(p, 0)
		}, time.Hour},
		{"its handler takes a minute", func(c net.Conn) {
			p := newPacketConn(c, 1000, alive)
			defer p.stop()
			time.AfterFunc(time.Hour, func() { _ = c.Close() })
			_, _ = receiveAll(p, time.Minute)
		}, time.Hour},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pipe, there := net.Pipe()
				here := newBuffered(pipe)
				defer close(here.over)
				p := newPacketConn(here, 1000, alive)
				defer p.stop()
				go c.other(there)
				if err := p.SendMsg(one()); err != nil {
					t.Fatal(err)
				}
				ended, err := receiveAll(p, 0)
				if ended != c.want || err == nil || errors.Is(err, io.EOF) {
					t.Errorf("the connection ended after %s with %v, want %s and an error", ended, err, c.want)
				}
				_ = there.Close()
			})
		})
	}
}

func TestReceivedLengthsAreChecked(t *testing.T) {
	for _, c := range []struct {
		name, bytes string
		want        error // nil: an error that names the limit
	}{
		{"a regular end", "\x00\x00\x00\x00", io.EOF},
		{"nothing, as after a kill", "", io.ErrUnexpectedEOF},
		{"a length that is cut off", "\x00\x00", io.ErrUnexpectedEOF},
		{"a packet that is cut off", "\x00\x00\x00\x05\x20", io.ErrUnexpectedEOF},
		{"too large a packet", string(binary.BigEndian.AppendUint32(nil, 1001)), nil},
	} {
		here, there := net.Pipe()
		p := newPacketConn(here, 1000, KeepAlive{Time: time.Hour, Timeout: time.Hour})
		go func() {
			_, _ = io.WriteString(there, c.bytes)
			_ = there.Close()
		}()
		err := new(packetIn).receive(p)
		if (c.want != nil && !errors.Is(err, c.want)) || (c.want == nil && (err == nil || !strings.Contains(err.Error(), "at most 1000"))) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
		p.stop()
		_ = here.Close()
	}
}

func TestSlowPacketIsReceived(t *testing.T) {
	alive := KeepAlive{Time: 5 * time.Second, Timeout: 3 * time.Second}
	synctest.Test(t, func(t *testing.T) {
		here, in := net.Pipe()
		out, there := net.Pipe()
		go func() { _, _ = io.Copy(in, out) }()
		var link sync.WaitGroup
		link.Go(func() { // 50 bytes a second, in pieces
			for buf := make([]byte, 200); ; time.Sleep(4 * time.Second) {
				n, err := in.Read(buf)
				if err != nil {
					return
				}
				_, _ = out.Write(buf[:n])
			}
		})
		sender, receiver := newPacketConn(here, 10_000, alive), newPacketConn(there, 10_000, alive)
		go func() { _, _ = receiveAll(sender, 0) }()
		sent := make(chan error, 1)
		go func() {
			sent <- sender.SendMsg(new(bufferPool).encode([]frame{{service: "x", payload: make([]byte, 5000)}}, 0))
		}()
		got := new(packetIn)
		if err := got.receive(receiver); err != nil || len(got.frames) != 1 || len(got.frames[0].payload) != 5000 {
			t.Errorf("got %d messages, %v, want the one that was sent", len(got.frames), err)
		}
		if err := <-sent; err != nil {
			t.Error(err)
		}

		for _, c := range []net.Conn{here, in, out, there} {
			_ = c.Close()
		}
		sender.stop()
		receiver.stop()
		link.Wait()
	})
}

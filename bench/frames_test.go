package bench

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

// The plain connection is what an ask over the network cannot do without: frames that go to another
// process over TCP and come back. A frame has the length of its payload, the number of its caller,
// and the payload.

const (
	frameHead   = 8
	frameBuffer = 64 << 10
)

func appendFrame(b []byte, caller int, payload []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(payload)))
	b = binary.BigEndian.AppendUint32(b, uint32(caller))
	return append(b, payload...)
}

func readFrame(in *bufio.Reader) (caller int, payload []byte, err error) {
	var head [frameHead]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return 0, nil, err
	}
	payload = make([]byte, binary.BigEndian.Uint32(head[:]))
	_, err = io.ReadFull(in, payload)
	return int(binary.BigEndian.Uint32(head[4:])), payload, err
}

// plainServer echoes the frames of one connection.
type plainServer struct {
	listener net.Listener
	run      sync.WaitGroup
}

func listenPlain() (*plainServer, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // does not wait
	if err != nil {
		return nil, err
	}
	s := &plainServer{listener: l}
	s.run.Go(s.serve)
	return s, nil
}

// stop returns when the client has closed its connection.
func (s *plainServer) stop() {
	_ = s.listener.Close()
	s.run.Wait()
}

func (s *plainServer) serve() {
	conn, err := s.listener.Accept()
	if err != nil {
		return
	}
	defer conn.Close() //nolint:errcheck // the client has what it waits for

	in := bufio.NewReaderSize(conn, frameBuffer)
	var out []byte
	for {
		caller, payload, err := readFrame(in)
		if err != nil {
			return
		}
		out = appendFrame(out, caller, payload)
		if in.Buffered() > 0 {
			continue // all that came together goes back together
		}
		if _, err := conn.Write(out); err != nil {
			return
		}
		out = out[:0]
	}
}

// plainClient has the connection to a plainServer.
type plainClient struct {
	tb      testing.TB
	payload []byte
	wake    chan struct{}
	// waiting has a channel for each caller.
	waiting []chan error

	mu  sync.Mutex
	out []byte
	// crowd: there are several callers, so the writer waits for those that are about to ask.
	crowd bool
}

// dialPlain connects for the life of tb.
func dialPlain(tb testing.TB, addr string, payload []byte) *plainClient {
	tb.Helper()
	conn, err := net.Dial("tcp", addr) //nolint:noctx // on this machine
	if err != nil {
		tb.Fatal(err)
	}

	c := &plainClient{tb: tb, payload: payload, wake: make(chan struct{}, 1)}
	for range flight {
		c.waiting = append(c.waiting, make(chan error, 1))
	}
	var run sync.WaitGroup
	run.Go(func() { c.write(conn) })
	run.Go(func() { c.read(conn) })
	tb.Cleanup(func() {
		close(c.wake)
		_ = conn.Close()
		run.Wait()
	})
	return c
}

// write sends what waits with one write.
func (c *plainClient) write(conn net.Conn) {
	var out []byte
	for range c.wake {
		c.mu.Lock()
		crowd := c.crowd
		c.mu.Unlock()
		if crowd {
			runtime.Gosched()
		}
		c.mu.Lock()
		out, c.out = c.out, out[:0]
		c.mu.Unlock()
		if _, err := conn.Write(out); err != nil {
			c.tb.Errorf("plain connection: %v", err)
			return
		}
	}
}

func (c *plainClient) read(conn net.Conn) {
	in := bufio.NewReaderSize(conn, frameBuffer)
	for {
		caller, payload, err := readFrame(in)
		if err != nil {
			if !errors.Is(err, net.ErrClosed) {
				c.tb.Errorf("plain connection: %v", err)
			}
			return
		}
		if len(payload) != len(c.payload) {
			err = fmt.Errorf("got a frame of %d bytes, want %d", len(payload), len(c.payload))
		}
		c.waiting[caller] <- err
	}
}

// side has callers that send a frame and wait for its echo.
func (c *plainClient) side(callers int) turns.Side {
	return turns.Side{Name: fmt.Sprintf("plain TCP, %d in flight", callers), Run: func(d time.Duration) float64 {
		c.mu.Lock()
		c.crowd = callers > 1
		c.mu.Unlock()
		return turns.Callers(c.tb, callers, d, func(caller, _ int) error {
			c.mu.Lock()
			first := len(c.out) == 0
			c.out = appendFrame(c.out, caller, c.payload)
			c.mu.Unlock()
			if first {
				c.wake <- struct{}{} // has room: the writer has taken what was there before
			}
			return <-c.waiting[caller]
		})
	}}
}

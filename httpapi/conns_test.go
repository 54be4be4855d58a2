package httpapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
)

// wakeUp is how long a busy machine takes to run a goroutine whose data has come.
const wakeUp = 5 * time.Millisecond

// half is one direction of a connection in memory. As with the kernel's, a reader takes
// what is there, or waits for more, and is told of a deadline sooner than of data.
type half struct {
	mu       sync.Mutex
	data     []byte
	ended    bool
	deadline time.Time
	changed  chan struct{} // closed and replaced at each change
}

func newHalf() *half { return &half{changed: make(chan struct{})} }

func (h *half) change(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
	close(h.changed)
	h.changed = make(chan struct{})
}

func (h *half) read(b []byte) (int, error) {
	for {
		h.mu.Lock()
		changed, deadline := h.changed, h.deadline
		left := time.Until(deadline)
		switch {
		case !deadline.IsZero() && left <= 0:
			h.mu.Unlock()
			return 0, os.ErrDeadlineExceeded
		case len(h.data) > 0:
			n := copy(b, h.data)
			h.data = h.data[n:]
			h.mu.Unlock()
			return n, nil
		case h.ended:
			h.mu.Unlock()
			return 0, io.EOF
		}
		h.mu.Unlock()

		var over <-chan time.Time
		if !deadline.IsZero() {
			over = time.After(left)
		}
		select {
		case <-changed:
			time.Sleep(wakeUp)
		case <-over:
		}
	}
}

// wire is one end of a connection.
type wire struct{ in, out *half }

func (w wire) Read(b []byte) (int, error) { return w.in.read(b) }

func (w wire) Write(b []byte) (int, error) {
	err := error(nil)
	w.out.change(func() {
		if w.out.ended {
			err = net.ErrClosed
			return
		}
		w.out.data = append(w.out.data, b...)
	})
	return len(b), err
}

func (w wire) Close() error {
	w.in.change(func() { w.in.ended = true })
	w.out.change(func() { w.out.ended = true })
	return nil
}

func (w wire) SetReadDeadline(t time.Time) error {
	w.in.change(func() { w.in.deadline = t })
	return nil
}

func (wire) SetWriteDeadline(time.Time) error { return nil }
func (w wire) SetDeadline(t time.Time) error  { return w.SetReadDeadline(t) }
func (wire) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (wire) RemoteAddr() net.Addr             { return &net.TCPAddr{} }

// port is one that only the test connects to.
type port struct {
	accept chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPort() *port { return &port{accept: make(chan net.Conn), closed: make(chan struct{})} }

func (p *port) Listen(context.Context, string, string) (net.Listener, error) { return p, nil }
func (*port) Addr() net.Addr                                                 { return &net.TCPAddr{} }

func (p *port) Accept() (net.Conn, error) {
	select {
	case c := <-p.accept:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *port) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// caller is a client with one connection.
type caller struct {
	t *testing.T
	wire
	in *bufio.Reader
}

func (p *port) dial(t *testing.T) *caller {
	up, down := newHalf(), newHalf()
	p.accept <- wire{up, down}
	w := wire{down, up}
	t.Cleanup(func() { _ = w.Close() })
	return &caller{t, w, bufio.NewReader(w)}
}

func (c *caller) say(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c.wire, text); err != nil {
		c.t.Errorf("writing got %v", err)
	}
}

// answer returns status and body, and whether the connection is to be closed.
func (c *caller) answer() string {
	res, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(res.Body)
	return strings.TrimSpace(fmt.Sprintf("%d %s close=%v %v", res.StatusCode, body, res.Close, err))
}

const posted = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nbody"

// serve runs a server with the default times, which returns the body of a request.
func serve(t *testing.T) (p *port, stop func(), ended <-chan error) {
	p = newPort()
	s := listen(t, httpapi.ServerConfig{Ports: p, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		} else {
			_, _ = w.Write(body)
		}
	})})
	stop, ended = run(t, s)
	return p, stop, ended
}

func TestFirstRequestUsesIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _, _ := serve(t)
		for _, wait := range []time.Duration{0, 20 * time.Second, 605 * time.Second} { // Google's load balancers wait 600 s
			c := p.dial(t)
			for range 2 {
				time.Sleep(wait)
				c.say(posted[:len(posted)-2])
				time.Sleep(10 * time.Second) // the body has longer than the head
				c.say(posted[len(posted)-2:])
				if got := c.answer(); got != "200 body close=false <nil>" {
					t.Errorf("a request after %v got %q, want its answer", wait, got)
				}
			}
		}

		c, began := p.dial(t), time.Now()
		if got := c.answer(); got != "unexpected EOF" || time.Since(began).Round(time.Second) != 620*time.Second {
			t.Errorf("without a request got %q after %v, want the end after 620s", got, time.Since(began))
		}
	})
}

func TestPartialHeaderTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _, _ := serve(t)
		for _, before := range []string{"", posted} {
			c := p.dial(t)
			if before != "" {
				c.say(before)
				c.answer()
			}
			time.Sleep(time.Minute)
			c.say("GET / HTTP/1.1\r\n")
			began := time.Now()
			if got := c.answer(); got != "unexpected EOF" || time.Since(began).Round(time.Second) != 5*time.Second {
				t.Errorf("half a head after %q got %q after %v, want the end after 5s", before, got, time.Since(began))
			}
		}
	})
}

func TestLargeHeaderIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPort()
		run(t, listen(t, httpapi.ServerConfig{Ports: p, MaxHeaderBytes: 1024, Handler: http.NotFoundHandler()}))
		c := p.dial(t)
		c.say("GET / HTTP/1.1\r\nHost: a\r\nX: " + strings.Repeat("x", 20000) + "\r\n\r\n")
		if got := c.answer(); !strings.HasPrefix(got, "431 ") {
			t.Errorf("got %q, want 431", got)
		}
	})
}

func TestRequestDuringStopIsServed(t *testing.T) {
	const last = "200 body close=true <nil>"
	for name, test := range map[string]struct {
		used  bool          // the connection has had a request
		idle  time.Duration // before the stop
		after time.Duration // from the stop to the request
	}{
		"on a connection that was idle for long": {used: true, idle: time.Minute},
		"on a connection that is used often":     {used: true, idle: 20 * time.Millisecond, after: 200 * time.Millisecond},
		"on a connection that was opened ahead":  {idle: time.Minute},
		"on a connection that has just come":     {after: 200 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, stop, ended := serve(t)
				c := p.dial(t)
				if test.used {
					c.say(posted)
					c.answer()
				}

				time.Sleep(test.idle)
				synctest.Wait()
				if test.after == 0 {
					c.say(posted) // has arrived, and the server does not know yet
				}

				stop()
				if test.after > 0 {
					time.Sleep(test.after)
					c.say(posted)
				}
				if got := c.answer(); got != last {
					t.Errorf("got %q, want %q", got, last)
				}
				if err := <-ended; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestSilentConnectionsEndSoonWhenTheServerStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stop, ended := serve(t)
		for _, first := range []string{"", posted, posted + "GET / HT"} {
			c := p.dial(t)
			c.say(first)
		}
		time.Sleep(time.Second)
		began := time.Now()
		stop()
		if err := <-ended; err != nil || time.Since(began) > 300*time.Millisecond {
			t.Errorf("got %v after %v, want nil within 300ms", err, time.Since(began))
		}
	})
}

func TestHandlerOutlivesBodyTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPort()
		run(t, listen(t, httpapi.ServerConfig{Ports: p, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if _, err := io.ReadAll(r.Body); err != nil {
				t.Error(err)
			}
			select {
			case <-time.After(50 * time.Second):
			case <-r.Context().Done():
				t.Errorf("the request was cancelled: %v", context.Cause(r.Context()))
			}
		})}))
		for _, text := range []string{posted, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"} {
			c := p.dial(t)
			c.say(text)
			if got := c.answer(); got != "200  close=false <nil>" {
				t.Errorf("got %q, want an empty answer", got)
			}
		}
	})
}

package httpapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Drain lets an HTTP server stop without failing requests. After [Drain.Start], the Drain
// asks clients to disconnect. It also tracks requests and connections, so that the caller
// can wait until the traffic has stopped.
//
// The zero value is ready to use. To use a Drain with a [Server], set
// [ServerConfig.Drain]. For any other server, install both [Drain.Middleware] and
// [Drain.ConnState].
type Drain struct {
	draining atomic.Bool

	mu       sync.Mutex
	started  time.Time // zero while not draining
	lastConn time.Time
	inFlight int
	idle     chan struct{} // closed when inFlight reaches 0; nil if there are no waiters
	// unused holds the connections that have not sent a request yet.
	unused map[net.Conn]struct{}
}

// Start starts draining. Later calls have no effect.
func (d *Drain) Start() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.started.IsZero() {
		d.started = time.Now()
		d.draining.Store(true)
	}
}

// Draining reports whether Start was called.
func (d *Drain) Draining() bool { return d.draining.Load() }

// InFlight returns the number of requests being served.
func (d *Drain) InFlight() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.inFlight
}

// LastConn returns the time at which the newest connection sent its first byte. It
// returns the zero time if no connection has sent anything. Connections that send
// nothing are ignored, because load balancers keep opening them to check that the port
// is open.
func (d *Drain) LastConn() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastConn
}

// ConnState is the hook for [http.Server.ConnState].
func (d *Drain) ConnState(c net.Conn, s http.ConnState) {
	if s == http.StateIdle {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()

	_, fresh := d.unused[c]
	switch s {
	case http.StateNew:
		if d.unused == nil {
			d.unused = map[net.Conn]struct{}{}
		}
		d.unused[c] = struct{}{}
	case http.StateActive:
		if fresh {
			delete(d.unused, c)
			d.lastConn = time.Now()
		}
	case http.StateClosed, http.StateHijacked:
		delete(d.unused, c)
	case http.StateIdle:
	}
}

// Middleware wraps next to count the requests in flight. After [Drain.Start], the
// middleware also adds "Connection: close" to every response, so that keep-alive clients
// reconnect to another node. Requests that were already in flight get the header too, if
// their response has not started.
func (d *Drain) Middleware(next http.Handler) http.Handler { return d.wrapHandler(next, nil) }

// wrapHandler is like Middleware, but also adds the header while isolated returns true. isolated may be nil.
func (d *Drain) wrapHandler(next http.Handler, isolated func() bool) http.Handler {
	shouldClose := func() bool { return d.Draining() || (isolated != nil && isolated()) }
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d.mu.Lock()
		d.inFlight++
		d.mu.Unlock()
		defer d.finishRequest()
		lw := &leavingWriter{ResponseWriter: w, shouldClose: shouldClose}
		next.ServeHTTP(lw, r)
		lw.prepareHeader() // in case the handler wrote nothing
	})
}

// leavingWriter adds Connection: close to a response that starts while shouldClose returns true.
type leavingWriter struct {
	http.ResponseWriter

	shouldClose func() bool
	begun       bool
}

func (w *leavingWriter) prepareHeader() {
	if !w.begun {
		w.begun = true
		if w.shouldClose() {
			w.Header().Set("Connection", "close")
		}
	}
}

// WriteHeader implements http.ResponseWriter.
func (w *leavingWriter) WriteHeader(status int) {
	if status >= http.StatusOK { // skip informational responses
		w.prepareHeader()
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *leavingWriter) Write(b []byte) (int, error) {
	w.prepareHeader()
	return w.ResponseWriter.Write(b)
}

// ReadFrom implements io.ReaderFrom, for serving files.
func (w *leavingWriter) ReadFrom(r io.Reader) (int64, error) {
	w.prepareHeader()
	return io.Copy(w.ResponseWriter, r)
}

// Flush implements http.Flusher.
func (w *leavingWriter) Flush() {
	w.prepareHeader()
	_ = http.NewResponseController(w.ResponseWriter).Flush() // a writer that cannot flush has nothing buffered
}

// Hijack implements http.Hijacker.
func (w *leavingWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.begun = true // the connection no longer carries HTTP
	hijacked, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if c, ok := hijacked.(*conn); ok {
		hijacked = c.Conn // callers may expect a *net.TCPConn
	}
	return hijacked, rw, err
}

// Unwrap is for http.ResponseController.
func (w *leavingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (d *Drain) finishRequest() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inFlight--
	if d.inFlight == 0 && d.idle != nil {
		close(d.idle)
		d.idle = nil
	}
}

// WaitQuiet waits for the load balancer to stop sending new connections. It calls
// [Drain.Start], and then blocks until no new connection has arrived for the duration
// quiet. That period is measured from the start of draining at the earliest. WaitQuiet
// returns an error if ctx is done first.
//
// The HTTP health checks of a load balancer count as new connections. If such checks keep
// arriving on this port, WaitQuiet may block until ctx is done.
func (d *Drain) WaitQuiet(ctx context.Context, quiet time.Duration) error {
	d.Start()
	for {
		d.mu.Lock()
		since := d.started
		if d.lastConn.After(since) {
			since = d.lastConn
		}
		d.mu.Unlock()

		left := quiet - time.Since(since)
		if left <= 0 {
			return nil
		}
		timer := time.NewTimer(left)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return fmt.Errorf("httpapi: the last new connection arrived %v ago, want none for %v: %w", time.Since(since).Round(time.Millisecond), quiet, context.Cause(ctx))
		}
	}
}

// WaitRequests blocks until the number of requests in flight first drops to zero. It does
// not wait for requests that arrive after that moment. It returns an error if ctx is done
// first.
func (d *Drain) WaitRequests(ctx context.Context) error {
	d.mu.Lock()
	if d.inFlight == 0 {
		d.mu.Unlock()
		return nil
	}
	if d.idle == nil {
		d.idle = make(chan struct{})
	}
	idle := d.idle
	d.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("httpapi: %d requests are still in flight: %w", d.InFlight(), context.Cause(ctx))
	}
}

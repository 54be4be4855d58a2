package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/internal/server/connections"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	beatEvery  = 25 * time.Second // load balancers close connections that are idle for longer
	writeFor   = 10 * time.Second // a client that reads nothing for this long is disconnected
	maxAge     = 15 * time.Minute // of a stream; the client then reconnects through the middleware
	minRetry   = 100 * time.Millisecond
	leaveRetry = 2 * time.Second // spreads the reconnections of the clients that a node sends away
	eventTypes = "text/event-stream"
)

// checkStream rejects a stream that cannot work, or that Origins would not allow as a POST. A browser
// lets any page open a stream.
func (m *Mux) checkStream(w http.ResponseWriter, r *http.Request) error {
	if !m.allowsOrigin(r) {
		return crossOriginError(r)
	}
	for {
		switch outer := w.(type) {
		case http.Flusher, interface{ FlushError() error }:
			return nil
		case interface{ Unwrap() http.ResponseWriter }:
			w = outer.Unwrap()
		default:
			return fmt.Errorf("api: streams require a ResponseWriter with a Flush or Unwrap method; got %T", w)
		}
	}
}

// isPosition reports whether a query parameter stands for Last-Event-ID, which a new EventSource cannot
// send. Polyfills spell it in several ways.
func isPosition(name string) bool {
	name = strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(name))
	return name == "lasteventid" || name == "evslasteventid"
}

// positionOf returns the ID of the last event that the client has received, or "". The header takes
// precedence, because a browser reconnects with a current header and the original URL.
func positionOf(r *http.Request) string {
	if at := r.Header.Get("Last-Event-ID"); at != "" {
		return at
	}
	for name, values := range r.URL.Query() {
		if isPosition(name) {
			return values[0]
		}
	}
	return ""
}

// sink is the destination of a stream: a hijacked connection or a ResponseWriter.
type sink interface {
	io.Writer
	Flush() error
	SetWriteDeadline(t time.Time) error
}

type requestSink struct {
	http.ResponseWriter
	*http.ResponseController
}

type connSink struct{ net.Conn }

// Flush implements sink.
func (connSink) Flush() error { return nil }

// send writes data, and reports whether it has succeeded. It fails if the client does not accept the next
// chunk within writeFor. The writer of a middleware may not support deadlines.
func send(out sink, data []byte) bool {
	for first := true; first || len(data) > 0; first = false {
		if err := out.SetWriteDeadline(time.Now().Add(writeFor)); err != nil && !errors.Is(err, http.ErrNotSupported) {
			return false
		}
		n := min(len(data), writeChunk)
		if _, err := out.Write(data[:n]); err != nil {
			return false
		}
		data = data[n:]
	}
	if out.Flush() != nil {
		return false
	}
	_ = out.SetWriteDeadline(time.Time{}) // HTTP/2 resets even an idle stream when its deadline passes
	return true
}

// client is one follower of a feed.
type client struct {
	*feed

	m        *Mux
	name     string // shown to other followers; may be empty
	position string // position
	more     <-chan struct{}
	// end is the time at which the client must reconnect, and leave is closed when the node asks it to do so earlier.
	end   time.Time
	leave chan struct{}
	// recheck authenticates the client again. It is nil without Mux.Caller.
	recheck func() error
	// release releases the client's resources.
	release func()
}

// stream sends a feed as server-sent events until the client leaves, stops reading, loses its rights or
// reaches maxAge, or the node stops. Then it calls left.
//
// With HTTP/1, the handler returns when the stream starts, and the stream continues on the hijacked
// connection. The server's state for a request takes several times the memory of an idle client.
func (m *Mux) stream(w http.ResponseWriter, r *http.Request, f *feed, name string, left func()) error { //nolint:contextcheck // with HTTP/1 it outlives the request
	c := &client{feed: f, m: m, name: name, end: time.Now().Add(wait.Jitter(maxAge, 0.2)), leave: make(chan struct{}), recheck: m.rechecker(r)}
	if rights, ok := r.Context().Deadline(); ok && rights.Before(c.end) {
		c.end = rights
	}

	// The stream may outlive the request, so it has its own context. The registration lets the node close it.
	ctx, cancel := context.WithCancel(context.Background())
	registered, err := m.connections().Add(connections.Request{
		Route: routeOf(r), Reserve: connections.KernelReserve, InHandler: r.ProtoMajor > 1, Leave: func() { close(c.leave) }, Cut: cancel,
	})
	if err != nil {
		cancel()
		left()
		refuseStream(w, r, err)
		return nil // the registry reports it
	}

	// Get the first data before the header is sent, so that a failure can still become an error response.
	c.release = func() { cancel(); registered.Done(); left() }
	data, err := c.start(r)
	if err != nil {
		return err
	}

	// Spread the reconnections after a crash of this node: 20,000 clients return within 5 s.
	data = append(retryField(time.Second+time.Duration(m.node.Sockets().Len())*time.Second/5000), data...)
	out := http.NewResponseController(w)
	h := w.Header()
	h.Set("Content-Type", eventTypes)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")

	if r.ProtoMajor == 1 {
		h.Set("Connection", "close") // a client that was asked to leave must reconnect, possibly to another node
		h.Set("Transfer-Encoding", "identity")
		w.WriteHeader(http.StatusOK)
		// A middleware may hold back the header until it has seen part of the body, even after Flush.
		if !send(requestSink{w, out}, data) {
			c.release()
			return nil
		}
		data = nil

		// Hijacking would bypass a middleware that compresses.
		if h.Get("Content-Encoding") == "" {
			if conn, _, err := out.Hijack(); err == nil {
				go func() { // the client sends nothing more, so this returns when it disconnects
					_, _ = conn.Read(make([]byte, 1))
					cancel()
				}()
				go func() {
					defer conn.Close() //nolint:errcheck // everything is written, or the connection is broken
					c.run(ctx, connSink{conn}, nil)
				}()
				return nil
			}
		}
	}

	// The connection was not hijacked, so the stream runs in the handler.
	defer context.AfterFunc(r.Context(), cancel)()
	c.run(ctx, requestSink{w, out}, data) //nolint:contextcheck // it is canceled with the request
	return nil
}

// start returns the first data of the stream. If it fails or panics, it releases the client's resources.
func (c *client) start(r *http.Request) ([]byte, error) {
	started := false
	defer func() {
		if !started {
			c.release()
		}
	}()
	u, err := c.open(r.Context(), positionOf(r))
	c.position, c.more = u.next, u.more
	started = err == nil
	return u.data, err
}

// refuseStream is like refuseConnection for a stream. An EventSource never reconnects after an error status, so a node
// that is shutting down sends it an empty stream, and the browser tries again after a short delay.
func refuseStream(w http.ResponseWriter, r *http.Request, err error) {
	if !errors.Is(err, connections.ErrDraining) || !strings.Contains(r.Header.Get("Accept"), eventTypes) {
		refuseConnection(w, err)
		return
	}

	w.Header().Set("Content-Type", eventTypes)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Connection", "close")
	_, _ = w.Write(retryField(leaveRetry)) // it fails only if the client has left
}

// refuseConnection responds to a client that the node's Sockets have rejected with err.
func refuseConnection(w http.ResponseWriter, err error) {
	after := time.Second
	if !errors.Is(err, connections.ErrDraining) { // all nodes may be full, so spread the retries
		after += rand.N(4 * time.Second)
	}
	w.Header().Set("Connection", "close")
	httpapi.WriteProblem(w, httpapi.Problem{Status: http.StatusServiceUnavailable, Code: "unavailable", Detail: "this node accepts no more streams: reconnect to another one", Retryable: true, RetryAfter: after})
}

// rechecker returns a function that fails if the request of a stream is no longer authenticated as the
// same caller. It returns nil without Mux.Caller.
func (m *Mux) rechecker(r *http.Request) func() error {
	if m.Caller == nil {
		return nil
	}
	want := CallerOf(r.Context())
	r = r.Clone(scope.With(retainValues(r.Context()), scope.Program())) // as in the first call of Mux.Caller
	return func() error {                                               //nolint:contextcheck // it outlives the request
		ctx, cancel := context.WithTimeout(r.Context(), m.Timeout)
		defer cancel()
		c, err := callWithRecovery(func() (Caller, error) { return m.identifyCaller(r.WithContext(ctx)) })
		if err == nil && c != want {
			return unauthenticatedError("the credentials now identify another caller")
		}
		if isTransient(err) {
			return nil
		}
		return err
	}
}

// isTransient reports whether err is expected to disappear without a change to the request.
func isTransient(err error) bool {
	if _, refused := sharding.AsRefusal(err); err == nil || refused {
		return false
	}
	status := httpapi.ProblemOf(err).Status
	return status == http.StatusTooManyRequests || (status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout)
}

// callWithRecovery converts a panic to an error. Feeds run user code outside the server's handlers, where a panic
// would terminate the process.
func callWithRecovery[T any](f func() (T, error)) (v T, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("api: panic: %v", p)
		}
	}()
	return f()
}

// run sends data, and then everything that follows it.
func (c *client) run(ctx context.Context, out sink, data []byte) {
	defer c.release()
	defer c.addFollower(c.name)()
	timer := time.NewTimer(min(rand.N(beatEvery), time.Until(c.end)))
	defer timer.Stop()

	var here uint64
	var err error
	for err == nil {
		if len(data) > 0 && !send(out, data) {
			return
		}
		people, others := c.latestFrame(&here)
		data = people
		if data != nil {
			continue
		}

		select {
		case <-c.more:
			var u update
			u, err = c.after(ctx, c.position)
			data, c.position, c.more = u.data, u.next, u.more
		case <-others:
		case <-timer.C:
			if !time.Now().Before(c.end) {
				send(out, retryField(minRetry))
				return
			}
			if c.recheck != nil {
				err = c.recheck()
			}
			data = []byte(":\n\n")
			timer.Reset(min(beatEvery, time.Until(c.end)))
		case <-c.leave:
			send(out, retryField(leaveRetry))
			return
		case <-ctx.Done(): // the client has disconnected
			return
		}
	}

	if ctx.Err() == nil {
		send(out, c.m.problemFrame("", err))
	}
}

// problemFrame returns the event that reports an error within a stream.
func (m *Mux) problemFrame(id string, err error) []byte {
	var p response
	p.Headers = http.Header{}
	httpapi.WriteProblem(&p, m.problem(&http.Request{Method: http.MethodGet}, err))
	return frame("problem", id, p.Body)
}

// retryField returns the field that sets a random delay, up to a limit, before the client reconnects.
func retryField(limit time.Duration) []byte {
	return fmt.Appendf(nil, "retry: %d\n\n", (minRetry + rand.N(limit)).Milliseconds())
}

// frame returns one server-sent event. data is compact JSON, so it has no line breaks.
func frame(event, id string, data json.RawMessage) []byte {
	b := make([]byte, 0, len(event)+len(id)+len(data)+24)
	if event != "" {
		b = append(append(append(b, "event: "...), event...), '\n')
	}
	if id != "" {
		b = append(append(append(b, "id: "...), id...), '\n')
	}
	return append(append(append(b, "data: "...), data...), "\n\n"...)
}

package api

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	pongWithin  = 35 * time.Second
	burstFor    = 10 * time.Second // a burst may have the messages of this period
	maxReason   = 123              // bytes in a close frame
	statusCodes = 4000             // added to an HTTP status to form a close code
)

// socketConn is the lifecycle of one WebSocket, independent of its messages. An idle connection has no goroutine
// for its timers, and handles each message in a new goroutine so that its own stack stays small.
type socketConn struct {
	m *Mux
	// request is the handshake. Its context has the caller, and is canceled when the socket starts to close.
	request *http.Request
	cancel  context.CancelFunc
	// cut is canceled to close the connection by force.
	cut        context.Context //nolint:containedctx // the lifetime of the connection
	forceClose context.CancelFunc
	registered *httpapi.Socket
	// turn is held during the handshake and while a message is handled.
	turn chan struct{}

	ws      *websocket.Conn
	raw     net.Conn
	expires time.Time // zero for never
	closing atomic.Bool
	// busy is the total time spent on messages, during which pongs are not read.
	busy atomic.Int64

	mu        sync.Mutex
	heartbeat *time.Timer
	allowance allowance
}

// newSocketConn registers a connection with the node. Unless accept succeeds, the caller must call release.
func newSocketConn(m *Mux, r *http.Request, perSecond int) (c *socketConn, err error) {
	ctx, cancel := context.WithCancel(retain(r.Context()))
	c = &socketConn{m: m, request: r.WithContext(ctx), cancel: cancel, turn: make(chan struct{}, 1), allowance: allowance{perSecond: float64(perSecond)}}
	c.cut, c.forceClose = context.WithCancel(context.Background())
	c.expires, _ = r.Context().Deadline()
	c.turn <- struct{}{}
	c.registered, err = m.node.Sockets().Add(func() { go c.closeWhenIdle(websocket.StatusServiceRestart, "restart: the node is shutting down") }, c.forceClose)
	return c, err
}

func (c *socketConn) ctx() context.Context { return c.request.Context() }

// accept upgrades the connection. If it fails, it has written the response.
func (c *socketConn) accept(w http.ResponseWriter, r *http.Request, subprotocols []string) bool {
	out := &upgrader{ResponseWriter: w}
	ws, err := websocket.Accept(out, r, &websocket.AcceptOptions{
		Subprotocols: subprotocols, InsecureSkipVerify: true, // Mux.Origins has been checked
		OnPingReceived: func(context.Context, []byte) bool { return c.admit() },
		OnPongReceived: func(context.Context, []byte) { c.admit() },
	})
	if err != nil {
		return false
	}
	ws.SetReadLimit(-1) // the library's limit would not wait for the client to read the close frame
	c.ws, c.raw = ws, out.conn
	context.AfterFunc(c.cut, func() {
		c.cancel()
		_ = c.raw.Close() // it may be closed already
		_ = c.ws.CloseNow()
		c.release()
	})
	c.scheduleBeat()
	<-c.turn
	return true
}

func (c *socketConn) release() {
	c.cancel()
	c.registered.Done()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.heartbeat != nil {
		c.heartbeat.Stop()
	}
}

// read passes each message to handle, until the socket closes.
func (c *socketConn) read(limit int64, handle func(data []byte)) {
	for c.ctx().Err() == nil {
		kind, message, err := c.ws.Reader(context.Background()) // closing the connection interrupts it
		if err != nil {
			c.abort()
			return
		}
		var handled sync.WaitGroup
		handled.Go(func() { c.readMessage(kind, message, limit, handle) })
		handled.Wait()
	}
}

func (c *socketConn) readMessage(kind websocket.MessageType, message io.Reader, limit int64, handle func(data []byte)) {
	switch data, err := io.ReadAll(io.LimitReader(message, min(limit, math.MaxInt64-1)+1)); {
	case err != nil:
		c.abort()
	case int64(len(data)) > limit:
		c.close(websocket.StatusMessageTooBig, fmt.Sprintf("too-large: a message must have at most %d bytes", limit))
	case kind == websocket.MessageText && !utf8.Valid(data):
		c.close(websocket.StatusInvalidFramePayloadData, "malformed: a text message must be valid UTF-8")
	case c.admit():
		c.inTurn(func() {
			began := time.Now()
			c.recovering(func() { handle(data) })
			took := time.Since(began)
			c.busy.Add(int64(took))
			c.mu.Lock()
			defer c.mu.Unlock()
			c.allowance.busy = took
		})
	}
}

// inTurn calls f when no message is being handled, unless the socket closes first.
func (c *socketConn) inTurn(f func()) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
		if c.ctx().Err() == nil {
			f()
		}
	case <-c.ctx().Done():
	}
}

// recovering calls f, and closes the socket if it panics.
func (c *socketConn) recovering(f func()) {
	if _, err := guarded(func() (any, error) { f(); return struct{}{}, nil }); err != nil {
		c.fail(failedError{error: err, ran: true})
	}
}

// admit counts an incoming frame, and closes the socket if there are too many.
func (c *socketConn) admit() bool {
	c.mu.Lock()
	ok := c.allowance.take(time.Now())
	c.mu.Unlock()
	if !ok {
		c.close(statusCodes+http.StatusTooManyRequests, fmt.Sprintf("too-frequent: at most %.0f messages per second are allowed", c.allowance.perSecond))
	}
	return ok
}

// expectReply exempts one incoming frame from the rate limit.
func (c *socketConn) expectReply() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.allowance.replies = min(c.allowance.replies+1, maxExpectedReplies)
}

// write sends a message, and drops the connection if the client does not accept it in time.
func (c *socketConn) write(kind websocket.MessageType, data []byte) {
	if c.ctx().Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), writeFor) // canceling it would prevent the close frame
	defer cancel()
	if c.ws.Write(ctx, kind, data) != nil {
		c.abort()
	}
}

func (c *socketConn) scheduleBeat() {
	next := wait.Jitter(beatEvery, 0.2)
	if !c.expires.IsZero() {
		next = min(next, time.Until(c.expires))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx().Err() == nil {
		c.heartbeat = time.AfterFunc(next, c.beat)
	}
}

// beat checks that the client is still authenticated and reading.
func (c *socketConn) beat() {
	if !c.expires.IsZero() && !time.Now().Before(c.expires) {
		c.closeWhenIdle(websocket.StatusGoingAway, "expired: the connection has reached its deadline")
		return
	}
	c.scheduleBeat()
	if recheck := c.m.rechecker(c.request); recheck != nil {
		if err := recheck(); err != nil {
			c.interrupt(err)
			return
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), pongWithin)
	defer cancel()
	busy := c.busy.Load()
	c.expectReply()
	if c.ws.Ping(ctx) == nil || ctx.Err() == nil {
		return
	}
	c.inTurn(func() {
		if time.Duration(c.busy.Load()-busy) < pongWithin/2 { // otherwise the pong may be queued behind messages
			c.close(statusCodes+http.StatusRequestTimeout, "no-pong: the client must keep reading, and respond to pings")
		}
	})
}

// interrupt closes the socket without waiting for the current message, which may then have run.
func (c *socketConn) interrupt(err error) {
	select {
	case c.turn <- struct{}{}:
		c.fail(err)
		<-c.turn
	default:
		c.fail(failedError{error: err, ran: true})
	}
}

// fail closes the socket because of an error.
func (c *socketConn) fail(err error) {
	p := c.m.problem(c.request, err)
	code := websocket.StatusCode(statusCodes + p.Status)
	switch _, rejected := sharding.AsRefusal(err); {
	case c.ctx().Err() != nil: // the error is a consequence of closing
		return
	case isTransient(err):
		code = websocket.StatusTryAgainLater
	case !isClientError(p) && (!rejected || p.Status == http.StatusInternalServerError):
		code = websocket.StatusInternalError
		c.m.Logger.ErrorContext(c.ctx(), "socket failed", slog.String("route", c.request.Pattern), slog.String("error", err.Error()))
	}
	c.close(code, closeReason(p))
}

func isClientError(p httpapi.Problem) bool {
	return p.Status >= http.StatusBadRequest && p.Status < http.StatusInternalServerError
}

func closeReason(p httpapi.Problem) string {
	reason := cmp.Or(p.Code, "failed")
	if p.MayHaveRun {
		reason += " (may have run)"
	}
	if p.Detail != "" && p.Detail != p.Code {
		reason += ": " + p.Detail
	}
	return strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
}

// closeWhenIdle closes the socket after the current message has been handled.
func (c *socketConn) closeWhenIdle(code websocket.StatusCode, reason string) {
	c.inTurn(func() { c.close(code, reason) })
}

// close stops all work for the client and starts the closing handshake. It does not block.
func (c *socketConn) close(code websocket.StatusCode, reason string) {
	first := !c.closing.Swap(true)
	if c.cancel(); !first {
		return
	}
	c.m.Logger.DebugContext(c.ctx(), "closing socket", slog.String("route", c.request.Pattern), slog.Int("code", int(code)))
	go func() {
		defer time.AfterFunc(writeFor, c.forceClose).Stop()
		_ = c.ws.Close(code, reason) // the client may be gone
		c.forceClose()
	}()
}

// abort closes a broken connection, unless a closing handshake is in progress.
func (c *socketConn) abort() {
	if c.cancel(); !c.closing.Swap(true) {
		c.forceClose()
	}
}

// maxExpectedReplies limits the allowance that a client can save up by not acknowledging messages.
const maxExpectedReplies = 1 << 16

// allowance is a token bucket for incoming frames. It starts full.
type allowance struct {
	perSecond, tokens float64
	updated           time.Time
	// replies is the number of frames that the server has invited. They need no token.
	replies int
	// busy is the time spent on the last message.
	busy time.Duration
	// behind estimates how long frames have been waiting for the server. It enlarges the bucket, because they are
	// read in a burst when the server recovers.
	behind time.Duration
}

func (a *allowance) take(now time.Time) bool {
	elapsed := now.Sub(a.updated)
	idle := elapsed - a.busy
	a.behind, a.busy, a.updated = max(a.behind+a.busy-idle, 0), 0, now
	a.tokens = min(a.tokens+elapsed.Seconds()*a.perSecond, (burstFor+a.behind).Seconds()*a.perSecond)
	if a.replies > 0 {
		a.replies--
		return true
	}
	a.tokens--
	return a.tokens >= 0
}

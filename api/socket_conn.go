package api

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/encoding/clip"
	"github.com/holdfast-go/holdfast/internal/server/connections"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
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
	registered *connections.Conn
	route      string // for metrics
	// turn is held during the handshake and while a message is handled.
	turn chan struct{}

	ws      *websocket.Conn
	link    *link
	expires time.Time // zero for never
	closing atomic.Bool
	// writing is held while a message or a ping or pong is written. It is a channel, because waiting for a mutex
	// would stop the virtual time of a test.
	writing chan struct{}
	// handling is set while a message is delayed or handled, during which no other frame is processed.
	handling atomic.Bool
	// pace is guarded by turn.
	pace pace
	// ponged is notified for each pong. confirmed is the number of written bytes that the client is known to have read.
	ponged    wait.Signal
	confirmed atomic.Int64

	mu        sync.Mutex
	heartbeat *time.Timer
	allowance allowance
	// pongs has the frames that are waiting for the goroutine that runs while sendingPongs is set.
	pongs        []byte
	sendingPongs bool
}

// newSocketConn registers a connection with the node. Unless accept succeeds, the caller must call release.
func newSocketConn(m *Mux, r *http.Request, perSecond int) (c *socketConn, err error) {
	ctx, cancel := context.WithCancel(retainValues(r.Context()))
	c = &socketConn{m: m, request: r.WithContext(ctx), cancel: cancel, turn: make(chan struct{}, 1), allowance: allowance{perSecond: float64(perSecond)}}
	c.cut, c.forceClose = context.WithCancel(context.Background())
	c.expires, _ = r.Context().Deadline()
	c.route, c.writing, c.ponged = routeOf(r), make(chan struct{}, 1), wait.NewSignal()
	c.turn <- struct{}{}
	c.registered, err = m.connections().Add(connections.Request{Route: c.route, Reserve: connections.MessageReserve, Leave: c.requestReconnect, Cut: c.forceClose})
	return c, err
}

// requestReconnect asks the client to reconnect after its current message. It does not block.
func (c *socketConn) requestReconnect() {
	reason := "rebalance: other nodes have more room"
	if c.m.connections().Draining() {
		reason = "restart: the node is shutting down"
	}
	go c.closeWhenIdle(websocket.StatusServiceRestart, reason)
}

func (c *socketConn) ctx() context.Context { return c.request.Context() }

// accept upgrades the connection. If it fails, it has written the response.
func (c *socketConn) accept(w http.ResponseWriter, r *http.Request, subprotocols []string) bool {
	out := &upgrader{ResponseWriter: w}
	ws, err := websocket.Accept(out, r, &websocket.AcceptOptions{
		Subprotocols: subprotocols, InsecureSkipVerify: true, // Mux.Origins has been checked
		OnPingReceived: c.onPing, OnPongReceived: c.onPong,
	})
	if err != nil {
		return false
	}

	ws.SetReadLimit(-1) // the library's limit would not wait for the client to read the close frame
	c.ws, c.link = ws, out.link
	c.link.inbox.borrowed = &c.m.readAhead
	context.AfterFunc(c.cut, func() {
		c.beginClose(websocket.StatusAbnormalClosure)
		_ = c.link.Close() // it may be closed already
		c.link.inbox.discard()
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
func (c *socketConn) read(limit int64, handle func(data []byte) connections.Outcome) {
	for c.ctx().Err() == nil {
		kind, message, err := c.ws.Reader(context.Background()) // closing the connection interrupts it
		if err != nil {
			c.onReadError(err)
			return
		}
		if !c.awaitMemory() {
			return
		}
		var handled sync.WaitGroup
		handled.Go(func() { c.readMessage(kind, message, limit, handle) })
		handled.Wait()
		c.m.connections().EndWork()
	}
}

// awaitMemory waits until the node has memory for the next message. It returns false if the socket closes first.
func (c *socketConn) awaitMemory() bool {
	if c.m.connections().TryBeginWork() {
		return true
	}
	c.link.inbox.pause()
	began := time.Now()
	c.handling.Store(true)
	defer c.handling.Store(false)
	ok := c.m.connections().BeginWork(c.ctx())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.allowance.busy += time.Since(began)
	return ok
}

func (c *socketConn) readMessage(kind websocket.MessageType, message io.Reader, limit int64, handle func(data []byte) connections.Outcome) {
	switch data, err := io.ReadAll(io.LimitReader(message, min(limit, math.MaxInt64-1)+1)); {
	case err != nil:
		c.onReadError(err)
	case int64(len(data)) > limit:
		c.m.connections().Stats.Message(c.route, connections.Malformed, 0)
		c.close(websocket.StatusMessageTooBig, fmt.Sprintf("too-large: a message must have at most %d bytes", limit))
	case kind == websocket.MessageText && !utf8.Valid(data):
		c.m.connections().Stats.Message(c.route, connections.Malformed, 0)
		c.close(websocket.StatusInvalidFramePayloadData, "malformed: a text message must be valid UTF-8")
	case c.admitFrame():
		c.link.inbox.readAhead()
		c.inTurn(func() {
			began, outcome := time.Now(), connections.Failed
			c.handling.Store(true)
			c.runWithRecovery(func() { outcome = handle(data) })
			c.handling.Store(false)
			took := time.Since(began)
			c.m.connections().Stats.Message(c.route, outcome, took)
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

// runWithRecovery calls f, and closes the socket if it panics.
func (c *socketConn) runWithRecovery(f func()) {
	if _, err := callWithRecovery(func() (any, error) { f(); return struct{}{}, nil }); err != nil {
		c.fail(failedError{error: err, ran: true})
	}
}

// admitFrame counts an incoming frame, and closes the socket if there are too many.
func (c *socketConn) admitFrame() bool {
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

// write sends a message, and drops the connection if the client stops accepting it.
func (c *socketConn) write(kind websocket.MessageType, data []byte) {
	if kind == websocket.MessageText && !utf8.Valid(data) { // RFC 6455 would make the client close the connection
		data = bytes.ToValidUTF8(data, []byte(string(utf8.RuneError)))
	}

	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	if c.ctx().Err() == nil && c.ws.Write(context.Background(), kind, data) != nil { // the link limits the time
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
		c.heartbeat = time.AfterFunc(next, c.onHeartbeat)
	}
}

// onHeartbeat checks that the client is still authenticated and reading.
func (c *socketConn) onHeartbeat() {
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
	c.ping()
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

// outcomeOf classifies the error of a function or query.
func (c *socketConn) outcomeOf(err error) connections.Outcome {
	if err == nil {
		return connections.OK
	}
	if isTransient(err) {
		return connections.Unavailable
	}
	p := c.m.problem(c.request, err)
	if _, rejected := sharding.AsRefusal(err); isClientError(p) || (rejected && p.Status != http.StatusInternalServerError) {
		return connections.Rejected
	}
	return connections.Failed
}

// fail closes the socket because of an error.
func (c *socketConn) fail(err error) {
	p := c.m.problem(c.request, err)
	code := websocket.StatusCode(statusCodes + p.Status)
	switch outcome := c.outcomeOf(err); {
	case c.ctx().Err() != nil: // the error is a consequence of closing
		return
	case outcome == connections.Unavailable:
		code = websocket.StatusTryAgainLater
	case outcome == connections.Failed:
		code = websocket.StatusInternalError
		c.recordOutcome(err)
		c.m.log().ErrorContext(c.ctx(), "socket failed", slog.String("route", c.request.Pattern),
			slog.String("error", err.Error()))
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
	return clip.Text(reason, maxReason)
}

// closeWhenIdle closes the socket after the current message has been handled.
func (c *socketConn) closeWhenIdle(code websocket.StatusCode, reason string) {
	c.inTurn(func() { c.close(code, reason) })
}

// close stops all work for the client and starts the closing handshake. It does not block.
func (c *socketConn) close(code websocket.StatusCode, reason string) {
	if !c.beginClose(code) {
		return
	}
	c.m.log().DebugContext(c.ctx(), "closing socket", slog.String("route", c.request.Pattern), slog.Int("code", int(code)))
	go func() {
		defer time.AfterFunc(writeFor, c.forceClose).Stop()
		_ = c.ws.Close(code, reason) // the client may be gone
		c.forceClose()
	}()
}

// beginClose stops all work for the client. The first call counts the close, and returns true.
func (c *socketConn) beginClose(code websocket.StatusCode) (first bool) {
	first = !c.closing.Swap(true)
	c.cancel()
	if first {
		c.m.connections().Stats.Closed(c.route, int(code))
	}
	return first
}

// abort closes a broken connection, unless a closing handshake is in progress.
func (c *socketConn) abort() {
	if c.beginClose(websocket.StatusAbnormalClosure) {
		c.forceClose()
	}
}

// onReadError releases a connection that has failed, or that the client has closed. The client's own code is not
// counted, because clients could then create any number of time series.
func (c *socketConn) onReadError(err error) {
	if websocket.CloseStatus(err) == -1 {
		c.abort()
	} else if c.beginClose(websocket.StatusNormalClosure) {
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

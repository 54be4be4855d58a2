package gateway

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"
	"golang.org/x/time/rate"

	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/protocol"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/token"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/encoding/clip"
)

// socket is the connection of a client.
type socket struct {
	g    *Gateway
	slot *httpapi.Socket

	// Owned by the reader goroutine.
	limiter *rate.Limiter
	refused int

	// Owned by the worker goroutine.
	hubs map[string]*hub

	// name is set before other goroutines can read it.
	name string

	mu     sync.Mutex
	ws     *websocket.Conn
	claims token.Claims
	heard  time.Time
	tender *time.Timer
	// queue holds the outgoing messages. writing is set while the writer goroutine runs.
	queue   [][]byte
	bytes   int
	writing bool
	// ending is set when the socket is closing. New messages are then dropped, and the close frame follows the
	// queued ones.
	ending *ending
	gone   bool
	// work holds the pending requests. working is set while the worker goroutine runs.
	work    []protocol.Request
	working bool
}

// ending is the content of a close frame.
type ending struct {
	code   websocket.StatusCode
	reason string
}

// serve handles a WebSocket request, and blocks until the connection closes.
func (g *Gateway) serve(w http.ResponseWriter, r *http.Request) {
	s := &socket{g: g, limiter: g.cfg.SocketRate.newLimiter(), hubs: map[string]*hub{}, heard: time.Now()}
	slot, err := g.node.Sockets().Add(s.requestReconnect, s.closeNow)
	if err != nil {
		w.Header().Set("Connection", "close")
		code, detail := "too-many-sockets", "this node has as many connections as it allows: try again, it may be another one"
		if errors.Is(err, httpapi.ErrSocketsClosed) {
			code, detail = "draining", "this node is shutting down: connect again, to another one"
		}
		httpapi.WriteProblem(w, httpapi.Problem{Status: http.StatusServiceUnavailable, Code: code, Detail: detail, Retryable: true})
		return
	}
	defer slot.Done()

	s.slot = slot
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{OriginPatterns: slices.Concat(g.cfg.Origins, g.cfg.Peers), CompressionMode: websocket.CompressionDisabled})
	if err != nil {
		return // Accept has written the response
	}

	ws.SetReadLimit(protocol.MaxRequest)
	if !g.registerSocket(s, ws) {
		_ = ws.CloseNow() // the gateway is closed
		return
	}
	s.read()
	s.close()
}

// registerSocket registers a socket with the gateway.
func (g *Gateway) registerSocket(s *socket, ws *websocket.Conn) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.sockets[s] = struct{}{}
	g.wg.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ws = ws
	s.tender = time.AfterFunc(helloTimeout, s.checkLiveness)
	s.startWriter() // end may already have been called
	return true
}

// close cleans up after the reader has exited.
func (s *socket) close() {
	s.mu.Lock()
	s.gone = true
	s.tender.Stop()
	s.clearQueue()
	working := s.working
	s.work = nil
	s.mu.Unlock()

	_ = s.ws.CloseNow()
	if !working {
		s.leaveRooms()
	}
	g := s.g
	g.mu.Lock()
	delete(g.sockets, s)
	if p := g.people[s.name]; s.name != "" && p != nil {
		p.sockets--
		if p.sockets == 0 {
			delete(g.people, s.name)
		}
	}
	g.mu.Unlock()
	g.wg.Done()
}

// leaveRooms leaves all rooms. It must be called by the worker, or while no worker is running.
func (s *socket) leaveRooms() {
	for _, h := range s.hubs {
		h.leave(s)
	}
	clear(s.hubs)
}

// read handles messages until the connection closes.
func (s *socket) read() {
	for {
		kind, data, err := s.ws.Read(s.g.ctx)
		if err != nil {
			return // closed, or the library has rejected an oversized message with code 1009
		}
		now := time.Now()
		s.mu.Lock()
		s.heard = now
		ended := s.ending != nil
		s.mu.Unlock()
		if ended {
			continue // the socket is closing
		}
		if kind != websocket.MessageText {
			s.closeAfterQueue(protocol.CloseBinary, "send text messages")
			continue
		}

		r, err := protocol.Decode(data)
		switch {
		case errors.Is(err, protocol.ErrUTF8):
			s.closeAfterQueue(protocol.CloseUTF8, err.Error())
		case err != nil:
			s.closeAfterQueue(protocol.ClosePolicy, err.Error())
		default:
			s.dispatch(r, now)
		}
	}
}

// send queues a message without blocking. If the queue is full, it disconnects the client.
func (s *socket) send(message []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending != nil || s.gone {
		return
	}

	c := &s.g.cfg
	full := len(s.queue) >= c.QueueMessages || (len(s.queue) > 0 && s.bytes+len(message) > queueBytes)
	if all := s.g.counters.queued.Load(); all+int64(len(message)) > nodeQueueBytes && s.bytes > queueBytes/8 {
		full = true // at the node's limit, disconnect clients with long queues
	}

	if full {
		s.g.counters.slow.Add(1)
		s.clearQueue()
		s.ending = &ending{protocol.CloseSlow, "too slow: connect again and resume"}
		s.startWriter()
		return
	}

	s.queue = append(s.queue, message)
	s.bytes += len(message)
	s.g.counters.queued.Add(int64(len(message)))
	s.startWriter()
}

// clearQueue empties the queue. s.mu must be held.
func (s *socket) clearQueue() {
	s.g.counters.queued.Add(-int64(s.bytes))
	s.queue, s.bytes = nil, 0
}

// closeAfterQueue closes the connection after the queued messages have been written.
func (s *socket) closeAfterQueue(code int, reason string) {
	const longest = 120 // the reason must fit into a close frame
	if len(reason) > longest {
		reason = clip.Text(reason, longest)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending == nil && !s.gone {
		s.ending = &ending{websocket.StatusCode(code), reason}
		s.startWriter()
	}
}

// startWriter starts the writer goroutine if it is needed and not running. s.mu must be held.
func (s *socket) startWriter() {
	if s.writing || s.ws == nil || (len(s.queue) == 0 && s.ending == nil) {
		return
	}
	s.writing = true
	s.g.wg.Go(s.writeAll)
}

// writeAll writes the queued messages, followed by any close frame.
func (s *socket) writeAll() {
	for {
		s.mu.Lock()
		if len(s.queue) == 0 || s.gone {
			e := s.ending
			s.writing = e != nil // stays set, so that nothing follows the close frame
			gone := s.gone
			s.mu.Unlock()
			if e != nil && !gone {
				_ = s.ws.Close(e.code, e.reason) // waits up to 5 s for the client's close frame
			}
			return
		}

		message := s.queue[0]
		s.queue[0] = nil
		s.queue = s.queue[1:]
		s.mu.Unlock()

		ctx, cancel := context.WithTimeout(s.g.ctx, s.g.cfg.WriteTimeout)
		err := s.ws.Write(ctx, websocket.MessageText, message)
		late := errors.Is(ctx.Err(), context.DeadlineExceeded)
		cancel()

		// The queue may have been dropped during the write, together with this message's share of the count.
		s.mu.Lock()
		if !s.gone && s.bytes >= len(message) {
			s.bytes -= len(message)
			s.g.counters.queued.Add(-int64(len(message)))
		}
		ending := s.ending != nil // if so, a slow client has already been counted
		s.mu.Unlock()
		if err != nil {
			if late && !ending {
				s.g.counters.slow.Add(1)
			}
			_ = s.ws.CloseNow() // the reader cleans up
			return
		}
	}
}

// checkLiveness runs periodically. It pings the client, and closes the socket if it is idle or its token has expired.
func (s *socket) checkLiveness() {
	now := time.Now()
	c := &s.g.cfg
	s.mu.Lock()
	if s.gone || s.ending != nil {
		s.mu.Unlock()
		return
	}

	claims, idle := s.claims, now.Sub(s.heard)
	s.mu.Unlock()
	switch {
	case claims.Name == "":
		s.closeAfterQueue(protocol.CloseIdle, "no hello has come in time")
		return
	case !now.Before(claims.Expires()):
		s.closeAfterQueue(protocol.CloseToken, token.ErrExpired.Error())
		return
	case idle >= c.IdleTimeout:
		s.closeAfterQueue(protocol.CloseIdle, "nothing has come for too long: connect again")
		return
	}

	ctx, cancel := context.WithTimeout(s.g.ctx, pingTimeout)
	defer cancel()
	if err := s.ws.Ping(ctx); err != nil {
		_ = s.ws.CloseNow()
		return
	}
	s.scheduleCheck()
}

// scheduleCheck schedules the next call of checkLiveness.
func (s *socket) scheduleCheck() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gone {
		return
	}
	next := s.g.cfg.PingEvery/2 + rand.N(s.g.cfg.PingEvery/2+1)
	next = min(next, max(time.Millisecond, time.Until(s.claims.Expires())), max(time.Millisecond, s.g.cfg.IdleTimeout-time.Since(s.heard)))
	s.tender.Reset(next)
}

// requestReconnect asks the client to reconnect to another node.
func (s *socket) requestReconnect() {
	s.send(protocol.Encode(protocol.ByeAnswer{Type: "bye", Reason: "restart", ReconnectWithin: reconnectWithin.Milliseconds()}))
	s.closeAfterQueue(protocol.CloseRestart, "this node stops: connect again, to another one")
}

// closeNow closes the connection immediately, without blocking.
func (s *socket) closeNow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ws != nil && !s.gone {
		s.g.wg.Go(func() { _ = s.ws.CloseNow() })
	}
}

package httpapi

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast/internal/server/connections"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// idleSample is the number of connections that evictIdle compares.
	idleSample = 32
	// minIdle protects connections whose clients are likely to send another request.
	minIdle = time.Second
)

type socketKey struct{}

// withSocket is the http.Server.ConnContext hook. It adds the innermost connection to ctx.
func withSocket(ctx context.Context, c net.Conn) context.Context {
	for {
		outer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return context.WithValue(ctx, socketKey{}, c)
		}
		c = outer.NetConn()
	}
}

// withAdmission passes the requests that limits admits to next, and the others to reject.
func withAdmission(limits *connections.Registry, next, reject http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer limits.EndRequest(r.ContentLength)
		if limits.BeginRequest(r.Context(), r.ContentLength, func(after time.Duration) bool { return isAbandoned(r, after) }) {
			next.ServeHTTP(w, r)
		} else {
			reject.ServeHTTP(w, r)
		}
	})
}

// isAbandoned reports whether the client has stopped waiting for the response; see [connections.IsAbandoned].
func isAbandoned(r *http.Request, after time.Duration) bool {
	if r.ProtoMajor > 1 {
		return after == 0 && r.Context().Err() != nil // the time of the cancellation is unknown
	}

	// With HTTP/1, the context does not show a disconnect until the body has been read.
	socket, _ := r.Context().Value(socketKey{}).(net.Conn)
	return connections.IsAbandoned(socket, r.TLS != nil, after)
}

// rejectOverloaded responds to a request that has not reached the program's handler.
func rejectOverloaded(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close") // frees its memory
	}
	WriteProblem(w, Problem{
		Status: http.StatusTooManyRequests, Code: string(sharding.Overloaded), Retryable: true,
		Detail: "the node has too many requests in progress",
	})
}

// evictIdle closes one of the connections that have been idle longest. A request that has just arrived is still served.
func (s *conns) evictIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()

	var oldest *conn
	since, seen := time.Now().Add(-minIdle), 0
	for c := range s.open {
		c.mu.Lock()
		if c.idle && !c.evicted && c.lastActive.Before(since) {
			oldest, since = c, c.lastActive
		}
		c.mu.Unlock()

		seen++
		if seen == idleSample {
			break
		}
	}

	if oldest != nil {
		oldest.evict(since)
	}
}

// evict interrupts the pending read, unless the connection was active after idleSince.
func (c *conn) evict(idleSince time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle && c.lastActive.Equal(idleSince) {
		c.evicted = true
		_ = c.applyDeadline() // fails only on a closed connection
	}
}

func (c *conn) isEvicted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.evicted
}

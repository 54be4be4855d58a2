package api

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coder/websocket"
	"golang.org/x/net/http/httpguts"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/server/httpresponse"
)

// checkHandshake validates a handshake without accepting it.
func checkHandshake(w http.ResponseWriter, r *http.Request, subprotocols []string) (Handshake, error) {
	// With a writer that cannot be hijacked, Accept responds to a valid request with status 501.
	probe := response{Headers: http.Header{}}
	_, _ = websocket.Accept(&probe, r, &websocket.AcceptOptions{InsecureSkipVerify: true})
	if probe.Status != http.StatusNotImplemented {
		for _, name := range []string{"Connection", "Upgrade", "Sec-Websocket-Version"} {
			if value := probe.Headers.Get(name); value != "" && r.ProtoMajor == 1 {
				w.Header().Set(name, value)
			}
		}
		return Handshake{}, &httpapi.Problem{Status: probe.Status, Code: "handshake", Detail: fmt.Sprintf("%.200s", strings.TrimSpace(string(probe.Body)))}
	}

	h := Handshake{Query: r.URL.Query()}
	h.Query.Del(tokenParameter)
	if len(subprotocols) > 0 {
		offered := r.Header.Values("Sec-Websocket-Protocol")
		i := slices.IndexFunc(subprotocols, func(name string) bool { return httpguts.HeaderValuesContainsToken(offered, name) })
		if i < 0 {
			return h, badRequest("subprotocol", fmt.Sprintf("the client must offer one of the subprotocols %q", subprotocols))
		}
		h.Subprotocol = subprotocols[i]
	}

	for {
		switch outer := w.(type) {
		case http.Hijacker:
			return h, nil
		case interface{ Unwrap() http.ResponseWriter }:
			w = outer.Unwrap()
		default:
			return h, fmt.Errorf("api: sockets require a ResponseWriter with a Hijack or Unwrap method; got %T", w)
		}
	}
}

// socketBuffer replaces the 4 KiB of the server's two buffers. Larger reads and writes bypass the buffers.
const socketBuffer = 256

// upgrader is the ResponseWriter of an accepted handshake. It keeps the connection, because a websocket.Conn cannot
// be closed by force while it is closing gracefully.
type upgrader struct {
	http.ResponseWriter

	link *link
}

// Hijack implements http.Hijacker.
func (u *upgrader) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	writeHeaderNow(u.ResponseWriter)
	conn, buffers, err := http.NewResponseController(u.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}

	u.link = &link{Conn: conn, inbox: inbox{conn: conn, arrived: time.Now()}}
	if err := buffers.Flush(); err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	reader := buffers.Reader                   // package websocket keeps its content, and makes it read from the link
	early, _ := reader.Peek(reader.Buffered()) // it reads from memory
	u.link.inbox.frames.scan(early)
	if len(early) == 0 {
		reader = bufio.NewReaderSize(u.link, socketBuffer)
	}
	return u.link, bufio.NewReadWriter(reader, bufio.NewWriterSize(u.link, socketBuffer)), nil
}

// countHandshakes rejects a handshake for which the node has no resources, and otherwise counts it until it has
// finished. It precedes the middleware and Mux.Caller, where a burst may have to wait for a session store.
func (m *Mux) countHandshakes(next http.Handler) guardedHandler {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := m.connections().BeginHandshake(routeOf(r)); err != nil {
			httpresponse.SetRoute(w, routeOf(r))
			refuseConnection(w, err)
			return
		}
		defer m.connections().EndHandshake()
		next.ServeHTTP(w, r)
	}
}

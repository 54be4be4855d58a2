package httpapi_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/server/connections"
)

// serveIsolated starts a server with TLS whose node is isolated while the flag is set.
func serveIsolated(t *testing.T, http2 bool, isolated *atomic.Bool, h http.HandlerFunc) (c *http.Client, url string) {
	t.Helper()
	sockets, err := httpapi.NewSockets(httpapi.SocketsConfig{})
	if err != nil {
		t.Fatal(err)
	}
	connections.Of(sockets).Isolated = isolated.Load

	// This server only provides a certificate, and a client that trusts it.
	certified := httptest.NewUnstartedServer(nil)
	certified.EnableHTTP2 = http2
	certified.StartTLS()

	s := listen(t, httpapi.ServerConfig{Handler: h, Sockets: sockets, TLS: certified.TLS.Clone()})
	run(t, s)
	t.Cleanup(certified.Close)
	return certified.Client(), "https://" + s.Addr()
}

// An isolated node completes an event stream, but the client's later requests use new connections.
func TestIsolatedServerClosesAfterResponse(t *testing.T) {
	for _, proto := range []string{"HTTP/1.1", "HTTP/2.0"} {
		t.Run(proto, func(t *testing.T) {
			var isolated atomic.Bool
			events := make(chan string, 1)
			c, url := serveIsolated(t, proto == "HTTP/2.0", &isolated, func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Client", r.RemoteAddr)
				if r.URL.Path == "/events" {
					w.Header().Set("Content-Type", "text/event-stream")
					_ = http.NewResponseController(w).Flush()
					_, _ = io.WriteString(w, <-events)
				}
			})
			fetchAddr := func() string {
				_, _, header := get(t, c, url)
				return header.Get("Client")
			}
			if first, second := fetchAddr(), fetchAddr(); first != second {
				t.Errorf("got requests from %s and %s, want a healthy node to keep the connection", first, second)
			}

			isolated.Store(true)
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/events", nil)
			stream, err := c.Do(req)
			events <- "data: 1\n\n"
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = stream.Body.Close() }()
			if body, err := io.ReadAll(stream.Body); err != nil || string(body) != "data: 1\n\n" || stream.Proto != proto {
				t.Errorf("got %q and %v over %s, want the event", body, err, stream.Proto)
			}

			if addr := fetchAddr(); addr == stream.Header.Get("Client") {
				t.Errorf("got another request from %s, want a new connection", addr)
			}
		})
	}
}

func TestIsolatedServerUpgradesWebSocket(t *testing.T) {
	var isolated atomic.Bool
	isolated.Store(true)
	c, url := serveIsolated(t, false, &isolated, func(w http.ResponseWriter, r *http.Request) {
		if conn, err := websocket.Accept(w, r, nil); err == nil {
			_ = conn.Write(r.Context(), websocket.MessageText, []byte("hello"))
			_ = conn.CloseNow()
		}
	})

	conn, resp, err := websocket.Dial(t.Context(), url, &websocket.DialOptions{HTTPClient: c}) //nolint:bodyclose // conn owns it
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	if _, msg, err := conn.Read(t.Context()); string(msg) != "hello" || resp.Close {
		t.Errorf("got %q, %v and the header %v, want a message and no Connection: close", msg, err, resp.Header)
	}
}

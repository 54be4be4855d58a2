package api

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/coder/websocket"
	"golang.org/x/net/http/httpguts"

	"github.com/holdfast-go/holdfast/httpapi"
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

	conn net.Conn
}

// Hijack implements http.Hijacker.
func (u *upgrader) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	writeHeaderNow(u.ResponseWriter)
	conn, buffers, err := http.NewResponseController(u.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	u.conn = withoutEOF{conn}
	if buffers.Reader.Buffered() == 0 && buffers.Writer.Buffered() == 0 {
		buffers = bufio.NewReadWriter(bufio.NewReaderSize(u.conn, socketBuffer), bufio.NewWriterSize(conn, socketBuffer))
	}
	return u.conn, buffers, nil
}

// withoutEOF reports the end of a connection as a failure. Package websocket would mistake io.EOF between two
// fragments for the end of the message.
type withoutEOF struct{ net.Conn }

// Read implements io.Reader.
func (c withoutEOF) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.EOF) {
		err = net.ErrClosed
	}
	return n, err
}

// Package httpresponse records the response of an HTTP handler.
package httpresponse

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"time"
)

// Writer is an http.ResponseWriter that remembers the status, and can do what the
// writer of a server can.
type Writer struct {
	http.ResponseWriter

	status int
	began  time.Time
	route  string
}

// SetRoute reports the route of a request to each Writer that w is or wraps. It is needed behind
// routers that copy the request, where the outer handlers do not see Request.Pattern.
func SetRoute(w http.ResponseWriter, route string) {
	for {
		if own, ok := w.(*Writer); ok {
			own.route = route
		}
		outer, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			return
		}
		w = outer.Unwrap()
	}
}

// Route returns the route that was set with SetRoute, or "".
func (w *Writer) Route() string { return w.route }

// NewWriter returns a Writer that answers by w.
func NewWriter(w http.ResponseWriter) *Writer { return &Writer{ResponseWriter: w} }

// Status of the answer, 0 as long as it has not begun.
func (w *Writer) Status() int { return w.status }

// Began returns when the answer began.
func (w *Writer) Began() time.Time { return w.began }

func (w *Writer) begin(status int) {
	if w.status == 0 {
		w.status, w.began = status, time.Now()
	}
}

// WriteHeader implements http.ResponseWriter.
func (w *Writer) WriteHeader(status int) {
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		w.begin(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *Writer) Write(p []byte) (int, error) {
	w.begin(http.StatusOK)
	return w.ResponseWriter.Write(p)
}

// ReadFrom implements io.ReaderFrom.
func (w *Writer) ReadFrom(r io.Reader) (int64, error) {
	w.begin(http.StatusOK)
	return io.Copy(w.ResponseWriter, r)
}

// Flush implements http.Flusher.
func (w *Writer) Flush() {
	if http.NewResponseController(w.ResponseWriter).Flush() == nil { // a writer that cannot has nothing to flush
		w.begin(http.StatusOK)
	}
}

// Hijack implements http.Hijacker.
func (w *Writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.begin(http.StatusSwitchingProtocols)
	}
	return conn, rw, err
}

// Unwrap is for http.ResponseController.
func (w *Writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

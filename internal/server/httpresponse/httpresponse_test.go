package httpresponse

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestWriterRecordsResponseStatus(t *testing.T) {
	tests := []struct {
		name    string
		handler func(w http.ResponseWriter)
		want    int
	}{
		{"nothing written", func(http.ResponseWriter) {}, 0},
		{"header", func(w http.ResponseWriter) { w.WriteHeader(http.StatusTeapot) }, http.StatusTeapot},
		{"the first header counts", func(w http.ResponseWriter) { w.WriteHeader(http.StatusCreated); w.WriteHeader(http.StatusTeapot) }, http.StatusCreated},
		{"a hint is no answer", func(w http.ResponseWriter) { w.WriteHeader(http.StatusEarlyHints) }, 0},
		{"body", func(w http.ResponseWriter) { _, _ = io.WriteString(w, "x") }, http.StatusOK},
		{"copied body", func(w http.ResponseWriter) { _, _ = io.Copy(w, strings.NewReader("x")) }, http.StatusOK},
		{"flushed header", func(w http.ResponseWriter) { _ = http.NewResponseController(w).Flush() }, http.StatusOK},
		{"taken connection", func(w http.ResponseWriter) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_ = conn.Close()
			}
		}, http.StatusSwitchingProtocols},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := make(chan int, 1)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				answer := NewWriter(w)
				tt.handler(answer)
				got <- answer.Status()
			}))
			defer server.Close()

			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
			if err != nil {
				t.Fatal(err)
			}
			if res, err := server.Client().Do(req); err == nil {
				_ = res.Body.Close()
			}
			if got := <-got; got != tt.want {
				t.Errorf("got %d, want %d", got, tt.want)
			}
		})
	}
}

func TestUnsupportedHijackReturnsError(t *testing.T) {
	w := NewWriter(httptest.NewRecorder())
	if _, _, err := w.Hijack(); !errors.Is(err, http.ErrNotSupported) || w.Status() != 0 {
		t.Errorf("got %v and status %d, want ErrNotSupported and no status", err, w.Status())
	}
}

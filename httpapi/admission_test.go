package httpapi_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/server/connections"
)

// serveWithoutMemory runs a server that is always above its memory limit.
func serveWithoutMemory(t *testing.T) (*port, *connections.Registry) {
	t.Helper()
	sockets, err := httpapi.NewSockets(httpapi.SocketsConfig{})
	if err != nil {
		t.Fatal(err)
	}
	connections.Of(sockets).SetShedding(connections.Shedding{Enabled: true, MemoryLimit: 1})

	p := newPort()
	run(t, listen(t, httpapi.ServerConfig{Ports: p, Sockets: sockets, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(w, r.Body)
	})}))
	return p, connections.Of(sockets)
}

// Only idle connections are closed, and not even those if a request arrives at the same moment.
func TestEvictionSparesRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, registry := serveWithoutMemory(t)
		idle, racing, inHeader, inBody := p.dial(t), p.dial(t), p.dial(t), p.dial(t)
		inHeader.say(posted[:5])
		inBody.say(posted[:len(posted)-2])
		time.Sleep(2 * time.Second)

		racing.say(posted)
		recent := p.dial(t)
		p.dial(t)
		time.Sleep(time.Second)

		inHeader.say(posted[5:])
		inBody.say(posted[len(posted)-2:])
		recent.say(posted)
		racing.say(posted)
		for i, c := range []*caller{racing, racing, inHeader, inBody, recent} {
			if got := c.answer(); got != "200 body close=false <nil>" {
				t.Errorf("request %d: got %s", i, got)
			}
		}

		if closed := registry.ShedCounts()["closed"]; closed != 1 || registry.Accepted() != 5 || !strings.Contains(idle.answer(), "EOF") {
			t.Errorf("got %d closed and %d open connections, want only the idle one closed", closed, registry.Accepted())
		}
	})
}

func TestRejectionForMemoryIsRetryable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := serveWithoutMemory(t)
		for range 70 {
			p.dial(t).say(posted[:len(posted)-2])
		}
		time.Sleep(time.Second)

		c := p.dial(t)
		c.say(posted)
		got := c.answer()
		for _, want := range []string{"429 ", `"overloaded"`, `"retryable":true`, `"mayHaveRun":false`, "close=true"} {
			if !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

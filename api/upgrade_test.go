package api_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestOrdinaryHandlerLosesRevokedCaller(t *testing.T) {
	var revoked atomic.Bool
	var open, checks atomic.Int32
	handler := func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		serve := func(ctx context.Context) {
			open.Add(1)
			defer open.Add(-1)
			_, _, _ = conn.Read(ctx)
			_ = conn.CloseNow()
		}
		if r.URL.Query().Has("detached") {
			go serve(context.WithoutCancel(r.Context()))
			return
		}
		serve(r.Context())
	}
	routes := func(n *holdfast.Node) http.Handler {
		m := quietMux(n)
		m.Caller = func(*http.Request) (api.Caller, error) {
			checks.Add(1)
			if revoked.Load() {
				return api.Caller{}, errors.New("revoked")
			}
			return api.Caller{User: "ann"}, nil
		}
		m.HandleFunc("GET /socket", handler)
		m.ServeMux.HandleFunc("GET /direct", handler)
		m.HandleFunc("GET /events", func(_ http.ResponseWriter, r *http.Request) {
			open.Add(1)
			defer open.Add(-1)
			<-r.Context().Done()
		})
		return m
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{notes}, Handler: routes}, func(c *holdfasttest.Cluster) {
		revoked.Store(false)
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		go record(ctx, routes(c.Node(0)), "GET", "/events", "", "Accept", "text/event-stream")
		for _, path := range []string{"/socket", "/socket?detached", "/direct"} {
			conn, _, err := websocket.Dial(ctx, "ws://localhost"+path, &websocket.DialOptions{HTTPClient: c.Client()}) //nolint:bodyclose // Dial does
			if err != nil {
				c.Fatal(err)
			}
			defer conn.CloseNow() //nolint:errcheck // the server has closed it
		}

		time.Sleep(time.Minute)
		before := open.Load()
		revoked.Store(true)
		time.Sleep(26 * time.Second)
		if before != 4 || open.Load() != 0 {
			c.Errorf("got %d clients before the revocation and %d after it, want 4 and 0", before, open.Load())
		}

		checks.Store(0)
		time.Sleep(30 * time.Second)
		if checks.Load() != 0 {
			c.Errorf("got %d checks of closed connections, want 0", checks.Load())
		}
	})
}

// Repeating a Caller that redeems one-time tickets must not disconnect its clients.
func TestOrdinaryHandlerWithOneTimeTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var redeemed atomic.Bool
		m := quietMux(nil)
		m.Caller = func(*http.Request) (api.Caller, error) {
			if redeemed.Swap(true) {
				return api.Caller{}, errors.New("the ticket has been used")
			}
			return api.Caller{User: "ann"}, nil
		}
		m.HandleFunc("GET /socket", func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Minute)
			_, _ = fmt.Fprint(w, r.Context().Err())
		})
		if w := record(t.Context(), m, "GET", "/socket", "", "Upgrade", "websocket"); w.Body.String() != "<nil>" {
			t.Errorf("got %d %s, want a connection that stays open", w.Code, w.Body)
		}
	})
}

// Another site cannot use a visitor's credentials, and handlers that allow other origins keep working.
func TestOrdinaryHandshakeFromOtherSite(t *testing.T) {
	m := quietMux(nil)
	if err := m.Origins.AddTrustedOrigin("https://partner.example"); err != nil {
		t.Fatal(err)
	}
	m.Caller = func(r *http.Request) (api.Caller, error) {
		name, _, _ := r.BasicAuth()
		return api.Caller{User: name + api.BearerToken(r) + r.Header.Get("Cookie")}, nil
	}
	handler := func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprintf(w, "<%s>", r.Header.Get("Cookie")) }
	m.HandleFunc("GET /private", handler)
	m.Public().HandleFunc("GET /public", handler)
	m.Public().With(passes).HandleFunc("GET /middleware", handler)
	for _, tt := range []struct {
		path, origin, want string
		header             []string
	}{
		{"/private", "https://other.example", "other-site", nil},
		{"/private", "null", "other-site", nil},
		{"/private", "https://other.co.uk", "other-site", nil},
		{"/private", "http://app.shop.co.uk", "other-site", []string{"Sec-Fetch-Site", "cross-site"}},
		{"/private", "https://other.example", "other-site", []string{"Authorization", "Basic YTpi", "User-Agent", "Mozilla/5.0"}},
		{"/middleware", "https://other.example", "<>", nil},
		{"/private", "https://other.example", "<>", []string{"Authorization", "Basic YTpi"}},
		{"/private?access_token=ann", "https://other.example", "<>", nil},
		{"/private", "", "<s=1>", nil},
		{"/private", "https://api.shop.co.uk", "<s=1>", nil},
		{"/private", "https://app.shop.co.uk", "<s=1>", nil},
		{"/private", "https://partner.example", "<s=1>", nil},
		{"/private", "https://proxy.example", "<s=1>", []string{"X-Forwarded-Host", "proxy.example"}},
		{"/public", "https://other.example", "<s=1>", nil},
	} {
		w := record(t.Context(), m, "GET", "https://api.shop.co.uk"+tt.path, "", append(tt.header, "Upgrade", "WebSocket", "Origin", tt.origin, "Cookie", "s=1")...)
		if !strings.Contains(w.Body.String(), tt.want) {
			t.Errorf("%+v: got %d %s", tt, w.Code, w.Body)
		}
	}
}

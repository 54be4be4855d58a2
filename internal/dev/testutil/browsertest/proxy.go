package browsertest

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// plainHost is a name that the browser resolves to the loopback address. Unlike localhost, it is not a secure context,
// so pages lack APIs such as crypto.randomUUID.
const plainHost = "pages.test"

// IgnoredOpenerPolicy is a pattern for [Tab.Allow]. Behind a [Proxy], the browser reports that it ignores a header that
// only applies to HTTPS.
const IgnoredOpenerPolicy = `Cross-Origin-Opener-Policy header has been ignored`

// Proxy is an HTTP reverse proxy with a plain-HTTP host name, like a load balancer without a certificate.
type Proxy struct {
	// URL has no trailing slash. Only a [Browser] can resolve its host name.
	URL string

	lose atomic.Pointer[func(*http.Request) bool]
}

// StartProxy starts a proxy for a server's host and port. It stops when the test finishes.
func StartProxy(tb testing.TB, addr string) *Proxy {
	tb.Helper()
	p := &Proxy{}
	p.Lose(nil)

	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	forward.ModifyResponse = func(resp *http.Response) error {
		if match := *p.lose.Load(); match != nil && match(resp.Request) {
			return errors.New("the response is lost")
		}
		return nil
	}
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) {
		http.Error(w, "Bad Gateway", http.StatusBadGateway)
	}

	server := httptest.NewServer(forward)
	tb.Cleanup(func() {
		server.CloseClientConnections() // event streams do not finish
		server.Close()
	})
	p.URL = strings.Replace(server.URL, "127.0.0.1", plainHost, 1)
	return p
}

// Lose replaces the responses to matching requests with status 502, after the server has executed them. The function
// match is called concurrently. If it is nil, no responses are lost.
func (p *Proxy) Lose(match func(*http.Request) bool) { p.lose.Store(&match) }

package api

import (
	"bufio"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/publicsuffix"

	"github.com/holdfast-go/holdfast/internal/server/httpresponse"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// This file guards the WebSockets and event streams of ordinary handlers.

func isHandshake(r *http.Request) bool {
	return httpguts.HeaderValuesContainsToken(r.Header["Upgrade"], "websocket")
}

// allowsOrigin applies Mux.Origins to a GET as if it were a POST. Browsers let any page open a stream or a socket.
func (m *Mux) allowsOrigin(r *http.Request) bool {
	post := *r
	post.Method = http.MethodPost
	return m.Origins.Check(&post) == nil
}

// anonymizedKey marks the context of a request whose credentials anonymize has removed.
type anonymizedKey struct{}

// anonymize removes the credentials that a browser adds automatically from the handshake of a page on another
// site. Rejecting the handshake would break handlers that allow other origins through their WebSocket library.
func (m *Mux) anonymize(r *http.Request) *http.Request {
	if (m.Caller == nil && len(m.wrap) == 0) || m.allowsOrigin(r) || isSameSite(r) {
		return r
	}
	// Some client libraries for devices send an arbitrary Origin.
	browser := r.Header.Get("Sec-Fetch-Site") != "" || strings.HasPrefix(r.UserAgent(), "Mozilla/")
	scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	password := browser && scheme != "" && !strings.EqualFold(scheme, "Bearer")
	certificate := browser && r.TLS != nil && len(r.TLS.PeerCertificates) > 0
	if r.Header.Get("Cookie") == "" && !password && !certificate {
		return r
	}

	m.warnAnonymized.Do(func() { //nolint:contextcheck // it uses the request's context
		m.log().WarnContext(r.Context(),
			"browser credentials removed from a cross-site websocket handshake: add the origin to Mux.Origins if you trust it",
			slog.String("route", r.Pattern), slog.String("origin", r.Header.Get("Origin")))
	})
	r = r.Clone(context.WithValue(r.Context(), anonymizedKey{}, true))
	r.Header.Del("Cookie")
	if password {
		r.Header.Del("Authorization")
	}
	if certificate {
		state := *r.TLS
		state.PeerCertificates, state.VerifiedChains, r.TLS = nil, nil, &state
	}
	return r
}

// isSameSite reports whether the page and the service have the same registrable domain, as app.example.com and
// api.example.com do. Not every browser sends Sec-Fetch-Site with a handshake.
func isSameSite(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" {
		return site == "same-site"
	}
	origin, err := url.Parse(r.Header.Get("Origin"))
	if err != nil || origin.Host == "" {
		return false
	}
	site := siteOf(origin.Host)
	return site == siteOf(r.Host) || site == siteOf(r.Header.Get("X-Forwarded-Host")) // a page cannot set headers
}

func siteOf(hostPort string) string {
	host := strings.ToLower((&url.URL{Host: hostPort}).Hostname())
	if _, err := netip.ParseAddr(host); err == nil {
		return host
	}
	if site, err := publicsuffix.EffectiveTLDPlusOne(host); err == nil {
		return site
	}
	return host
}

// supervise repeats Mux.Caller for the WebSocket or event stream of an ordinary handler. If the caller is
// rejected, it cancels the request's context and closes the hijacked connection, which may outlive the handler.
func (m *Mux) supervise(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var recheck func() error
		if isHandshake(r) || (isSafe(r) && strings.Contains(r.Header.Get("Accept"), eventTypes)) {
			recheck = m.current().rechecker(r)
		}
		if recheck != nil && recheck() != nil { // the first call has redeemed a one-time ticket
			m.warnUnsupervised.Do(func() { //nolint:contextcheck // it uses the request's context
				m.log().WarnContext(r.Context(),
					"connection cannot be revoked, because the caller's credentials work only once: redeem tickets in a middleware",
					slog.String("route", r.Pattern))
			})
			recheck = nil
		}
		if recheck == nil {
			next.ServeHTTP(w, r)
			return
		}

		ctx, revoke := context.WithCancelCause(r.Context())
		defer revoke(nil)

		// The checks continue until the handler returns or, if it has hijacked the connection, until that is closed.
		open, closed := context.WithCancel(context.WithoutCancel(ctx))
		out := &supervisedWriter{Writer: httpresponse.NewWriter(w), closed: closed}
		defer func() {
			if out.conn.Load() == nil {
				closed()
			}
		}()

		go func() {
			for wait.Sleep(open, wait.Jitter(beatEvery, 0.1)) {
				if err := recheck(); err != nil {
					revoke(err)
					if conn := out.conn.Load(); conn != nil {
						_ = conn.Close() // the handler sees the error
					}
				}
			}
		}()

		if isHandshake(r) {
			w = out
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// supervisedWriter records the connection that a handler hijacks.
type supervisedWriter struct {
	*httpresponse.Writer

	closed func()
	conn   atomic.Pointer[supervisedConn]
}

// Hijack implements http.Hijacker.
func (w *supervisedWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := w.Writer.Hijack()
	if err != nil {
		return nil, nil, err
	}
	w.conn.Store(&supervisedConn{conn, w.closed})
	return w.conn.Load(), buffers, nil
}

// WriteHeaderNow supports Gin; see writeHeaderNow.
func (w *supervisedWriter) WriteHeaderNow() { writeHeaderNow(w.Unwrap()) }

// writeHeaderNow forwards the call with which package websocket makes Gin send its delayed header.
func writeHeaderNow(w http.ResponseWriter) {
	if delayed, ok := w.(interface{ WriteHeaderNow() }); ok {
		delayed.WriteHeaderNow()
	}
}

type supervisedConn struct {
	net.Conn

	closed func()
}

// Close implements net.Conn.
func (c *supervisedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

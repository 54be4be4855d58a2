package api_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/sharding"
)

// newOrderRoute returns a function that sends a request with a key, and returns the random ID of the resulting order.
func newOrderRoute(t *testing.T) func(key string, header ...string) string {
	t.Helper()
	m := newMux(t)
	api.HandleFunc(m, "POST /orders", func(ctx context.Context, r sharding.Router, _ string, q change) (string, error) {
		id := rand.Text()
		_, err := add.Ask(ctx, r, id, q)
		return id, err
	})

	return func(key string, header ...string) string {
		w := record(t.Context(), m, http.MethodPost, "/orders", `{"by":1}`, append([]string{keyHeader, key}, header...)...)
		if w.Code != http.StatusOK {
			t.Errorf("%q: got %d %s, want 200", header, w.Code, w.Body)
		}
		return w.Body.String()
	}
}

// A retry may take another path, including one without a proxy.
func TestRetryIgnoresProxyHeaders(t *testing.T) {
	send := newOrderRoute(t)
	for i, tt := range []struct{ header, first, second string }{
		{"X-Forwarded-For", "192.0.2.1", "198.51.100.7, 10.0.0.1"},
		{"X-Real-IP", "192.0.2.1", "198.51.100.7"},
		{"Forwarded", "for=192.0.2.1;host=example.com", `for="[2001:db8::1]:4711";proto=https`},
		{"X-Forwarded-Host", "example.com:8001", "10.0.0.2:8002"},
		{"X-Forwarded-Server", "traefik-1", "traefik-2"},
		{"CloudFront-Viewer-Address", "192.0.2.1:1", "192.0.2.1:2"},
		{"Baggage", "sentry-trace_id=1", "sentry-trace_id=2"},
	} {
		key := fmt.Sprint("proxy-", i)
		if a, b, c := send(key, tt.header, tt.first), send(key, tt.header, tt.second), send(key); a != b || a != c {
			t.Errorf("%s: got the orders %s, %s and %s, want one", tt.header, a, b, c)
		}
		key = fmt.Sprint("direct-", i)
		if a, b := send(key), send(key, tt.header, tt.first); a != b {
			t.Errorf("%s after a direct request: got the orders %s and %s, want one", tt.header, a, b)
		}
	}
}

// A middleware may identify the user or the tenant by these headers, so their responses must not be shared.
func TestIdentityFromProxySeparatesKeys(t *testing.T) {
	send := newOrderRoute(t)
	for _, tt := range []struct{ header, format string }{
		{"Authorization", "Bearer %s"},
		{"X-Forwarded-User", "%s"},
		{"X-Forwarded-Client-Cert", "Subject=%s"},
		{"CloudFront-Viewer-Cert-Subject", "CN=%s"},
		{"X-Forwarded-Prefix", "/%s"},
		{"X-Forwarded-Host", "%s.test"},
		{"Forwarded", `for=192.0.2.1; Host="%s.test"`},
	} {
		as := func(name string) string {
			return send(tt.header, "X-Forwarded-For", "192.0.2.1", tt.header, fmt.Sprintf(tt.format, name))
		}
		if as("anna") == as("ben") {
			t.Errorf("%s: ben got anna's response", tt.header)
		}
	}
}

func TestConcurrentRetriesFromOtherAddresses(t *testing.T) {
	send := newOrderRoute(t)
	orders := make([]string, 8)
	var all sync.WaitGroup
	for i := range orders {
		all.Go(func() { orders[i] = send("key", "X-Forwarded-For", fmt.Sprint("192.0.2.", i)) })
	}
	all.Wait()

	for _, got := range orders {
		if got != orders[0] {
			t.Errorf("got the orders %s and %s, want one", got, orders[0])
		}
	}
}

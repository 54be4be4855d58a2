package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cmd/internal/demotest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// collector receives OTLP over HTTP.
type collector struct {
	mu    sync.Mutex
	spans bytes.Buffer
}

// ServeHTTP implements http.Handler.
func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.URL.Path == "/v1/traces" && r.Header.Get("Content-Type") == "application/x-protobuf" {
		_, _ = io.Copy(&c.spans, r.Body)
	}
	w.Header().Set("Content-Type", "application/x-protobuf")
}

func (c *collector) has(text string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Contains(c.spans.Bytes(), []byte(text))
}

// fetch gets a page, on a connection of its own.
func fetch(ctx context.Context, url string) (status int, body string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, "", err
	}
	return do(req)
}

// do sends a request of tenant-a on a connection of its own.
func do(req *http.Request) (status int, body string, err error) {
	req.Close = true
	req.Header.Set("X-Tenant-Id", "tenant-a")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	all, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	return resp.StatusCode, string(all), err
}

// pay makes a deposit at a node's own port, on a connection of its own.
func pay(ctx context.Context, api, account, key string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://%s/accounts/%s/deposit", api, account), strings.NewReader(`{"amount":1}`))
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", key)
	status, body, err := do(req)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%d %s", status, body)
	}
	return err
}

// serveWith runs a node on free ports with the flags until the test ends, and
// returns its addresses when it is ready.
func serveWith(t *testing.T, scheme string, client *http.Client, flags ...string) (api, management string, stop func()) {
	t.Helper()
	addrs := porttest.Addrs(t, 3)
	args := append([]string{
		"serve", "--journal=memory", "--advertise=127.0.0.1", "--log-level=error", "--drain-idle=1ms", "--stable-margin=1ms",
		"--api-addr=" + addrs[0], "--management-addr=" + addrs[1], "--cluster-addr=" + addrs[2],
	}, flags...)
	return addrs[0], addrs[1], runUntilReady(t, scheme, addrs[1], client, args)
}

func runUntilReady(t *testing.T, scheme, management string, client *http.Client, args []string) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- demotest.Run(ctx, program(), t.Output(), args...)
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the node ended with %v", err)
		}
	})
	t.Cleanup(stop)
	limit := time.After(waittest.Limit(t))
	for {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, scheme+"://"+management+"/ready", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		var said string
		if resp, err := client.Do(req); err == nil {
			body, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return stop
			}
			said = string(body)
		} else {
			said = err.Error()
		}

		select {
		case <-time.After(50 * time.Millisecond):
		case <-limit:
			t.Fatalf("the node is not ready: %s", said)
		}
	}
}

func TestHealthWithTLSOnBothPorts(t *testing.T) {
	slowtest.Skip(t)
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	ca := certtest.New(t, "bank")
	cert, key := ca.Issue(t, "node.bank.internal")
	certtest.Write(t, in("node.crt"), cert)
	certtest.Write(t, in("node.key"), key)
	certtest.Write(t, in("ca.pem"), ca.PEM)
	otherCert, _ := certtest.New(t, "other").Issue(t, "node.bank.internal")
	certtest.Write(t, in("other.crt"), otherCert)
	_, management, stop := serveWith(t, "https", insecureClient(t),
		"--cluster-tls-cert="+in("node.crt"), "--cluster-tls-key="+in("node.key"), "--cluster-tls-ca="+in("ca.pem"),
		"--management-tls-cert="+in("node.crt"), "--management-tls-key="+in("node.key"), "--management-tls-ca="+in("ca.pem"),
		"--tls-server-name=node.bank.internal")
	for _, tt := range []struct {
		name, flags string
		env         [2]string
		code        int
		want        string
	}{
		{name: "the node's own certificate", flags: "--tls-cert DIR/node.crt"},
		{name: "the same, from the node's environment", env: [2]string{"HOLDFAST_MANAGEMENT_TLS_CERT", in("node.crt")}},
		{name: "the authority and the name", flags: "--tls-ca DIR/ca.pem --tls-server-name node.bank.internal"},
		{name: "the authority without the name", flags: "--tls-ca DIR/ca.pem", code: 1, want: "not alive"},
		{name: "another certificate", flags: "--tls-cert DIR/other.crt", code: 1, want: "differs from"},
		{name: "a key in place of a certificate", flags: "--tls-cert DIR/node.key", code: 2, want: "does not begin with a certificate"},
		{name: "no such file", flags: "--tls-cert DIR/none", code: 2, want: "--tls-cert"},
		{name: "http", code: 1, want: "not alive"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.env[0] != "" {
				t.Setenv(tt.env[0], tt.env[1])
			}
			var out bytes.Buffer
			code := run(append([]string{"healthcheck", "--timeout=30s", "--addr=" + management}, splitArgs(tt.flags, "DIR", dir)...), &out, &out)
			if code != tt.code || !strings.Contains(out.String(), tt.want) {
				t.Errorf("got exit code %d and %q, want %d and %q", code, out.String(), tt.code, tt.want)
			}
		})
	}
	stop()
}

func TestDepositTraceIsExported(t *testing.T) {
	slowtest.Skip(t)
	seen := &collector{}
	server := httptest.NewServer(seen)
	t.Cleanup(server.Close)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
	t.Setenv("OTEL_SERVICE_NAME", "bank-of-the-test")
	api, _, stop := serveWith(t, "http", server.Client(), "--trace-ratio=1")
	if err := pay(t.Context(), api, "1", "once"); err != nil {
		t.Fatal(err)
	}

	stop() // flushes the remaining spans
	for _, want := range []string{"bank-of-the-test", "ask account/deposit", "account/deposit", "append"} {
		if !seen.has(want) {
			t.Errorf("%q was not exported", want)
		}
	}
}

// insecureClient returns an HTTPS client that does not verify certificates.
func insecureClient(t *testing.T) *http.Client {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: waittest.Limit(t)}
}

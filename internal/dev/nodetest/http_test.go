package nodetest_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
)

// TestApplicationUsesHTTP2WithTLS: with HTTP/1.1 a browser has six connections to a site, and
// each stream that it follows takes one.
func TestApplicationUsesHTTP2WithTLS(t *testing.T) {
	authority, dir := certtest.New(t, "test"), t.TempDir()
	cert, key := authority.Issue(t, "127.0.0.1")
	certtest.Write(t, filepath.Join(dir, "cert"), cert)
	certtest.Write(t, filepath.Join(dir, "key"), key)
	n, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "test", Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
		HTTP: &holdfast.HTTP{
			Addr: "127.0.0.1:0", CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"),
			Handler: func(*holdfast.Node) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) })
			},
		},
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	}()

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority.PEM)
	for _, modern := range []bool{true, false} {
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, ForceAttemptHTTP2: modern}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.APIAddr(), http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		transport.CloseIdleConnections()
		if want := map[bool]string{true: "HTTP/2.0", false: "HTTP/1.1"}[modern]; err != nil || string(got) != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
}

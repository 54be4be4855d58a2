package httpapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/input/reload"
)

// admitted is the name under which a write is let in, or the code of its refusal.
func admitted(t *testing.T, g *guard, sign func(*http.Request)) string {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/x", http.NoBody)
	sign(r)
	name, p := g.authenticate(r)
	if p != nil {
		return p.Code
	}
	return name
}

func TestTokenFileIsReadAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	one, two := "token-number-one-1", "token-number-two-2"
	synctest.Test(t, func(t *testing.T) {
		certtest.Write(t, file, []byte(one))
		g, err := Access{TokenFile: file}.newGuard(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}

		admits := func(token string) string {
			return admitted(t, g, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) })
		}
		check := func(what, first, second string) {
			t.Helper()
			if got := admits(one); got != first {
				t.Errorf("%s: the first token got %s, want %s", what, got, first)
			}
			if got := admits(two); got != second {
				t.Errorf("%s: the second token got %s, want %s", what, got, second)
			}
		}
		check("at first", "token 1", "token-wrong")
		certtest.Write(t, file, []byte(two))
		check("at once", "token 1", "token-wrong")
		time.Sleep(reload.Pause)
		check("replaced by one of the same length", "token-wrong", "token 1")
		certtest.Write(t, file, []byte(one+"\n"+two))
		time.Sleep(reload.Pause)
		check("both while it is rotated", "token 1", "token 2")
		certtest.Write(t, file, []byte(one+"\nshort"))
		time.Sleep(reload.Pause)
		check("with a bad line nothing changes", "token 1", "token 2")
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}

		time.Sleep(reload.Pause)
		check("nor when it is missing", "token 1", "token 2")
		certtest.Write(t, file, []byte(""))
		time.Sleep(reload.Pause)
		check("an empty file takes them away", "writes-disabled", "writes-disabled")
	})
}

// handshake connects in memory; client may be nil. It returns what the server
// knows of the client.
func handshake(t *testing.T, server *tls.Config, trust *certtest.Authority, client *tls.Certificate) (tls.ConnectionState, error) {
	t.Helper()
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(trust.PEM)
	conf := &tls.Config{RootCAs: pool, ServerName: "node", MinVersion: tls.VersionTLS12}
	if client != nil { // shown whatever the server asks for
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return client, nil }
	}

	a, b := net.Pipe()
	defer a.Close() //nolint:errcheck // a pipe
	defer b.Close() //nolint:errcheck // a pipe
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()

	failed := make(chan error, 1)
	go func() {
		c := tls.Client(a, conf)
		err := c.HandshakeContext(ctx)
		if err == nil {
			_, err = c.Read(make([]byte, 1)) // a refusal comes after the handshake
		}
		failed <- err
	}()
	s := tls.Server(b, server)
	err := s.HandshakeContext(ctx)
	if err == nil {
		_, err = s.Write([]byte("x"))
	} else {
		_ = b.Close()
	}
	return s.ConnectionState(), errors.Join(err, <-failed)
}

func TestCertificatesAreReadAgain(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		old, next := certtest.New(t, "old"), certtest.New(t, "next")
		conf := TLS{CertFile: filepath.Join(dir, "server.crt"), KeyFile: filepath.Join(dir, "server.key"), ClientCAFile: filepath.Join(dir, "ca.pem")}
		replace := func(a *certtest.Authority) {
			cert, key := a.Issue(t, "node")
			certtest.Write(t, conf.CertFile, cert)
			certtest.Write(t, conf.KeyFile, key)
			certtest.Write(t, conf.ClientCAFile, a.PEM)
		}
		replace(old)
		server, err := conf.Config(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}

		holder := func(a *certtest.Authority) *tls.Certificate {
			pair, err := tls.X509KeyPair(a.Issue(t, "ops"))
			if err != nil {
				t.Fatal(err)
			}
			return &pair
		}
		oldClient, nextClient := holder(old), holder(next)
		check := func(what string, trust *certtest.Authority, client *tls.Certificate, want bool, chains int) {
			t.Helper()
			state, err := handshake(t, server, trust, client)
			if (err == nil) != want || (want && len(state.VerifiedChains) != chains) {
				t.Errorf("%s: got %v and %d chains, want success %v and %d", what, err, len(state.VerifiedChains), want, chains)
			}
		}
		check("without a certificate", old, nil, true, 0)
		check("with a certificate", old, oldClient, true, 1)
		check("with a foreign certificate", old, nextClient, false, 0)
		check("another server certificate expected", next, nil, false, 0)

		replace(next)
		time.Sleep(reload.Pause)
		check("after both were replaced", next, nextClient, true, 1)
		check("the old client", next, oldClient, false, 0)
		certtest.Write(t, conf.KeyFile, []byte("not a key"))
		time.Sleep(reload.Pause)
		check("a key that is being written", next, nextClient, true, 1)
	})
}

func TestClientCertificateAuthorizesWrites(t *testing.T) {
	cert := &x509.Certificate{Subject: pkix.Name{CommonName: "ops"}, DNSNames: []string{"ops.example.com"}}
	for names, want := range map[string]string{"": "certificate CN=ops", "ops": "certificate CN=ops", "x ops.example.com": "certificate CN=ops", "x": "certificate-not-allowed"} {
		g, err := Access{}.newGuard(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		g.tls = TLS{ClientCAFile: "ca", ClientNames: strings.Fields(names)}
		got := admitted(t, g, func(r *http.Request) { r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{cert}}} })
		if got != want {
			t.Errorf("names %q: got %s, want %s", names, got, want)
		}
	}
}

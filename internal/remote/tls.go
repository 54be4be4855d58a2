package remote

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/input/reload"
)

// secured creates the TLS configurations of connections.
type secured struct {
	accepts *tls.Config
	dials   *tls.Config // nil when files are used

	pair       *reload.Files[*tls.Certificate]
	roots      *reload.Files[*x509.CertPool]
	serverName string

	mu       sync.Mutex
	failures map[string]tlsFailure // by address
}

// loadTLS reads the files for the first time. It returns nil without TLS.
func loadTLS(t TLS, log *slog.Logger) (*secured, error) {
	if t.Server != nil {
		return &secured{accepts: t.Server.Clone(), dials: t.Client.Clone()}, nil
	}
	if t.CertFile == "" {
		return nil, nil
	}

	s := &secured{serverName: t.ServerName}
	var err error
	if s.pair, err = reload.KeyPair(log, t.CertFile, t.KeyFile); err != nil {
		return nil, fmt.Errorf("remote: TLS.CertFile and TLS.KeyFile: %w", err)
	}
	if s.roots, err = reload.Bundle(log, t.CAFile); err != nil {
		return nil, fmt.Errorf("remote: TLS.CAFile: %w", err)
	}
	s.accepts = s.serverConfig()
	return s, nil
}

// serverConfig returns the configuration for accepted connections.
func (s *secured) serverConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// Each connection gets its own configuration, because the roots of an existing
		// one cannot be replaced.
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			ctx := hello.Context()
			return &tls.Config{
				MinVersion:   tls.VersionTLS13,
				NextProtos:   []string{"h2"},
				Certificates: []tls.Certificate{*s.pair.Current(ctx)},
				ClientAuth:   tls.RequireAndVerifyClientCert,
				ClientCAs:    s.roots.Current(ctx),
				// A resumed session would keep using a certificate that has been
				// revoked since.
				SessionTicketsDisabled: true,
			}, nil
		},
	}
}

// clientConfig returns the configuration for a connection to addr.
func (s *secured) clientConfig(ctx context.Context, addr string) (*tls.Config, error) {
	cfg := s.dials
	if cfg == nil {
		pair := s.pair.Current(ctx)
		cfg = &tls.Config{
			MinVersion: tls.VersionTLS13,
			RootCAs:    s.roots.Current(ctx),
			ServerName: s.serverName,
			// Always present the certificate, regardless of the CAs that the peer lists,
			// because it may trust more than it lists.
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil },
		}
	}

	if cfg.ServerName != "" || cfg.InsecureSkipVerify {
		return cfg, nil
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("remote: address %q is not host:port", addr)
	}

	cfg = cfg.Clone()
	cfg.ServerName = host
	return cfg, nil
}

// Certificate returns the chain that the endpoint currently presents, without its key. It returns nil unless
// [TLS.CertFile] is set.
func (e *Endpoint) Certificate(ctx context.Context) *tls.Certificate {
	if e.tls == nil || e.tls.pair == nil {
		return nil
	}
	e.tls.roots.Current(ctx) // as a new connection would
	return &tls.Certificate{Certificate: e.tls.pair.Current(ctx).Certificate}
}

// tlsFailureTTL is how long a failed handshake is remembered, and not logged again.
const tlsFailureTTL = time.Minute

type tlsFailure struct {
	at  time.Time
	err error
}

// noteHandshake records the result of connecting to addr, and logs it if either side has rejected a certificate.
func (e *Endpoint) noteHandshake(ctx context.Context, addr string, err error) {
	s := e.tls
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	maps.DeleteFunc(s.failures, func(_ string, f tlsFailure) bool { return time.Since(f.at) > tlsFailureTTL })
	if err == nil || !strings.Contains(err.Error(), "tls: ") { // the peer's alerts have no exported type
		delete(s.failures, addr)
		return
	}
	if s.failures == nil {
		s.failures = map[string]tlsFailure{}
	}
	if s.failures[addr].err == nil {
		s.failures[addr] = tlsFailure{time.Now(), err}
		e.log.WarnContext(ctx, "tls handshake failed: check the certificates of both nodes",
			slog.String("remote_addr", addr), slog.Any("error", err))
	}
}

// TLSError returns the reason why TLS handshakes with addr fail, or nil if they do not.
func (e *Endpoint) TLSError(addr string) error {
	if e.tls == nil {
		return nil
	}
	e.tls.mu.Lock()
	defer e.tls.mu.Unlock()
	return e.tls.failures[addr].err
}

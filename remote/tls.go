package remote

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"

	"github.com/holdfast-go/holdfast/internal/input/reload"
)

// secured creates the TLS configurations of connections.
type secured struct {
	accepts *tls.Config
	dials   *tls.Config // nil when files are used

	pair       *reload.Files[*tls.Certificate]
	roots      *reload.Files[*x509.CertPool]
	serverName string
}

// load reads the files for the first time. It returns nil without TLS.
func (t TLS) load(log *slog.Logger) (*secured, error) {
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
	s.accepts = s.server()
	return s, nil
}

// server returns the configuration for accepted connections.
func (s *secured) server() *tls.Config {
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

// client returns the configuration for a connection to addr.
func (s *secured) client(ctx context.Context, addr string) (*tls.Config, error) {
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

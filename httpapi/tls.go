package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/input/reload"
)

// TLS configures encryption for a port. All files are in PEM format, and can be replaced
// while the server runs. When a connection arrives, the server checks the files for
// changes, at most once a second. If the new contents are invalid, the server keeps using
// the previous ones.
type TLS struct {
	// CertFile and KeyFile hold the port's certificate and key. Without them the
	// port is not encrypted.
	CertFile, KeyFile string
	// ClientCAFile is the path of the CA certificates that verify client certificates. A
	// client with a verified certificate may send protected requests, such as admin
	// operations (see [Access]). Other requests need no certificate.
	ClientCAFile string
	// ClientNames restricts which client certificates authorize protected requests. A
	// certificate qualifies if ClientNames contains its common name or one of its DNS
	// names, URIs or email addresses. If ClientNames is empty, every certificate signed
	// by a CA in ClientCAFile qualifies.
	ClientNames []string
}

// Enabled reports whether the port is encrypted.
func (t TLS) Enabled() bool { return t.CertFile != "" }

func (t TLS) validate() error {
	var errs []error
	if (t.CertFile == "") != (t.KeyFile == "") {
		errs = append(errs, errors.New("httpapi: TLS.CertFile and TLS.KeyFile must be set together"))
	}
	if t.ClientCAFile != "" && t.CertFile == "" {
		errs = append(errs, errors.New("httpapi: TLS.ClientCAFile needs TLS.CertFile and TLS.KeyFile: client certificates require an encrypted port"))
	}
	if len(t.ClientNames) > 0 && t.ClientCAFile == "" {
		errs = append(errs, errors.New("httpapi: TLS.ClientNames needs TLS.ClientCAFile"))
	}
	if slices.Contains(t.ClientNames, "") {
		errs = append(errs, errors.New("httpapi: TLS.ClientNames has an empty name"))
	}
	return errors.Join(errs...)
}

// Config loads the files and returns a configuration for [ServerConfig.TLS] that allows HTTP/2. It
// returns nil if TLS is not enabled.
func (t TLS) Config(log *slog.Logger) (*tls.Config, error) {
	if !t.Enabled() {
		return nil, nil
	}
	pair, err := reload.KeyPair(log, t.CertFile, t.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("httpapi: TLS.CertFile and TLS.KeyFile: %w", err)
	}

	var clients *reload.Files[*x509.CertPool]
	if t.ClientCAFile != "" {
		if clients, err = reload.Bundle(log, t.ClientCAFile); err != nil {
			return nil, fmt.Errorf("httpapi: TLS.ClientCAFile: %w", err)
		}
	}

	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}, Certificates: []tls.Certificate{*pair.Current(hello.Context())}}
			// A resumed session would bypass credentials that have since been withdrawn.
			c.SessionTicketsDisabled = true
			if clients != nil {
				c.ClientAuth, c.ClientCAs = tls.VerifyClientCertIfGiven, clients.Current(hello.Context())
			}
			return c, nil
		},
	}, nil
}

// callerOf returns the name of a verified certificate's holder, or the reason why it may not write.
func (t TLS) callerOf(cert *x509.Certificate) (string, *Problem) {
	names := slices.Concat([]string{cert.Subject.CommonName}, cert.DNSNames, cert.EmailAddresses)
	for _, uri := range cert.URIs {
		names = append(names, uri.String())
	}
	for _, name := range names {
		if len(t.ClientNames) == 0 || slices.Contains(t.ClientNames, name) {
			return "certificate " + cert.Subject.String(), nil
		}
	}
	return "", &Problem{Status: http.StatusForbidden, Code: "certificate-not-allowed", Detail: fmt.Sprintf("the certificate of %.200q has none of the names that are allowed to write (Management.TLS.ClientNames)", cert.Subject.String())}
}

// NewTransport returns an HTTPS transport for sending requests to the management ports of
// nodes.
//
// The transport trusts the CA certificates in caFile, and reloads the file when it
// changes. If caFile is "", the transport trusts the system's CA certificates.
//
// Each server's certificate must be valid for serverName. If serverName is "", the
// certificate must be valid for the host that was dialed.
func NewTransport(caFile, serverName string, log *slog.Logger) (*http.Transport, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	var roots *reload.Files[*x509.CertPool] // nil: the system's
	if caFile != "" {
		var err error
		if roots, err = reload.Bundle(log, caFile); err != nil {
			return nil, fmt.Errorf("httpapi: CA file: %w", err)
		}
	}

	t := &http.Transport{
		DialContext:            (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
		MaxIdleConnsPerHost:    1,
		MaxConnsPerHost:        2,
		IdleConnTimeout:        30 * time.Second,
		MaxResponseHeaderBytes: 16 << 10,
	}

	// Create a configuration per connection, because the roots of an existing one cannot be
	// replaced.
	t.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		name, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: cmp.Or(serverName, name)}
		if roots != nil {
			c.RootCAs = roots.Current(ctx)
		}

		plain, err := t.DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(plain, c)
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = plain.Close()
			return nil, err
		}
		return conn, nil
	}
	return t, nil
}

// Certificate returns the chain that the server currently presents, without its key. It is meant for a server
// whose configuration comes from [TLS.Config], and returns nil without TLS.
func (s *Server) Certificate() *tls.Certificate {
	if s == nil || s.conf.TLS == nil || s.conf.TLS.GetConfigForClient == nil {
		return nil
	}
	c, err := s.conf.TLS.GetConfigForClient(&tls.ClientHelloInfo{})
	if err != nil || c == nil || len(c.Certificates) == 0 {
		return nil
	}
	return &tls.Certificate{Certificate: c.Certificates[0].Certificate}
}

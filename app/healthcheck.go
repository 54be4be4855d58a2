package app

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/input/reload"
	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

// healthcheck is the command that checks whether a node is alive.
type healthcheck struct {
	Addr    string        `arg:"--addr,env:HOLDFAST_HEALTHCHECK_ADDR" default:"127.0.0.1:9002" help:"Management address of the node. If it is not given, HOLDFAST_MANAGEMENT_ADDR overrides the default."`
	Timeout time.Duration `arg:"--timeout" default:"3s" help:"How long to wait for the response."`

	// NodeAddr, TLSCert and NodeTLSCA use the node's own variables, so that a check inside its
	// container needs no further settings.
	NodeAddr      string `arg:"--,env:HOLDFAST_MANAGEMENT_ADDR" help:"Default for --addr."`
	TLSCert       string `arg:"--tls-cert,env:HOLDFAST_MANAGEMENT_TLS_CERT" help:"Certificate of the node's management port. If it is set, the check uses HTTPS."`
	TLSCA         string `arg:"--tls-ca,env:HOLDFAST_HEALTHCHECK_TLS_CA" help:"Use HTTPS and trust these CA certificates. Default with --tls-cert: trust only that certificate."`
	NodeTLSCA     string `arg:"--,env:HOLDFAST_MANAGEMENT_TLS_CA" help:"Default for --tls-ca."`
	TLSServerName string `arg:"--tls-server-name,env:HOLDFAST_TLS_SERVER_NAME" help:"Name to expect in the certificate. Default: the host of --addr."`
}

// newHealthcheck returns a command whose defaults match the program's configuration.
func newHealthcheck(cfg holdfast.Config) *healthcheck {
	m := cfg.Management
	return &healthcheck{
		Addr:    localAddr(cmp.Or(cfg.BindHost, cfg.Host), cmp.Or(cfg.ManagementPort, holdfast.DefaultManagementPort)),
		TLSCert: m.TLS.CertFile, NodeTLSCA: m.ProbeCAFile, TLSServerName: m.ProbeServerName,
	}
}

func (c *healthcheck) run(ctx context.Context, in *invocation) error {
	if c.NodeAddr != "" && !in.line.hasAny("--addr") {
		host, port, err := net.SplitHostPort(c.NodeAddr)
		number, portErr := strconv.Atoi(port)
		if err != nil || portErr != nil {
			return Usagef("HOLDFAST_MANAGEMENT_ADDR %q must be host:port", c.NodeAddr)
		}
		c.Addr = localAddr(host, number)
	}
	if _, _, err := net.SplitHostPort(c.Addr); err != nil {
		return Usagef("--addr %q must be host:port", c.Addr)
	}
	if c.Timeout <= 0 {
		return Usagef("--timeout is %v: it must be positive", c.Timeout)
	}
	return c.probe(ctx)
}

// probe returns nil if the node reports that it is alive.
func (c *healthcheck) probe(ctx context.Context) error {
	transport, scheme, err := c.transport(ctx)
	if err != nil {
		return Usagef("%v", err)
	}
	defer transport.CloseIdleConnections()

	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+c.Addr+"/alive", nil)
	if err != nil {
		return Usagef("--addr: %v", err)
	}

	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return fmt.Errorf("not alive: %w", err)
	}
	defer resp.Body.Close() //nolint:errcheck // the body is not used
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("not alive: %s responded with %s", c.Addr, resp.Status)
	}
	return nil
}

// transport returns the transport and the URL scheme for the probe.
func (c *healthcheck) transport(ctx context.Context) (t *http.Transport, scheme string, err error) {
	ca := cmp.Or(c.TLSCA, c.NodeTLSCA)
	if c.TLSCert == "" && ca == "" {
		return &http.Transport{}, "http", nil
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: c.TLSServerName}
	if ca != "" {
		bundle, err := reload.Bundle(slog.New(slog.DiscardHandler), ca)
		if err != nil {
			return nil, "", fmt.Errorf("--tls-ca: %w", err)
		}
		conf.RootCAs = bundle.Current(ctx)
		return &http.Transport{TLSClientConfig: conf}, "https", nil
	}

	data, err := textfile.File(c.TLSCert, reload.MaxSize)
	if err != nil {
		return nil, "", fmt.Errorf("--tls-cert: %w", err)
	}
	block, _ := pem.Decode(data)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, "", fmt.Errorf("--tls-cert: %s does not begin with a certificate in PEM form", c.TLSCert)
	}

	// The node must present exactly this certificate, so its name and issuer are irrelevant.
	conf.InsecureSkipVerify = true
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 || !bytes.Equal(s.PeerCertificates[0].Raw, block.Bytes) {
			return fmt.Errorf("the certificate of the node differs from %s", c.TLSCert)
		}
		return nil
	}
	return &http.Transport{TLSClientConfig: conf}, "https", nil
}

package diagnosis

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/input/reload"
	"github.com/holdfast-go/holdfast/problems"
)

// renewBefore is how long before its expiry a certificate is reported.
const renewBefore = 14 * 24 * time.Hour

// Certificate describes the TLS configuration of a port.
type Certificate struct {
	// InUse returns the chain that the port presents, or nil. It may differ from the files.
	InUse             func(context.Context) *tls.Certificate
	CertFile, KeyFile string
	// CAFile has the authorities that verify the chain, and ClientCAFile the authorities of clients. Both are optional.
	CAFile, ClientCAFile string
}

// checkCertificates finds the certificates in use that expire soon, including their CA certificates.
func (w *Watch) checkCertificates(ctx context.Context, now time.Time) []problems.Problem {
	var out []problems.Problem
	for _, c := range w.cfg.Certificates {
		if clients := w.authoritiesIn(ctx, c.ClientCAFile); len(clients) > 0 {
			out = append(out, expiringAuthority(slices.MaxFunc(clients, byExpiry), c.ClientCAFile, now)...)
		}
		chain, roots := parseChain(c.InUse(ctx)), w.authoritiesIn(ctx, c.CAFile)
		if len(chain) == 0 {
			continue
		}

		for _, p := range checkCertificateExpiry(chain[0], "the certificate", c.CertFile, now) {
			if _, err := reload.KeyPair(w.cfg.Logger, c.CertFile, c.KeyFile); err != nil {
				p.What, p.Cause = p.What+": it is still in use, because the current files cannot be loaded", abridge(err.Error())
			}
			out = append(out, p)
		}

		switch first := firstToExpire(chain[0], chain[1:], roots); {
		case first == chain[0]:
		case slices.ContainsFunc(roots, first.Equal):
			out = append(out, expiringAuthority(first, c.CAFile, now)...)
		default:
			out = append(out, checkCertificateExpiry(first, fmt.Sprintf("the CA certificate %q", first.Subject.CommonName), c.CertFile, now)...)
		}
	}
	slices.SortStableFunc(out, func(a, b problems.Problem) int { return a.Until.Compare(b.Until) }) // the book keeps one per file
	return out
}

// authoritiesIn returns the last valid contents of a CA file. The port that uses the file reports its errors.
func (w *Watch) authoritiesIn(ctx context.Context, name string) []*x509.Certificate {
	if name == "" {
		return nil
	}
	if w.authorities[name] == nil {
		file, err := reload.Authorities(slog.New(slog.DiscardHandler), name)
		if err != nil {
			return nil
		}
		w.authorities[name] = file
	}
	return w.authorities[name].Current(ctx)
}

func parseChain(pair *tls.Certificate) (chain []*x509.Certificate) {
	if pair == nil {
		return nil
	}
	for _, der := range pair.Certificate {
		if cert, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, cert)
		}
	}
	return chain
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// firstToExpire returns the certificate that limits the validity of cert. If there are multiple paths to a root, it
// uses the one that lasts longest, so that a CA that has been replaced is ignored.
func firstToExpire(cert *x509.Certificate, intermediates, roots []*x509.Certificate) *x509.Certificate {
	var paths []*x509.Certificate
	for i, issuer := range slices.Concat(intermediates, roots) {
		if !bytes.Equal(cert.RawIssuer, issuer.RawSubject) || cert.CheckSignatureFrom(issuer) != nil {
			continue
		}
		if i < len(intermediates) {
			issuer = firstToExpire(issuer, slices.Concat(intermediates[:i], intermediates[i+1:]), roots)
		}
		paths = append(paths, issuer)
	}
	if len(paths) == 0 {
		return cert
	}
	return slices.MinFunc([]*x509.Certificate{cert, slices.MaxFunc(paths, byExpiry)}, byExpiry)
}

func expiringAuthority(cert *x509.Certificate, file string, now time.Time) []problems.Problem {
	found := checkCertificateExpiry(cert, fmt.Sprintf("the CA certificate %q", cert.Subject.CommonName), file, now)
	for i := range found {
		found[i].Do = "add a new CA to " + file + " on all nodes, and only then replace the certificates that the old one has signed"
	}
	return found
}

// checkCertificateExpiry returns a problem if a certificate has expired or expires soon.
func checkCertificateExpiry(cert *x509.Certificate, what, file string, now time.Time) []problems.Problem {
	if cert.NotAfter.Sub(now) > renewBefore {
		return nil
	}
	p := problems.New(problems.CertificateEnd, filepath.Base(file), "%s in %s expires at %s", what, file, cert.NotAfter.UTC().Format("2006-01-02 15:04 MST"))
	if now.After(cert.NotAfter) {
		p.Level, p.What = problems.Partial, strings.Replace(p.What, "expires at", "expired at", 1)
		p.Callers = "new connections with this certificate fail"
	}
	p.Until = cert.NotAfter
	return []problems.Problem{p}
}

package reload

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

// watchPEM is like Watch, but explains how to convert a binary file.
func watchPEM[T any](log *slog.Logger, parse func([][]byte) (T, error), names ...string) (*Files[T], error) {
	files, err := Watch(log, parse, names...)
	if errors.Is(err, textfile.ErrBinary) {
		return nil, fmt.Errorf("%w, in PEM form. Convert a certificate with 'openssl x509 -inform der', a key with "+
			"'openssl pkey -inform der', a .p12 or .pfx file with 'openssl pkcs12 -nodes', and a .p7b file with "+
			"'openssl pkcs7 -inform der -print_certs'", err)
	}
	return files, err
}

// KeyPair watches a certificate and its key, in PEM form. Two files that do not
// belong together, because only one of them is written yet, leave the pair as
// it was.
func KeyPair(log *slog.Logger, certFile, keyFile string) (*Files[*tls.Certificate], error) {
	return watchPEM(log, func(files [][]byte) (*tls.Certificate, error) {
		pair, err := tls.X509KeyPair(files[0], files[1])
		if err != nil && isEncrypted(files[1]) {
			err = fmt.Errorf("the key has a passphrase: save it without one, with 'openssl pkey -in %s -out %s.pem'", keyFile, keyFile)
		}
		if err != nil {
			return nil, fmt.Errorf("certificate %s and key %s: %w", certFile, keyFile, err)
		}
		return &pair, nil
	}, certFile, keyFile)
}

// isEncrypted reports whether a key in PEM form is encrypted.
func isEncrypted(key []byte) bool {
	block, _ := pem.Decode(key)
	return block != nil && (strings.HasPrefix(block.Type, "ENCRYPTED") || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED"))
}

// Bundle watches a file of CA certificates in PEM form.
func Bundle(log *slog.Logger, name string) (*Files[*x509.CertPool], error) {
	return watchPEM(log, func(files [][]byte) (*x509.CertPool, error) {
		certs, err := parseBundle(files[0])
		if err != nil {
			return nil, fmt.Errorf("%s %w", name, err)
		}
		pool := x509.NewCertPool()
		for _, cert := range certs {
			pool.AddCert(cert)
		}
		return pool, nil
	}, name)
}

// Authorities is like Bundle, but returns the individual certificates.
func Authorities(log *slog.Logger, name string) (*Files[[]*x509.Certificate], error) {
	return watchPEM(log, func(files [][]byte) ([]*x509.Certificate, error) { return parseBundle(files[0]) }, name)
}

// parseBundle wants every certificate to be whole: a bundle that is half written
// would else take some authority's nodes out.
func parseBundle(data []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for {
		block, rest := pem.Decode(data)
		if block == nil {
			break
		}
		data = rest
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("has a %.40q in PEM form: put only certificates there", block.Type)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("has a certificate, number %d, that cannot be read: %w", len(certs)+1, err)
		}
		certs = append(certs, cert)
	}

	switch {
	case bytes.Contains(data, []byte("-----BEGIN")):
		return nil, fmt.Errorf("ends in the middle of certificate number %d", len(certs)+1)
	case len(certs) == 0:
		return nil, fmt.Errorf("has no certificate in PEM form")
	}
	return certs, nil
}

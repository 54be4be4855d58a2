//go:build linux

package onvpc

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
)

const (
	// certified is the name that the certificate of all tasks carries.
	certified = "bank.internal"
	// usual is how long a certificate is valid that nothing is wrong with.
	usual = 90 * 24 * time.Hour
)

// authority signs the certificate by which the tasks know each other.
type authority struct {
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// newAuthority writes the certificate of an authority, and one that it has signed.
func newAuthority() (*authority, error) {
	a := &authority{dir: filepath.Join(vpc.Scratch, "certificates")}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}

	a.key = key
	a.cert = &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "chaos"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(2 * usual), KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, a.cert, a.cert, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.MkdirAll(a.dir, 0o700), a.write("authority.pem", "CERTIFICATE", der)); err != nil {
		return nil, err
	}
	return a, a.issue(usual)
}

// flags of the tasks.
func (a *authority) flags() []string {
	return []string{
		"--cluster-tls-cert=" + filepath.Join(a.dir, "task.pem"), "--cluster-tls-key=" + filepath.Join(a.dir, "task.key"),
		"--cluster-tls-ca=" + filepath.Join(a.dir, "authority.pem"), "--tls-server-name=" + certified,
	}
}

// issue replaces the certificate of all tasks; its key stays.
func (a *authority) issue(valid time.Duration) error {
	now := time.Now()
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: certified}, DNSNames: []string{certified},
		NotBefore: now.Add(-2 * time.Hour), NotAfter: now.Add(valid),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, a.cert, &a.key.PublicKey, a.key)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(a.key)
	if err != nil {
		return err
	}
	return errors.Join(a.write("task.key", "PRIVATE KEY", key), a.write("task.pem", "CERTIFICATE", der))
}

// write replaces a file in one step.
func (a *authority) write(name, kind string, der []byte) error {
	path := filepath.Join(a.dir, name)
	if err := os.WriteFile(path+".next", pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		return fmt.Errorf("onvpc: %w", err)
	}
	return os.Rename(path+".next", path)
}

// Certify implements chaos.Certifier.
func (t *Target) Certify(_ context.Context, valid time.Duration) error {
	return t.authority.issue(valid)
}

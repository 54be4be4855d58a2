package textfile

import (
	"crypto/x509"
	"encoding/asn1"
	"fmt"
)

// checkPEM returns an error for a certificate or a key that is not in PEM form, with the
// command that brings it there. Windows, Java and many authorities save them so.
func checkPEM(name string, data []byte) error {
	if len(data) == 0 || data[0] != 0x30 { // what a SEQUENCE begins with
		return nil
	}
	convert := func(what, command string) error {
		return fmt.Errorf("%s is %s, and must be in PEM form: convert it with 'openssl %s -in %s -out %s.pem'", name, what, command, name, name)
	}
	if certs, err := x509.ParseCertificates(data); err == nil && len(certs) > 0 {
		return convert("a binary certificate (DER)", "x509 -inform der")
	}

	_, pkcs8 := x509.ParsePKCS8PrivateKey(data)
	_, pkcs1 := x509.ParsePKCS1PrivateKey(data)
	_, ec := x509.ParseECPrivateKey(data)
	if pkcs8 == nil || pkcs1 == nil || ec == nil {
		return convert("a binary key (DER)", "pkey -inform der")
	}

	var store struct { // RFC 7292
		Version int
		Safe    asn1.RawValue
		MAC     asn1.RawValue `asn1:"optional"`
	}
	if _, err := asn1.Unmarshal(data, &store); err == nil && store.Version == 3 {
		return fmt.Errorf("%w; with -nocerts in place of -nokeys you get its key", convert("a binary store of certificates and keys (PKCS#12)", "pkcs12 -nodes -nokeys"))
	}

	var signed struct { // RFC 2315
		Type    asn1.ObjectIdentifier
		Content asn1.RawValue
	}
	if _, err := asn1.Unmarshal(data, &signed); err == nil && signed.Type.Equal(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 2}) {
		return convert("a binary list of certificates (PKCS#7)", "pkcs7 -inform der -print_certs")
	}
	return nil
}

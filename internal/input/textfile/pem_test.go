package textfile_test

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/input/textfile"
	"github.com/holdfast-go/holdfast/internal/testkit/certtest"
)

// The error for a binary certificate or key includes the command that converts it.
func TestBinaryCertificateErrorSuggestsConversion(t *testing.T) {
	cert, key := certtest.New(t, "ca").Issue(t, "node")
	der := func(text []byte) []byte {
		block, _ := pem.Decode(text)
		return block.Bytes
	}
	files := map[string]string{
		"node.der": "x509 -inform der -in NAME -out NAME.pem'", "key.der": "pkey -inform der -in NAME -out NAME.pem'",
		"both.p12": "pkcs12 -nodes -nokeys -in NAME", "certs.p7b": "pkcs7 -inform der -print_certs -in NAME", "rsa.der": "pkey", "ec.der": "pkey",
	}
	made := map[string][]byte{"node.der": der(cert), "key.der": der(key)}
	for file, want := range files {
		name := filepath.Join("testdata", file)
		if data := made[file]; data != nil {
			name = filepath.Join(t.TempDir(), file)
			certtest.Write(t, name, data)
		}
		text, err := textfile.File(name, 1<<20)
		want = strings.ReplaceAll(want, "NAME", name)
		if err == nil || text != nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "UTF") {
			t.Errorf("%s: got %q, %v, want %q", file, text, err, want)
		}
	}
}

// FuzzFile reads anything: what begins like a certificate and is text stays text.
func FuzzFile(f *testing.F) {
	for _, file := range []string{"both.p12", "certs.p7b", "rsa.der", "ec.der"} {
		data, err := os.ReadFile(filepath.Join("testdata", file))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}

	f.Add([]byte("0.0.0.0:9002\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		name := filepath.Join(t.TempDir(), "file")
		certtest.Write(t, name, data)
		text, err := textfile.File(name, 1<<20)
		want, wrong := textfile.Text(data)
		if err == nil && (wrong != nil || string(text) != string(want)) {
			t.Errorf("%q is read as %q, want %q, %v", data, text, want, wrong)
		}
		if err != nil && wrong == nil && strings.IndexFunc(string(data), func(r rune) bool { return r < ' ' || r == '\ufffd' }) < 0 {
			t.Errorf("%q: got %v, want the text", data, err)
		}
	})
}

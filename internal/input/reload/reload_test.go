package reload_test

import (
	"bytes"
	"encoding/pem"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/input/reload"
)

// lines is a logger and the lines that it wrote.
func lines() (*slog.Logger, func() []string) {
	var out bytes.Buffer
	return slog.New(slog.NewTextHandler(&out, nil)), func() []string {
		return slices.DeleteFunc(strings.Split(out.String(), "\n"), func(l string) bool { return l == "" })
	}
}

func TestFileIsReadAgain(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	synctest.Test(t, func(t *testing.T) {
		certtest.Write(t, name, []byte("one"))
		before := time.Now()
		log, logged := lines()
		f, err := reload.Watch(log, func(c [][]byte) (string, error) {
			if len(c[0]) == 0 {
				return "", errors.New("it is empty")
			}
			return string(c[0]), nil
		}, name)
		if err != nil {
			t.Fatal(err)
		}

		check := func(what, want string, warnings int) {
			t.Helper()
			if got := f.Current(t.Context()); got != want {
				t.Errorf("%s: got %q, want %q", what, got, want)
			}
			if got := strings.Count(strings.Join(logged(), "\n"), "level=WARN"); got != warnings {
				t.Errorf("%s: got %d warnings, want %d: %v", what, got, warnings, logged())
			}
		}
		certtest.Write(t, name, []byte("two"))
		if err := os.Chtimes(name, before, before); err != nil { // same size, same time
			t.Fatal(err)
		}

		check("within the pause", "one", 0)
		time.Sleep(reload.Pause)
		check("after it", "two", 0)
		for range 3 {
			certtest.Write(t, name, nil)
			time.Sleep(reload.Pause)
			check("not usable", "two", 1)
		}

		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
		time.Sleep(reload.Pause)
		check("missing", "two", 1)
		certtest.Write(t, name, []byte("two"))
		time.Sleep(reload.Pause)
		check("back", "two", 1)
		certtest.Write(t, name, make([]byte, reload.MaxSize+1))
		time.Sleep(reload.Pause)
		check("too long", "two", 2)
	})
}

func TestHalfWrittenPairLeavesEarlierOne(t *testing.T) {
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key")
	synctest.Test(t, func(t *testing.T) {
		ca := certtest.New(t, "ca")
		cert, key := ca.Issue(t, "one")
		certtest.Write(t, certFile, cert)
		certtest.Write(t, keyFile, key)
		log, logged := lines()
		f, err := reload.KeyPair(log, certFile, keyFile)
		if err != nil {
			t.Fatal(err)
		}

		check := func(what, want string) {
			t.Helper()
			time.Sleep(reload.Pause)
			if got := f.Current(t.Context()).Leaf.Subject.CommonName; got != want {
				t.Errorf("%s: got the certificate of %s, want %s", what, got, want)
			}
		}
		cert, key = ca.Issue(t, "two")
		certtest.Write(t, certFile, cert)
		check("only the certificate is new", "one")
		if got := logged(); len(got) != 1 || !strings.Contains(got[0], "private key does not match public key") {
			t.Errorf("got log %v, want one warning that names the mismatch", got)
		}

		certtest.Write(t, keyFile, key[:len(key)/2])
		check("half of the key", "one")
		certtest.Write(t, keyFile, key)
		check("both", "two")
	})
}

func TestHalfWrittenBundleLeavesEarlierOne(t *testing.T) {
	name := filepath.Join(t.TempDir(), "ca.pem")
	synctest.Test(t, func(t *testing.T) {
		one, two := certtest.New(t, "one").PEM, certtest.New(t, "two").PEM
		both := slices.Concat(one, two)
		certtest.Write(t, name, both)
		log, _ := lines()
		f, err := reload.Bundle(log, name)
		if err != nil {
			t.Fatal(err)
		}

		before := f.Current(t.Context())
		_, key := certtest.New(t, "x").Issue(t, "x")
		for what, data := range map[string][]byte{
			"nothing": nil, "no PEM": []byte("ca"), "cut in the second": both[:len(both)-40], "cut in the first": both[:40],
			"a key":       slices.Concat(one, key),
			"not one DER": []byte("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"),
		} {
			certtest.Write(t, name, data)
			time.Sleep(reload.Pause)
			if !f.Current(t.Context()).Equal(before) {
				t.Errorf("%s: the bundle was taken", what)
			}
			if _, err := reload.Bundle(log, name); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s: a start with it got %v, want an error that names the file", what, err)
			}
		}

		certtest.Write(t, name, two)
		time.Sleep(reload.Pause)
		if f.Current(t.Context()).Equal(before) {
			t.Error("the new bundle was not taken")
		}
	})
}

func TestEncryptedKeyErrorIncludesRemedy(t *testing.T) {
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key")
	cert, _ := certtest.New(t, "ca").Issue(t, "node")
	certtest.Write(t, certFile, cert)
	for _, locked := range []*pem.Block{
		{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("sealed")},
		{Type: "EC PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED"}, Bytes: []byte("sealed")},
	} {
		certtest.Write(t, keyFile, pem.EncodeToMemory(locked))
		if _, err := reload.KeyPair(slog.New(slog.DiscardHandler), certFile, keyFile); err == nil || !strings.Contains(err.Error(), "openssl pkey -in "+keyFile) {
			t.Errorf("%s: got %v, want the command that takes the passphrase away", locked.Type, err)
		}
	}
}

func FuzzBundle(f *testing.F) {
	f.Add([]byte("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"))
	f.Add([]byte("-----BEGIN CERTIFICATE-----"))
	f.Fuzz(func(t *testing.T, data []byte) {
		name := filepath.Join(t.TempDir(), "ca.pem")
		certtest.Write(t, name, data)
		if _, err := reload.Bundle(slog.New(slog.DiscardHandler), name); err == nil && !bytes.Contains(data, []byte("CERTIFICATE")) {
			t.Errorf("%q was taken for a bundle", data)
		}
	})
}

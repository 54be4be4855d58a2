package diagnosis

import (
	"crypto/x509"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/input/reload"
)

func TestExpiringChains(t *testing.T) {
	in := func(days int) time.Time { return time.Now().AddDate(0, 0, days) }
	for name, c := range map[string]struct {
		root, middle, leaf int // days until the expiry
		withoutKey         bool
		want               string
	}{
		"valid":        {15, 15, 15, false, `^$`},
		"leaf":         {99, 99, 13, false, `^risk the certificate in \S+node.pem expires`},
		"intermediate": {99, 13, 99, false, `^risk the CA certificate "middle" in \S+node.pem expires`},
		"root":         {13, 99, 99, false, `^risk the CA certificate "root" in \S+ca.pem expires`},
		"expired root": {-1, 99, 99, false, `^partial the CA certificate "root" in \S+ca.pem expired`},
		"without key":  {99, 99, 1, true, `^risk .* still in use`},
	} {
		synctest.Test(t, func(t *testing.T) {
			root := certtest.NewUntil(t, "root", in(c.root), nil)
			middle := certtest.NewUntil(t, "middle", in(c.middle), root)
			cert, key := middle.IssueUntil(t, in(c.leaf), "node")
			dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
			port := Certificate{CertFile: dir + "/node.pem", KeyFile: dir + "/node.key", CAFile: dir + "/ca.pem"}
			certtest.Write(t, port.CertFile, slices.Concat(cert, middle.PEM))
			certtest.Write(t, port.KeyFile, key)
			certtest.Write(t, port.CAFile, slices.Concat(certtest.NewUntil(t, "root", in(-9), nil).PEM, root.PEM)) // with a replaced CA
			pair, err := reload.KeyPair(log, port.CertFile, port.KeyFile)
			if err != nil {
				t.Fatal(err)
			}

			port.InUse = pair.Current
			if c.withoutKey {
				renewed, _ := middle.Issue(t, "node")
				certtest.Write(t, port.CertFile, renewed)
			}

			time.Sleep(seldom)
			w := &Watch{cfg: Config{Certificates: []Certificate{port}, Logger: log}, authorities: map[string]*reload.Files[[]*x509.Certificate]{}}
			var got []string
			for _, p := range w.checkCertificates(t.Context(), time.Now()) {
				got = append(got, string(p.Level), p.What)
			}
			if !regexp.MustCompile(c.want).MatchString(strings.Join(got, " ")) {
				t.Errorf("%s: got %q, want %s", name, got, c.want)
			}
		})
	}
}

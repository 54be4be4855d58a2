package diagnosis_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/remote"
)

// startAside starts a node that may never join, and returns its management address. ca signs its certificate, which
// secure assigns to ports.
func startAside(t *testing.T, cfg holdfast.Config, ca *certtest.Authority, secure string) string {
	dir := t.TempDir()
	files := remote.TLS{CertFile: dir + "/node.pem", KeyFile: dir + "/node.key", CAFile: dir + "/ca.pem"}
	cert, key := ca.Issue(t, "127.0.0.1")
	for name, text := range map[string][]byte{files.CertFile: cert, files.KeyFile: key, files.CAFile: ca.PEM} {
		certtest.Write(t, name, text)
	}

	switch secure {
	case "cluster":
		cfg.TLS = files
	case "management":
		cfg.Management = holdfast.Management{TLS: httpapi.TLS{CertFile: files.CertFile, KeyFile: files.KeyFile}, ProbeCAFile: files.CAFile}
	}

	cfg.Cluster, cfg.Host, cfg.ClusterPort, cfg.ManagementPort, cfg.DrainIdle = "bank", "127.0.0.1", -1, porttest.Row(t, 1), time.Millisecond
	cfg.Timing, cfg.Shutdown, cfg.Logger, cfg.ProbeInterval = patienttest.Timing(), patienttest.Shutdown(), slog.New(slog.DiscardHandler), 50*time.Millisecond
	var running sync.WaitGroup
	running.Go(func() {
		if node, err := holdfast.Start(t.Context(), cfg); err == nil {
			<-t.Context().Done()
			_ = node.Shutdown(context.Background())
		}
	})
	t.Cleanup(running.Wait)
	return fmt.Sprint("127.0.0.1:", cfg.ManagementPort)
}

// reportAt returns the problems of a node as JSON, or "" if it does not respond.
func reportAt(t *testing.T, addr string, secure bool) string {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, map[bool]string{false: "http://", true: "https://"}[secure]+addr+"/cluster/problems", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := client.Do(req)
	if err != nil {
		return ""
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(resp.Body)
	return string(text)
}

func TestRemedyOfWaitingNode(t *testing.T) {
	slowtest.Skip(t)
	for _, c := range []struct {
		name, running, joining string // the last two are the ports with TLS
		days                   int    // until the CA expires
		want                   string
	}{
		{"cluster TLS on", "", "cluster", 99, "requires stopping all nodes"},
		{"cluster TLS off", "cluster", "", 99, "use TLS"},
		{"management TLS on", "", "management", 99, "requires stopping all nodes"},
		{"management TLS off", "management", "", 99, "requires stopping all nodes"},
		{"expired CA", "cluster", "cluster", -1, "TLS certificates and the CA.*ca.pem expired|ca.pem expired.*TLS certificates and the CA"},
		{"expired management CA", "management", "management", -1, "ca.pem expired"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ca := certtest.NewUntil(t, "nodes", time.Now().AddDate(0, 0, c.days), nil)
			first, err := static.Parse(startAside(t, holdfast.Config{}, ca, c.running))
			if err != nil {
				t.Fatal(err)
			}
			addr := startAside(t, holdfast.Config{Discovery: first}, ca, c.joining)
			waittest.Until(t, c.want, func() bool {
				got := reportAt(t, addr, c.joining == "management")
				if strings.Contains(got, "journal restored") {
					t.Fatalf("got an unsafe remedy: %s", got)
				}
				return regexp.MustCompile("(?s)" + c.want).MatchString(got)
			})
		})
	}
}

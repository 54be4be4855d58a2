package remote_test

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// authority signs certificates in tests. Its own certificate is in a file.
type authority struct {
	*certtest.Authority

	file string
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{certtest.New(t, "test authority"), filepath.Join(t.TempDir(), "ca.pem")}
	certtest.Write(t, a.file, a.PEM)
	return a
}

// issue writes a certificate for the hosts and its key into dir.
func (a *authority) issue(t *testing.T, dir string, hosts ...string) remote.TLS {
	t.Helper()
	cert, key := a.Issue(t, hosts...)
	files := remote.TLS{CertFile: filepath.Join(dir, "node.pem"), KeyFile: filepath.Join(dir, "node.key"), CAFile: a.file}
	certtest.Write(t, files.CertFile, cert)
	certtest.Write(t, files.KeyFile, key)
	return files
}

func TestTransportSuiteWithMutualTLS(t *testing.T) {
	slowtest.Skip(t)
	files := newAuthority(t).issue(t, t.TempDir(), "localhost", "127.0.0.1")
	runSuite(t, func() network { return overTCP{tls: files} })
}

func TestClientWithoutValidCertificateIsRefused(t *testing.T) {
	slowtest.Skip(t)
	ours, theirs := newAuthority(t), newAuthority(t)
	named := func(tls remote.TLS) remote.TLS { tls.ServerName = "cluster.internal"; return tls }
	good := named(ours.issue(t, t.TempDir(), "cluster.internal"))
	server := start(t, remote.Config{Self: member.Node{ID: "server"}, TLS: good}, echo)

	foreign := named(theirs.issue(t, t.TempDir(), "cluster.internal"))
	foreign.CAFile = ours.file // trusts our authority, but was signed by another one
	otherName := ours.issue(t, t.TempDir(), "elsewhere.internal")
	otherName.ServerName = "elsewhere.internal"
	for name, c := range map[string]struct {
		tls  remote.TLS
		want remote.Evidence
	}{
		"a node with a good certificate":              {good, remote.Alive},
		"a certificate of another authority":          {foreign, remote.Unknown},
		"no TLS at all":                               {remote.TLS{}, remote.Unknown},
		"expecting a name that the certificate lacks": {otherName, remote.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			client := start(t, remote.Config{Self: member.Node{ID: "client"}, TLS: c.tls}, echo)
			if got := client.Probe(within(t), server.Self()); got != c.want {
				t.Errorf("probe: got %s, want %s", got, c.want)
			}
			ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
			if c.want == remote.Alive {
				ctx, cancel = context.WithTimeout(context.Background(), patience)
			}
			defer cancel()
			if _, err := client.Ask(ctx, server.Self(), "echo", nil); (err == nil) != (c.want == remote.Alive) {
				t.Errorf("ask: got error %v, want one: %t", err, c.want != remote.Alive)
			}
		})
	}
}

func TestReplacedCertificateIsReloaded(t *testing.T) {
	slowtest.Skip(t)
	ca := newAuthority(t)
	dir := t.TempDir()
	files := ca.issue(t, dir, "before.internal")
	server := start(t, remote.Config{Self: member.Node{ID: "server"}, TLS: files}, echo)
	client := func(name string) *remote.Endpoint {
		tls := ca.issue(t, t.TempDir(), name)
		tls.ServerName = name
		return start(t, remote.Config{Self: member.Node{ID: "client"}, TLS: tls}, echo)
	}
	if got := client("before.internal").Probe(within(t), server.Self()); got != remote.Alive {
		t.Errorf("before: got %s, want alive", got)
	}

	ca.issue(t, dir, "after.internal")
	waittest.Until(t, "the new certificate", func() bool { return client("after.internal").Probe(within(t), server.Self()) == remote.Alive })
	if got := client("before.internal").Probe(within(t), server.Self()); got != remote.Unknown {
		t.Errorf("the earlier name afterwards: got %s, want unknown", got)
	}
}

func TestAuthorityIsReplacedWithoutLosingLanes(t *testing.T) {
	slowtest.Skip(t)
	before, after := newAuthority(t), newAuthority(t)
	type host struct {
		*remote.Endpoint
		dir     string // of its certificate
		trusted string // file
	}
	var lost atomic.Int32
	boot := func(id string, ca *authority, bundle ...[]byte) host {
		h := host{dir: t.TempDir()}
		h.trusted = filepath.Join(h.dir, "ca.pem")
		certtest.Write(t, h.trusted, slices.Concat(bundle...))
		files := ca.issue(t, h.dir, "127.0.0.1")
		files.CAFile = h.trusted
		h.Endpoint = start(t, remote.Config{Self: member.Node{ID: member.NodeID(id)}, TLS: files, Events: remote.Events{
			LaneDown: func(member.Node, remote.Class, error) { lost.Add(1) },
		}}, echo)
		return h
	}
	hosts := []host{boot("a", before, before.PEM), boot("b", before, before.PEM)}
	ask := func() {
		t.Helper()
		for i, h := range hosts {
			if _, err := h.Ask(within(t), hosts[1-i].Self(), "echo", nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	reaches := func(from, to host) bool { return from.Probe(within(t), to.Self()) == remote.Alive }
	ask()
	for _, h := range hosts {
		certtest.Write(t, h.trusted, slices.Concat(before.PEM, after.PEM))
	}

	fresh := boot("fresh", after, before.PEM, after.PEM) // with the new certificate already
	waittest.Until(t, "all nodes accept certificates of the new authority", func() bool { return reaches(fresh, hosts[0]) && reaches(fresh, hosts[1]) })
	for _, h := range hosts {
		after.issue(t, h.dir, "127.0.0.1")
	}

	only := boot("only", after, after.PEM) // trusts the new authority only
	waittest.Until(t, "all nodes have a new certificate", func() bool { return reaches(only, hosts[0]) && reaches(only, hosts[1]) })
	for _, h := range hosts {
		certtest.Write(t, h.trusted, after.PEM)
	}

	old := boot("old", before, before.PEM, after.PEM)
	waittest.Until(t, "no node accepts certificates of the old authority", func() bool { return !reaches(old, hosts[0]) && !reaches(old, hosts[1]) })
	ask()
	if got := lost.Load(); got != 0 {
		t.Errorf("got %d lanes lost, want none", got)
	}
}

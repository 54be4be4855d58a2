package nodetest_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/input/reload"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/remote"
	"github.com/holdfast-go/holdfast/sharding"
)

// identity is the files of a node's certificates, for both ports.
type identity struct {
	t             *testing.T
	cert, key, ca string
}

func newIdentity(t *testing.T, ca *certtest.Authority, bundle ...[]byte) identity {
	t.Helper()
	dir := t.TempDir()
	id := identity{t, filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key"), filepath.Join(dir, "ca.pem")}
	id.issue(ca)
	id.trust(bundle...)
	return id
}

func (id identity) issue(ca *certtest.Authority) {
	id.t.Helper()
	cert, key := ca.Issue(id.t, "127.0.0.1")
	certtest.Write(id.t, id.cert, cert)
	certtest.Write(id.t, id.key, key)
}

func (id identity) trust(bundle ...[]byte) {
	id.t.Helper()
	certtest.Write(id.t, id.ca, slices.Concat(bundle...))
}

// secure makes both ports of a node use the files. These nodes run in real time.
func (id identity) secure(cfg *holdfast.Config) {
	cfg.Timing, cfg.Shutdown = patienttest.Timing(), patienttest.Shutdown()
	cfg.TLS = remote.TLS{CertFile: id.cert, KeyFile: id.key, CAFile: id.ca}
	cfg.Management = holdfast.Management{TLS: httpapi.TLS{CertFile: id.cert, KeyFile: id.key, ClientCAFile: id.ca}}
}

// TestCARotationUnderLoad goes from one CA to another on a cluster
// of three, in the steps that the documentation gives, while calls run. It is not
// parallel: in real time its nodes need the processor that tests on virtual time use up.
func TestCARotationUnderLoad(t *testing.T) {
	slowtest.Skip(t)
	before, after := certtest.New(t, "before"), certtest.New(t, "after")
	b, store := newBank(), memory.New()
	var ids []identity
	nodes := startClusterWith(t, loopback{}, 3, b, store, func(cfg *holdfast.Config) {
		ids = append(ids, newIdentity(t, before, before.PEM))
		ids[len(ids)-1].secure(cfg)
	})
	var asked, failed atomic.Int64
	ctx, stop := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()

	for w := range 3 {
		callers.Go(func() {
			pace := time.NewTicker(5 * time.Millisecond) // leaves the processors to the handshakes
			defer pace.Stop()
			for i := 0; ctx.Err() == nil; i++ {
				<-pace.C
				actx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waittest.Limit(t)) // no command id: nothing is tried again
				_, err := b.deposit.Ask(actx, nodes[w], fmt.Sprintf("acc-%d", i%50), deposit{1})
				cancel()
				asked.Add(1)
				if err != nil {
					failed.Add(1)
					t.Errorf("call %d of caller %d: %v", i, w, err)
				}
			}
		})
	}

	// join starts one more node and sees it serve; it can only when all trust its
	// certificate, and it trusts theirs.
	join := func(what string, id identity) {
		t.Helper()
		var targets []string
		for _, n := range nodes {
			targets = append(targets, n.ManagementAddr())
		}

		d, err := static.Parse(targets...)
		if err != nil {
			t.Fatal(err)
		}
		cfg := holdfast.Config{
			Cluster: "test", Entities: []sharding.Entity{newBank().accounts}, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
			Discovery: d, Bootstrap: bootstrap.Settings{JoinOnly: true}, ProbeInterval: 50 * time.Millisecond, DrainIdle: 10 * time.Millisecond, Logger: testLogger(what),
		}
		id.secure(&cfg)
		n, err := holdfast.Start(within(t, waittest.Limit(t)), cfg)
		if err != nil {
			t.Fatalf("%s: a node with its certificate did not join: %v", what, err)
		}
		if err := n.Shutdown(within(t, waittest.Limit(t))); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	each := func(f func(identity)) {
		for _, id := range ids {
			f(id)
		}
		time.Sleep(reload.Pause) // the next handshake looks at the files again
	}
	each(func(id identity) { id.trust(before.PEM, after.PEM) })
	join("both are trusted", newIdentity(t, after, before.PEM, after.PEM))
	each(func(id identity) { id.issue(after) })
	join("certificates of the new one are shown", newIdentity(t, after, after.PEM))
	each(func(id identity) { id.trust(after.PEM) })
	join("only the new one is trusted", newIdentity(t, after, after.PEM))
	stop()
	callers.Wait()
	t.Logf("%d calls while the authority was replaced, %d failed", asked.Load(), failed.Load())
	if asked.Load() == 0 {
		t.Error("nothing was asked")
	}
}

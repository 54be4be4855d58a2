//go:build system

package grain_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/remote"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

// TestRealNodes publishes over TLS, before and after a node leaves. The subscriptions are stored in SQLite.
func TestRealNodes(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		t.Run(host, func(t *testing.T) {
			const topics = 20
			var news newsCounter
			g := grain.New(kind("reader", news.receive), cluster.WithRequestTimeout(waittest.Limit(t)))
			nodes := startPair(t, host, g)
			c := g.Cluster(nodes[0])
			for i := range topics {
				for _, pid := range []*actor.PID{c.Get(fmt.Sprint("r", i), "reader"), c.ActorSystem.Root.Spawn(actor.PropsFromFunc(news.receive))} {
					if _, err := c.SubscribeByPid(fmt.Sprint(i), pid); err != nil {
						t.Fatal(err)
					}
				}
			}

			for _, leaving := range []*holdfast.Node{nodes[1], nodes[0]} {
				for i := range topics {
					if _, err := c.Publisher().Publish(t.Context(), fmt.Sprint(i), wrapperspb.String("news")); err != nil {
						t.Fatal(err)
					}
				}
				waittest.Until(t, "all deliveries", func() bool { return news.CompareAndSwap(2*topics, 0) })
				if err := leaving.Shutdown(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func startPair(t *testing.T, host string, g *grain.Grains) (nodes [2]*holdfast.Node) {
	probe, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatalf("the test needs the loopback address %s: %v", host, err)
	}
	_ = probe.Close()
	dir, authority, ports := t.TempDir(), certtest.New(t, "test"), porttest.Ports(t, 2)
	files := remote.TLS{CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"), CAFile: filepath.Join(dir, "ca"), ServerName: "node"}
	cert, key := authority.Issue(t, "node")
	certtest.Write(t, files.CertFile, cert)
	certtest.Write(t, files.KeyFile, key)
	certtest.Write(t, files.CAFile, authority.PEM)
	contacts, err := static.Parse(net.JoinHostPort(host, strconv.Itoa(ports[0])), net.JoinHostPort(host, strconv.Itoa(ports[1])))
	if err != nil {
		t.Fatal(err)
	}

	var started errgroup.Group
	for i := range nodes {
		store, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(dir, "journal")})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if nodes[i] != nil {
				_ = nodes[i].Shutdown(context.Background())
			}
			_ = store.Close()
		})
		started.Go(func() (err error) {
			nodes[i], err = holdfast.Start(t.Context(), holdfast.Config{
				Cluster: "test", Entities: g.Entities(), Host: host, ClusterPort: -1, ManagementPort: ports[i], TLS: files, Journal: store,
				Discovery: contacts, Bootstrap: bootstrap.Settings{RequiredContactPoints: 2},
				Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(), Logger: slog.New(slog.DiscardHandler),
			})
			return err
		})
	}

	if err := started.Wait(); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "both nodes to host topics", func() bool {
		return min(nodes[0].Stats()[cluster.TopicActorKind].Running, nodes[1].Stats()[cluster.TopicActorKind].Running) > 300
	})
	return nodes
}

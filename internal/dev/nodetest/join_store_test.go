package nodetest_test

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// If only one side has a store, the error of the joining node has the remedy. With mutual TLS, the handshake does not
// reject the node first, although only one side has a secret.
func TestJoinWithStoreOnOneSide(t *testing.T) {
	for want, stores := range map[string][2]journal.Journal{
		"the cluster has a store and this node has none": {memory.New(), nil},
		"this node has a store and the cluster has none": {nil, memory.New()},
	} {
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			port := l.FreePort()
			seed, err := static.Parse(fmt.Sprint("127.0.0.1:", port))
			if err != nil {
				t.Fatal(err)
			}
			cfg := holdfast.Config{
				Cluster: "shop", Host: "127.0.0.1", ClusterPort: -1, ManagementPort: port, Discovery: seed, Journal: stores[0],
				Logger: slog.New(slog.DiscardHandler),
			}
			cfg.TLS.Server, cfg.TLS.Client = &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert}, new(tls.Config)
			cfg.Bootstrap.RequiredContactPoints = 1
			first, err := holdfast.Start(l.On(t.Context()), cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer first.Shutdown(t.Context()) //nolint:errcheck // the test has finished

			cfg.ManagementPort, cfg.Journal = l.FreePort(), stores[1]
			if _, err := holdfast.Start(l.On(t.Context()), cfg); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

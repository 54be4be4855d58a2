package remote_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
)

// overTCP creates endpoints on loopback.
type overTCP struct {
	tls  remote.TLS
	grpc bool
}

func (o overTCP) open(t *testing.T, id member.NodeID, addr string, b remote.Bounds) *remote.Endpoint {
	t.Helper()
	if addr == "" {
		addr = "127.0.0.1:0"
	}
	e, err := remote.New(remote.Config{Self: member.Node{ID: id, Addr: addr}, Cluster: "test", Bounds: b, TLS: o.tls, GRPC: o.grpc})
	if err != nil {
		t.Fatalf("New: got %v, want nil", err)
	}
	t.Cleanup(func() { _ = e.Close() })
	return e
}

func (overTCP) kill(e *remote.Endpoint) { e.Kill() }

// inMemory creates endpoints on a simulated network.
type inMemory struct {
	net   *remotetest.Network
	hosts int
}

func (m *inMemory) open(t *testing.T, id member.NodeID, addr string, b remote.Bounds) *remote.Endpoint {
	t.Helper()
	if addr == "" {
		m.hosts++
		addr = fmt.Sprintf("10.0.0.%d:25520", m.hosts)
	}
	n := m.net.NodeWith(member.Node{ID: id, Addr: addr}, b)
	t.Cleanup(func() { _ = n.Close() })
	return n.Endpoint
}

func (m *inMemory) kill(e *remote.Endpoint) { m.net.Kill(e.Self()) }

func TestTransportSuiteInMemory(t *testing.T) {
	slowtest.Skip(t)
	runSuite(t, func() network { return &inMemory{net: remotetest.NewNetwork(1)} })
}

func TestTransportSuite(t *testing.T) {
	slowtest.Skip(t)
	runSuite(t, func() network { return overTCP{} })
}

func TestTransportSuiteOverGRPC(t *testing.T) {
	slowtest.Skip(t)
	runSuite(t, func() network { return overTCP{grpc: true} })
}

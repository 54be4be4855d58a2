// Package memnet connects nodes through an in-memory network that supports virtual time:
//
//	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
//		node, err := holdfast.Start(l.On(t.Context()), cfg)
package memnet

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
)

// Host is where one node runs.
type Host struct {
	// Net is the network.
	Net *remotetest.Network
	// Node is the node's end of it, nil before the node has opened its port.
	Node *remotetest.Node
}

// NewHost returns a host for one node.
func NewHost(n *remotetest.Network) *Host { return &Host{Net: n} }

// Dependencies connects a node to the host.
func (h *Host) Dependencies() environment.Dependencies {
	return environment.Dependencies{
		Transport: func(c remote.Config) (_ environment.Transport, err error) {
			if h.Node, err = h.Net.NewNode(c); err != nil {
				return nil, err
			}
			return h.Node, nil
		},
		Listen: func(ctx context.Context, addr string) (net.Listener, error) { return h.Node.Listen(ctx, addr) },
		Dial:   func(ctx context.Context, _, addr string) (net.Conn, error) { return h.Node.Dial(ctx, addr) },
		Getenv: func(string) string { return "" },

		Simulated: true,
	}
}

// Transport carries HTTP over connections that dial makes. Those that are not used end
// soon, so that no goroutine is left behind.
func Transport(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Transport {
	return &http.Transport{DialContext: dial, IdleConnTimeout: time.Second, MaxIdleConnsPerHost: 4, DisableCompression: true}
}

// think is the least time between two requests of a client, or one that asks without
// pause would keep virtual time from moving on.
const think = time.Millisecond

// Web is a client's way to HTTP servers.
type Web struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (w Web) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(think)
	return w.Transport.RoundTrip(r)
}

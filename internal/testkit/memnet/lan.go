package memnet

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
)

// LAN is a network in memory for the nodes of one test on virtual time, with a client
// outside of the cluster.
type LAN struct {
	*remotetest.Network

	outside *remotetest.Node
	web     *http.Transport
}

// latency of all paths. Without any, virtual time would stand still while callers are
// busy.
const latency = 200 * time.Microsecond

// Run calls f in a bubble of its own. What f leaves to t.Cleanup has ended before the
// bubble does.
func Run(t *testing.T, f func(t *testing.T, l *LAN)) {
	t.Helper()
	_ = t.Context().Done() // not to be made in the bubble
	synctest.Test(t, func(t *testing.T) {
		l := &LAN{Network: remotetest.NewNetwork(1)}
		l.Latency(latency)
		l.outside = l.Network.Client("10.0.255.1:1")
		l.web = Transport(l.Dial)
		t.Cleanup(l.close)
		f(t, l)
	})
}

func (l *LAN) close() {
	l.web.CloseIdleConnections()
	time.Sleep(time.Minute) // for what ends by itself
}

// On returns the ctx for the start of one node on a host of its own.
func (l *LAN) On(ctx context.Context) context.Context {
	return environment.With(ctx, NewHost(l.Network).Dependencies())
}

// Dial connects the client with a port of a node.
func (l *LAN) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return l.outside.Dial(ctx, addr)
}

// Client returns the client.
func (l *LAN) Client() *http.Client { return &http.Client{Transport: Web{l.web}} }

// Ports returns n ports that nobody has.
func (l *LAN) Ports(tb testing.TB, n int) []int {
	tb.Helper()
	out := make([]int, n)
	for i := range out {
		out[i] = l.FreePort()
	}
	return out
}

//go:build linux && ecslab

package lab

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/lab/balancer"
)

// After the load balancer has reset a connection, a new one from the same source port reaches a current target.
func TestSourcePortIsReusableAfterReset(t *testing.T) {
	l, ctx := setUp(t), t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	n, err := newNode(ctx, l.net, 1, l.cfg)
	must(err)
	front := netip.AddrPortFrom(n.place.Addr, uint16(n.port)).String()

	// The targets only listen, because the kernel completes the handshakes.
	addTarget := func() []netip.Addr {
		target, err := l.net.AddTask(ctx, 1)
		must(err)
		listener, err := target.Listen(ctx, "tcp", netip.AddrPortFrom(target.Addr, uint16(n.targetPort)).String())
		must(err)
		t.Cleanup(func() { _ = listener.Close() })
		return []netip.Addr{target.Addr}
	}
	removed, current := addTarget(), addTarget()

	_, err = n.applyRules(ctx, balancer.Node{Targets: removed})
	must(err)
	first, err := new(net.Dialer).DialContext(ctx, "tcp", front)
	must(err)

	_, err = n.applyRules(ctx, balancer.Node{Targets: current, Reset: removed})
	must(err)
	must(first.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.WriteString(first, "request")
	must(err)
	if _, err := first.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("reading from the removed target: got %v, want a reset", err)
	}
	must(first.Close())

	second, err := (&net.Dialer{LocalAddr: first.LocalAddr()}).DialContext(ctx, "tcp", front)
	if err != nil {
		t.Fatalf("connecting again from %v: %v", first.LocalAddr(), err)
	}
	must(second.Close())
}

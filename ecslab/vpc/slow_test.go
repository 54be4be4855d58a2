//go:build linux && ecslab

package vpc

import (
	"net"
	"net/netip"
	"testing"
	"time"
)

func TestSlowLinkIsSlowAndOthersAreNot(t *testing.T) {
	l := setUp(t)
	const delay = 300 * time.Millisecond
	// Of one zone, and of two.
	for _, to := range []*Task{l.b, l.c} {
		slow, other := mustDial(t, l.a, to), mustDial(t, l.b, l.c)
		if err := l.Slow(t.Context(), "links", Link{Delay: delay}, Between([]netip.Prefix{l.a.Prefix()}, []netip.Prefix{to.Prefix()})...); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := say(slow, prompt); err != nil || time.Since(began) < 2*delay {
			t.Errorf("there and back to %s took %v, %v, want at least %v", to.Name, time.Since(began), err, 2*delay)
		}
		if err := say(other, delay); err != nil {
			t.Errorf("a link that is not slow: %v", err)
		}
		if err := l.Slow(t.Context(), "links", Link{}); err != nil {
			t.Fatal(err)
		}
		if err := say(slow, delay); err != nil {
			t.Errorf("after the end: %v", err)
		}
	}
}

func TestLossyLinkLosesItsShare(t *testing.T) {
	l := setUp(t)
	at := netip.AddrPortFrom(l.c.Addr, 10)
	var server net.PacketConn
	if err := inNamespace(l.c.Name, func() (err error) {
		server, err = new(net.ListenConfig).ListenPacket(t.Context(), "udp", at.String())
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer server.Close() //nolint:errcheck // nothing depends on it

	client, err := l.a.Dial(t.Context(), "udp", at.String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close() //nolint:errcheck // nothing depends on it
	if err := l.Slow(t.Context(), "links", Link{Loss: .5}, Cut{l.a.Prefix(), l.c.Prefix()}); err != nil {
		t.Fatal(err)
	}

	const sent = 200 // as many as wait in a socket
	for range sent {
		if _, err := client.Write([]byte("one")); err != nil {
			t.Fatal(err)
		}
	}

	if err := l.Heal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Write([]byte("end")); err != nil {
		t.Fatal(err)
	}

	_ = server.SetReadDeadline(time.Now().Add(prompt))
	came := 0
	for buf := make([]byte, 16); ; came++ {
		n, _, err := server.ReadFrom(buf)
		if err != nil {
			t.Fatalf("after %d: %v", came, err)
		}
		if string(buf[:n]) == "end" {
			break
		}
	}

	if came < sent/4 || came > 3*sent/4 { // seven standard deviations
		t.Errorf("%d of %d came, want about half", came, sent)
	}
}

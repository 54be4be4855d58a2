package resolver

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
)

// names has so many tasks, and one name without any.
func names(tasks *atomic.Int32) Names {
	return func(name string) ([]netip.Addr, time.Duration, bool) {
		switch name {
		case "bank.local":
			var addrs []netip.Addr
			for i := range tasks.Load() {
				addrs = append(addrs, netip.AddrFrom4([4]byte{10, 77, 1, byte(i + 2)}))
			}
			return addrs, 10 * time.Second, true
		case "empty.local":
			return nil, time.Second, true
		}
		return nil, 0, false
	}
}

// start runs a server and returns a resolver that asks it by a network.
func start(t *testing.T, n Names) (*Server, func(network string) *net.Resolver) {
	t.Helper()
	at := netip.MustParseAddrPort(porttest.Addrs(t, 1)[0])
	s := New(n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, at) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	r := func(network string) *net.Resolver {
		return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, at.String())
		}}
	}
	for { // it listens in a moment
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", at.String())
		if err == nil {
			_ = conn.Close()
			return s, r
		}
		select {
		case err := <-done:
			t.Fatal(err)
		case <-time.After(time.Millisecond):
		}
	}
}

func TestResponseHasAtMostEightAddresses(t *testing.T) {
	var tasks atomic.Int32
	_, resolve := start(t, names(&tasks))
	for n, want := range map[int32]int{1: 1, 8: 8, 30: 8} {
		tasks.Store(n)
		for _, network := range []string{"udp", "tcp"} {
			got, err := resolve(network).LookupHost(t.Context(), "bank.local.")
			if err != nil || len(got) != want {
				t.Errorf("%d tasks by %s: got %d addresses, %v, want %d", n, network, len(got), err, want)
			}
		}
	}
}

func TestUnknownNamesHaveNoRecords(t *testing.T) {
	var tasks atomic.Int32
	s := New(names(&tasks))
	for name, want := range map[string]dnsmessage.RCode{"empty.local.": dnsmessage.RCodeSuccess, "other.local.": dnsmessage.RCodeNameError, "BANK.local.": dnsmessage.RCodeSuccess} {
		var m dnsmessage.Message
		if err := m.Unpack(s.Respond(question(t, name))); err != nil || m.RCode != want || len(m.Answers) != 0 {
			t.Errorf("%s: got %v with %d answers, %v, want %v with none", name, m.RCode, len(m.Answers), err, want)
		}
	}
}

func question(tb testing.TB, name string) []byte {
	tb.Helper()
	m := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: 7, RecursionDesired: true},
		Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName(name), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}},
	}
	raw, err := m.Pack()
	if err != nil {
		tb.Fatal(err)
	}
	return raw
}

func answers(t *testing.T, s *Server) int {
	t.Helper()
	raw := s.Respond(question(t, "bank.local."))
	if raw == nil {
		return -1
	}
	var m dnsmessage.Message
	if err := m.Unpack(raw); err != nil {
		t.Fatal(err)
	}
	return len(m.Answers)
}

func TestHeldServerKeepsStaleRecords(t *testing.T) {
	var tasks atomic.Int32
	tasks.Store(3)
	s := New(names(&tasks))
	s.Hold("bank.local")
	tasks.Store(5)
	if got := answers(t, s); got != 3 {
		t.Errorf("held: got %d addresses, want the 3 of then", got)
	}

	s.Silence()
	if got := answers(t, s); got != -1 {
		t.Errorf("silent: got %d addresses, want no answer", got)
	}
	s.Release()
	if got := answers(t, s); got != 5 {
		t.Errorf("released: got %d addresses, want the 5 of now", got)
	}
}

func FuzzRespond(f *testing.F) {
	f.Add(question(f, "bank.local."))
	f.Add([]byte{0, 1, 2})
	var tasks atomic.Int32
	tasks.Store(3)
	s := New(names(&tasks))
	f.Fuzz(func(t *testing.T, raw []byte) {
		out := s.Respond(raw)
		if out == nil {
			return
		}
		var m dnsmessage.Message
		if err := m.Unpack(out); err != nil || !m.Response {
			t.Errorf("got an answer that is none: %v", err)
		}
	})
}

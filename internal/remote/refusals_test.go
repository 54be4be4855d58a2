package remote_test

import (
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/remote"
)

// sidecar forwards connections from addr to target until its listener is closed. Established
// connections last until one of their ends closes them.
func sidecar(t *testing.T, addr, target string) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	ctx := t.Context()
	running.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := new(net.Dialer).DialContext(ctx, "tcp", target)
			if err != nil {
				_ = in.Close()
				continue
			}
			running.Go(func() { forward(in, out) })
			running.Go(func() { forward(out, in) })
			running.Go(func() { <-ctx.Done(); _ = in.Close() })
		}
	})
	t.Cleanup(func() { _ = l.Close(); running.Wait() })
	return l
}

// skipWithoutRefusals skips a test that needs a refused connection to be recognized.
func skipWithoutRefusals(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("refused connections are not recognized on Windows, so failover waits for the session to expire")
	}
}

func TestLaneRecoversFromRefusals(t *testing.T) {
	skipWithoutRefusals(t)
	a := start(t, remote.Config{Self: member.Node{ID: "a"}}, nil)
	b := start(t, remote.Config{Self: member.Node{ID: "b"}}, echo)
	to := member.Node{ID: "b", Addr: porttest.Addrs(t, 1)[0]}
	if _, err := a.Ask(within(t), to, "echo", nil); !errors.Is(err, remote.ErrClosed) {
		t.Fatalf("got %v while connections are refused, want ErrClosed", err)
	}

	sidecar(t, to.Addr, b.Self().Addr)
	for ctx := within(t); ; time.Sleep(10 * time.Millisecond) {
		_, err := a.Ask(ctx, to, "echo", nil)
		if err == nil {
			return
		}
		if !errors.Is(err, remote.ErrClosed) || ctx.Err() != nil {
			t.Fatalf("got %v, want the lane to connect again", err)
		}
	}
}

func TestRefusalWithOpenLaneProvesNothing(t *testing.T) {
	slowtest.Skip(t)
	a := start(t, remote.Config{Self: member.Node{ID: "a"}}, nil)
	b := start(t, remote.Config{Self: member.Node{ID: "b"}}, echo)
	l := sidecar(t, "127.0.0.1:0", b.Self().Addr)
	to := member.Node{ID: "b", Addr: l.Addr().String()}
	if _, err := a.Ask(within(t), to, "echo", nil); err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
	if got := a.Probe(within(t), to); got != remote.Unknown {
		t.Errorf("got %s, want unknown", got)
	}
}

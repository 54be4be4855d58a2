package remote_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
)

func testWrongIncarnation(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, echo)
	before := member.Node{ID: "b-before", Addr: b.Self().Addr}
	l := a.Lane(before, remote.Data)
	got := receive(t, r.post(l, "echo", patience), "the failure")
	wantCode(t, got.err, remote.CodeNotSent)
	if !errors.Is(got.err, remote.ErrClosed) {
		t.Errorf("got %v, want it to be ErrClosed", got.err)
	}
	if err := l.Post(remote.Post{Service: "echo"}); !errors.Is(err, remote.ErrClosed) {
		t.Errorf("Post later: got %v, want ErrClosed", err)
	}
	if err := l.WaitRoom(within(t)); !errors.Is(err, remote.ErrClosed) {
		t.Errorf("WaitRoom later: got %v, want ErrClosed", err)
	}
}

func testRefusedLane(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, nil)
	b.stop()
	l := a.Lane(b.Self(), remote.Data)
	got := receive(t, r.post(l, "echo", patience), "the failure")
	wantCode(t, got.err, remote.CodeNotSent)
	if err := l.Post(remote.Post{Service: "echo"}); !errors.Is(err, remote.ErrClosed) {
		t.Errorf("Post later: got %v, want ErrClosed", err)
	}
}

// wantLost waits until n reports that it lost a connection with lost.
func wantLost(t *testing.T, n *node, lost member.Node) {
	t.Helper()
	for got := (member.Node{}); got != lost; {
		got = receive(t, n.lost, "OnLost for "+lost.String())
	}
}

func testKill(t *testing.T, r *rig) {
	arrived := make(chan struct{}, 8)
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("silent", func(remote.Message) { arrived <- struct{}{} })
	})
	l := a.Lane(b.Self(), remote.Data)
	answers := r.post(l, "silent", patience)
	receive(t, arrived, "the message")
	r.net.kill(b.Endpoint)
	wantLost(t, a, b.Self())
	wantCode(t, receive(t, answers, "the failure").err, remote.CodeLaneLost)
	// The lane detects that the node is dead.
	if got := a.Probe(within(t), b.Self()); got != remote.Refused {
		t.Errorf("probe: got %s, want refused", got)
	}

	r.eventually("the lane to a killed node closes", func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, err := a.Ask(ctx, b.Self(), "silent", nil)
		a.Probe(ctx, b.Self())
		return errors.Is(err, remote.ErrClosed)
	})
}

func testKillDialer(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, echo)
	if _, err := a.Ask(within(t), b.Self(), "echo", nil); err != nil {
		t.Fatal(err)
	}
	r.net.kill(a.Endpoint)
	wantLost(t, b, a.Self())
}

func testForget(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("silent", func(remote.Message) {})
		echo(s)
	})
	if _, err := a.Ask(within(t), b.Self(), "echo", nil); err != nil {
		t.Fatal(err)
	}

	l := a.Lane(b.Self(), remote.Control)
	answers := r.post(l, "silent", patience)
	a.Forget(b.Self().ID)
	if err := receive(t, answers, "the failure").err; !errors.Is(err, remote.ErrClosed) {
		t.Errorf("the open ask: got %v, want ErrClosed", err)
	}

	for _, l := range []remote.Lane{l, a.Lane(b.Self(), remote.Control), a.Lane(b.Self(), remote.Data)} {
		if err := l.Post(remote.Post{Service: "echo"}); !errors.Is(err, remote.ErrClosed) {
			t.Errorf("Post later: got %v, want ErrClosed", err)
		}
	}
}

func testProbe(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, nil)
	if got := a.Probe(within(t), b.Self()); got != remote.Alive {
		t.Errorf("a node that runs: got %s, want alive", got)
	}
	if got := a.Probe(within(t), member.Node{ID: "earlier", Addr: b.Self().Addr}); got != remote.Replaced {
		t.Errorf("an earlier incarnation: got %s, want replaced", got)
	}

	mute := r.net.open(t, "mute", "", remote.Bounds{}) // listens and never runs
	ctx, cancel := context.WithTimeout(within(t), 200*time.Millisecond)
	defer cancel()
	if got := a.Probe(ctx, mute.Self()); got != remote.Unknown {
		t.Errorf("a node that does not answer: got %s, want unknown", got)
	}

	b.stop()
	if got := a.Probe(within(t), b.Self()); got != remote.Refused {
		t.Errorf("a node that stopped: got %s, want refused", got)
	}
	again := r.start("b2", b.Self().Addr, remote.Bounds{}, nil)
	if got := a.Probe(within(t), b.Self()); got != remote.Replaced {
		t.Errorf("a node that was replaced: got %s, want replaced", got)
	}
	if got := a.Probe(within(t), again.Self()); got != remote.Alive {
		t.Errorf("the node that replaced it: got %s, want alive", got)
	}
}

func testAddr(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, echo)
	b.SetGeneration(7)
	got, err := a.ProbeAddr(within(t), b.Self().Addr)
	if err != nil || got != b.Self() {
		t.Fatalf("ProbeAddr: got %v, %v, want %v", got, err, b.Self())
	}

	id, err := a.Identify(within(t), b.Self().Addr)
	if err != nil || id.Node != b.Self() || id.Generation != 7 {
		t.Fatalf("Identify: got %+v, %v, want %v of generation 7", id, err, b.Self())
	}
	a.SetGeneration(6) // nodes of different generations find each other by AskAddr
	reply, err := a.AskAddr(within(t), b.Self().Addr, "echo", []byte("x"))
	if err != nil || string(reply) != "x" {
		t.Fatalf("AskAddr: got %q, %v, want an echo", reply, err)
	}

	b.stop()
	if _, err := a.ProbeAddr(within(t), b.Self().Addr); err == nil {
		t.Error("ProbeAddr where nothing listens: got nil, want an error")
	}
	// The first ask may still have used the previous connection.
	_, err = a.AskAddr(within(t), b.Self().Addr, "echo", nil)
	if lost, ok := errors.AsType[*remote.Error](err); ok && lost.Code == remote.CodeLaneLost {
		_, err = a.AskAddr(within(t), b.Self().Addr, "echo", nil)
	}
	wantCode(t, err, remote.CodeNotSent)
}

func testClusterIDs(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, func(s *remote.Endpoint) { s.SetClusterID("blue") })
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.SetClusterID("green")
		s.AcceptStreams("x")
		echo(s)
	})
	ctx, cancel := context.WithTimeout(within(t), 200*time.Millisecond)
	defer cancel()

	_, err := a.Ask(ctx, b.Self(), "echo", nil)
	wantCode(t, err, remote.CodeNotSent)
	_, err = a.AskAddr(within(t), b.Self().Addr, "echo", nil)
	wantCode(t, err, remote.CodeNotSent)
	var refused *remote.RefusedError
	for what, try := range map[string]func() error{
		"DialStream": func() error { _, err := a.DialStream(within(t), b.Self(), "x"); return err },
		"ProbeAddr":  func() error { _, err := a.ProbeAddr(within(t), b.Self().Addr); return err },
	} {
		err := try()
		if !errors.As(err, &refused) || refused.Refusal != remote.RefusedClusterID || !strings.Contains(refused.Text, "blue") || !strings.Contains(refused.Text, "green") {
			t.Errorf("%s: got %v, want a refusal that names both ids", what, err)
		}
	}

	// Another node answers, so the one that is probed does not run there.
	if got := a.Probe(within(t), member.Node{ID: "blue-before", Addr: b.Self().Addr}); got != remote.Replaced {
		t.Errorf("probe: got %s, want replaced", got)
	}
	newcomer := r.start("c", "", remote.Bounds{}, nil)
	if got, err := newcomer.Ask(within(t), b.Self(), "echo", []byte("x")); err != nil || string(got) != "x" {
		t.Errorf("of no cluster yet: got %q, %v, want an echo", got, err)
	}
	if id, err := newcomer.Identify(within(t), b.Self().Addr); err != nil || id.ClusterID != "green" {
		t.Errorf("Identify: got %+v, %v, want the id", id, err)
	}
}

func testGenerations(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, func(s *remote.Endpoint) { s.SetGeneration(1) })
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.SetGeneration(2)
		s.AcceptStreams("x")
		echo(s)
	})
	ctx, cancel := context.WithTimeout(within(t), 200*time.Millisecond)
	defer cancel()

	_, err := a.Ask(ctx, b.Self(), "echo", nil)
	wantCode(t, err, remote.CodeNotSent)
	_, err = a.DialStream(within(t), b.Self(), "x")
	var refused *remote.RefusedError
	if !errors.As(err, &refused) || refused.Refusal != remote.RefusedGeneration {
		t.Errorf("DialStream: got %v, want a refusal because of the generation", err)
	}
	if got := a.Probe(within(t), b.Self()); got != remote.Alive {
		t.Errorf("probe: got %s, want alive", got)
	}

	a.SetGeneration(2) // the lane keeps retrying
	if got, err := a.Ask(within(t), b.Self(), "echo", []byte("x")); err != nil || string(got) != "x" {
		t.Fatalf("in one generation: got %q, %v, want an echo", got, err)
	}
	b.SetGeneration(3) // existing connections break
	wantLost(t, b, a.Self())
	ctx, cancel = context.WithTimeout(within(t), 200*time.Millisecond)
	defer cancel()
	if _, err = a.Ask(ctx, b.Self(), "echo", nil); err == nil {
		t.Error("after one node went on to the next generation: got a reply, want an error")
	}

	a.SetGeneration(0)
	if got, err := a.Ask(within(t), b.Self(), "echo", []byte("x")); err != nil || string(got) != "x" {
		t.Fatalf("without a generation: got %q, %v, want an echo", got, err)
	}
}

// openStream returns both ends of a stream.
func openStream(t *testing.T, from, to *node, accepting net.Listener) (dialed, accepted net.Conn) {
	t.Helper()
	conns := make(chan net.Conn, 1)
	go func() {
		if c, err := accepting.Accept(); err == nil {
			conns <- c
		}
	}()
	dialed, err := from.DialStream(within(t), to.Self(), "x")
	if err != nil {
		t.Fatalf("DialStream: got %v, want nil", err)
	}
	accepted = receive(t, conns, "the stream")
	t.Cleanup(func() { _ = dialed.Close(); _ = accepted.Close() })
	return dialed, accepted
}

// testStream checks that a stream behaves like a net.Conn for transfers, deadlines and Close.
func testStream(t *testing.T, r *rig) {
	var l net.Listener
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) { l = s.AcceptStreams("x") })
	one, two := openStream(t, a, b, l)

	const size = 3 << 20
	for _, way := range []struct{ from, to net.Conn }{{one, two}, {two, one}} {
		sent := make(chan error, 1)
		go func() {
			_, err := way.from.Write(make([]byte, size))
			sent <- err
		}()
		if n, err := io.ReadFull(way.to, make([]byte, size)); err != nil {
			t.Fatalf("got %d bytes, %v, want %d", n, err, size)
		}
		if err := receive(t, sent, "the end of Write"); err != nil {
			t.Fatalf("Write: got %v, want nil", err)
		}
	}

	if err := one.SetReadDeadline(time.Now().Add(20 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := one.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Read past the deadline: got %v, want os.ErrDeadlineExceeded", err)
	}
	var timeout net.Error
	if _, err := one.Read(make([]byte, 1)); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("Read past the deadline: got %v, want a net.Error that is a timeout", err)
	}
	if err := one.SetReadDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}

	if _, err := two.Write([]byte("last")); err != nil {
		t.Fatal(err)
	}
	if err := two.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(one); err != nil || string(got) != "last" {
		t.Errorf("after Close of the other end: got %q, %v, want \"last\" and the end", got, err)
	}
	if _, err := two.Read(make([]byte, 1)); err == nil {
		t.Error("Read of a closed stream: got nil, want an error")
	}
}

func testStreamKill(t *testing.T, r *rig) {
	var l net.Listener
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) { l = s.AcceptStreams("x") })

	// A stream can be opened before Run has started, but its loss is not reported until then. An ask waits for Run. It
	// goes to a third node, so that the stream remains the only connection to b.
	c := r.start("c", "", remote.Bounds{}, echo)
	if got := receive(t, r.post(a.Lane(c.Self(), remote.Data), "echo", patience), "the reply"); got.err != nil {
		t.Fatal(got.err)
	}

	one, _ := openStream(t, a, b, l)
	ended := make(chan error, 1)
	go func() {
		_, err := one.Read(make([]byte, 1))
		ended <- err
	}()
	r.net.kill(b.Endpoint)
	if err := receive(t, ended, "the end of Read"); err == nil {
		t.Error("Read: got nil, want an error")
	}
	wantLost(t, a, b.Self())
}

func testStreamRefused(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) { s.AcceptStreams("x") })
	var refused *remote.RefusedError
	_, err := a.DialStream(within(t), b.Self(), "y")
	if !errors.As(err, &refused) || refused.Refusal != remote.RefusedPurpose {
		t.Errorf("another purpose: got %v, want a refusal because of the purpose", err)
	}
	_, err = a.DialStream(within(t), member.Node{ID: "earlier", Addr: b.Self().Addr}, "x")
	if !errors.As(err, &refused) || refused.Refusal != remote.RefusedNode {
		t.Errorf("another incarnation: got %v, want a refusal because of the node", err)
	}
	b.stop()
	if _, err = a.DialStream(within(t), b.Self(), "x"); err == nil {
		t.Error("a node that stopped: got nil, want an error")
	}
}

func testStop(t *testing.T, r *rig) {
	arrived := make(chan struct{}, 1)
	a := r.start("a", "", remote.Bounds{}, nil)
	var l net.Listener
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("silent", func(remote.Message) { arrived <- struct{}{} })
		l = s.AcceptStreams("x")
	})
	accepted := make(chan error, 1)
	go func() {
		_, err := l.Accept()
		accepted <- err
	}()
	lane := a.Lane(b.Self(), remote.Data)
	answers := r.post(lane, "silent", patience)
	receive(t, arrived, "the message")
	b.stop()
	if err := receive(t, accepted, "the end of Accept"); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after stop: got %v, want net.ErrClosed", err)
	}

	wantLost(t, a, b.Self())
	wantCode(t, receive(t, answers, "the failure").err, remote.CodeLaneLost)
	a.stop()
	if err := a.Lane(b.Self(), remote.Control).Post(remote.Post{Service: "silent"}); !errors.Is(err, remote.ErrClosed) {
		t.Errorf("Post after stop: got %v, want ErrClosed", err)
	}
	if _, err := a.Ask(within(t), b.Self(), "silent", nil); !errors.Is(err, remote.ErrClosed) {
		t.Errorf("Ask after stop: got %v, want ErrClosed", err)
	}
}

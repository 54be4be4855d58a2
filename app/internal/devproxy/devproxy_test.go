package devproxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// node is a fake target: an echo server that first says its name, and a readiness page.
type node struct {
	Target
	listener net.Listener
	ready    atomic.Bool
}

func newNode(t *testing.T, name string, serve func(net.Conn)) *node {
	t.Helper()
	n := &node{listener: listen(t)}
	n.ready.Store(true)
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !n.ready.Load() {
			http.Error(w, "draining", http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(page.Close)
	n.Target = Target{Name: name, Addr: n.listener.Addr().String(), ReadyURL: page.URL}
	if serve == nil {
		serve = func(c net.Conn) {
			if _, err := io.WriteString(c, name+"\n"); err == nil {
				_, _ = io.Copy(c, c) // until the connection ends, or is cut
			}
		}
	}

	go func() {
		for {
			c, err := n.listener.Accept()
			if err != nil {
				return
			}
			go func() {
				serve(c)
				closeConn(c)
			}()
		}
	}()
	return n
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
	})
	return l
}

// door is a running Door with the events of its targets.
type door struct {
	*Door
	t      *testing.T
	addr   string
	events chan string
	stop   context.CancelFunc
	done   chan error
}

// run returns when the door has seen that all nodes are ready, if they are.
func run(t *testing.T, l limits, nodes ...*node) *door {
	t.Helper()
	d := &door{t: t, events: make(chan string, 100), done: make(chan error, 1)}
	cfg := Config{Listener: listen(t)}
	for _, n := range nodes {
		cfg.Targets = append(cfg.Targets, n.Target)
	}

	cfg.Changed = func(tg Target, ready bool, reason string) {
		if ready {
			d.events <- tg.Name + " ready"
		} else {
			d.events <- tg.Name + " unready: " + reason
		}
	}
	var err error
	if d.Door, err = New(cfg); err != nil {
		t.Fatal(err)
	}

	d.limits = limits{
		interval: 5 * time.Millisecond, timeout: waittest.Limit(t), // a slow target is not gone
		idle: cmp.Or(l.idle, d.limits.idle), conns: cmp.Or(l.conns, d.limits.conns),
	}
	d.addr = cfg.Listener.Addr().String()
	var ctx context.Context
	ctx, d.stop = context.WithCancel(t.Context())
	go func() { d.done <- d.Run(ctx) }()
	t.Cleanup(func() {
		d.stop()
		if err := <-d.done; err != nil {
			t.Errorf("Run: got %v, want nil", err)
		}
	})
	if slices.ContainsFunc(nodes, func(n *node) bool { return !n.ready.Load() }) {
		return d
	}

	select {
	case <-d.AllReady():
	case <-time.After(waittest.Limit(t)):
		t.Fatalf("not ready: %v", d.Waiting())
	}
	return d
}

// expect waits for an event that begins with want, passing over others.
func (d *door) expect(want string) string {
	d.t.Helper()
	timeout := time.After(waittest.Limit(d.t))
	for {
		select {
		case got := <-d.events:
			if strings.HasPrefix(got, want) {
				return got
			}
		case <-timeout:
			d.t.Fatalf("no event %q", want)
		}
	}
}

func (d *door) dial() *net.TCPConn {
	d.t.Helper()
	c, err := new(net.Dialer).DialContext(d.t.Context(), "tcp", d.addr)
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { closeConn(c) })
	if err := c.SetDeadline(time.Now().Add(waittest.Limit(d.t))); err != nil {
		d.t.Fatal(err)
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		d.t.Fatalf("got a %T, want TCP", c)
	}
	return tcp
}

func readLine(t *testing.T, r io.Reader) string {
	t.Helper()
	var line []byte
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(r, b); err != nil {
			t.Fatalf("after %q: %v", line, err)
		}
		if b[0] == '\n' {
			return string(line)
		}
		line = append(line, b[0])
	}
}

func TestConnectionsGoRoundReadyTargets(t *testing.T) {
	d := run(t, limits{}, newNode(t, "one", nil), newNode(t, "two", nil), newNode(t, "three", nil))
	seen := map[string]int{}
	for range 9 {
		seen[readLine(t, d.dial())]++
	}
	for _, name := range []string{"one", "two", "three"} {
		if seen[name] != 3 {
			t.Errorf("connections to %s: got %d, want 3 of 9 (%v)", name, seen[name], seen)
		}
	}
}

func TestUnreadyTargetKeepsItsConnectionsAndGetsNoNewOnes(t *testing.T) {
	one, two := newNode(t, "one", nil), newNode(t, "two", nil)
	d := run(t, limits{}, one, two)
	open := map[string]*net.TCPConn{}
	for range 2 {
		c := d.dial()
		open[readLine(t, c)] = c
	}

	two.ready.Store(false)
	if got, want := d.expect("two unready"), "two unready: responded with 503: draining"; got != want {
		t.Errorf("event: got %q, want %q", got, want)
	}
	for range 4 {
		if got := readLine(t, d.dial()); got != "one" {
			t.Errorf("got a connection to %s, want one", got)
		}
	}

	if _, err := io.WriteString(open["two"], "still here\n"); err != nil {
		t.Fatal(err)
	}
	if got := readLine(t, open["two"]); got != "still here" {
		t.Errorf("echo: got %q, want it over the old connection", got)
	}
	if got := d.Waiting(); len(got) != 1 || got["two"] != "responded with 503: draining" {
		t.Errorf("waiting: got %v, want two with its reason", got)
	}

	two.ready.Store(true)
	d.expect("two ready")
	seen := map[string]bool{readLine(t, d.dial()): true, readLine(t, d.dial()): true}
	if !seen["two"] {
		t.Error("two is ready again and got no connection")
	}
}

func TestRejectedDialTriesAnotherTarget(t *testing.T) {
	dead, alive := newNode(t, "dead", nil), newNode(t, "alive", nil)
	d := run(t, limits{}, dead, alive)
	// The page still says ready: the process died since the last check.
	if err := dead.listener.Close(); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		if got := readLine(t, d.dial()); got != "alive" {
			t.Errorf("got %q, want alive", got)
		}
	}
}

func TestWithoutAReadyTargetConnectionsAreReset(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not report a reset as ECONNRESET")
	}
	n := newNode(t, "one", nil)
	n.ready.Store(false)
	d := run(t, limits{}, n)
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", d.addr)
	if err == nil { // the reset may be faster than the dial
		defer closeConn(c)
		_, err = c.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

func TestOneDirectionMayEndBeforeTheOther(t *testing.T) {
	n := newNode(t, "sum", func(c net.Conn) {
		// Answers only after the client has ended its direction.
		all, err := io.ReadAll(c)
		if err == nil {
			_, err = c.Write(bytes.ToUpper(all))
		}
		if err != nil {
			t.Errorf("fake node: %v", err)
		}
	})
	d := run(t, limits{}, n)
	c := d.dial()
	sent := strings.Repeat("abcdefgh", 64<<10) // more than all buffers on the way
	if _, err := io.WriteString(c, sent); err != nil {
		t.Fatal(err)
	}
	if err := c.CloseWrite(); err != nil {
		t.Fatal(err)
	}

	got, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != strings.ToUpper(sent) {
		t.Errorf("got %d bytes back that differ, want the %d sent in upper case", len(got), len(sent))
	}
}

func TestConnectionsOverTheBoundWait(t *testing.T) {
	n := newNode(t, "one", nil)
	d := run(t, limits{conns: 1}, n)
	first := d.dial()
	readLine(t, first)
	second := d.dial() // in the backlog
	if err := second.SetReadDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := second.Read(make([]byte, 1)); err == nil {
		t.Fatal("the second connection was served beside the first, want it to wait")
	}

	closeConn(first)
	if err := second.SetReadDeadline(time.Now().Add(waittest.Limit(t))); err != nil {
		t.Fatal(err)
	}
	if got := readLine(t, second); got != "one" {
		t.Errorf("got %q, want one after the first had gone", got)
	}
}

func TestSilentConnectionIsClosed(t *testing.T) {
	d := run(t, limits{idle: 30 * time.Millisecond}, newNode(t, "one", nil))
	if _, err := io.Copy(io.Discard, d.dial()); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read: got %v, want the connection cut", err)
	}
}

func TestOneWayTrafficPreventsIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, outer := net.Pipe()
		target, inner := net.Pipe()
		p := &pair{idle: 200 * time.Millisecond, start: time.Now()}
		go p.copy(inner, outer)
		go p.copy(outer, inner)
		go func() {
			tick := time.NewTicker(100 * time.Millisecond)
			defer tick.Stop()
			for range 20 { // for 2 s, while the client says nothing
				<-tick.C
				if _, err := io.WriteString(target, "x"); err != nil {
					t.Errorf("cut although one direction was active: %v", err)
				}
			}
		}()
		got, err := io.ReadAll(client)
		if err != nil || len(got) != 20 {
			t.Errorf("got %d bytes and %v, want 20 and then the end", len(got), err)
		}
		if took, want := time.Since(p.start), 2*time.Second+p.idle; took < want || took > want+10*time.Millisecond {
			t.Errorf("cut after %v, want %v: once neither says anything", took, want)
		}
	})
}

func TestRunCutsConnectionsWhenItEnds(t *testing.T) {
	d := run(t, limits{}, newNode(t, "one", nil))
	c := d.dial()
	readLine(t, c)
	d.stop()
	if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read: got %v, want the connection cut", err)
	}
}

func TestThresholdsCountChecksInARow(t *testing.T) {
	var checks atomic.Int64
	answers := "0101011100" // 1 is a success; the last is repeated
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		i := min(int(checks.Add(1)), len(answers)) - 1
		if answers[i] == '0' {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(page.Close)
	n := &node{Target: Target{Name: "flaps", Addr: "127.0.0.1:1", ReadyURL: page.URL}}
	d := run(t, limits{}, n)
	d.expect("flaps ready")
	d.expect("flaps unready")
	if got := checks.Load(); got < 10 {
		t.Errorf("unready after %d checks, want the second failure in a row, check 10", got)
	}
}

func TestValidateReportsEveryProblem(t *testing.T) {
	err := Config{
		Targets: []Target{
			{Name: "a", Addr: "nowhere", ReadyURL: "ftp://x"},
			{Name: "a", Addr: "127.0.0.1:1", ReadyURL: "http://127.0.0.1:2/ready"},
		},
	}.Validate()
	if err == nil {
		t.Fatal("got nil, want the problems")
	}

	for _, want := range []string{
		"Listener is required", `Targets[0].Addr "nowhere"`, `Targets[0].ReadyURL "ftp://x"`,
		`Targets[1].Name "a" must be set and unique`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want it to contain %q", err, want)
		}
	}

	if _, err := New(Config{}); err == nil || !strings.Contains(err.Error(), "Targets is empty") {
		t.Errorf("New: got %v, want it to refuse an empty configuration", err)
	}
}

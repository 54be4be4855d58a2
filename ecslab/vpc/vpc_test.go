//go:build linux && ecslab

package vpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// helper makes the test program build a VPC and wait to be killed.
	helper = "HOLDFAST_VPC_TEST_HELPER"
	// silence is longer than a lookup of a link address takes to fail, after which
	// careless networks send errors.
	silence = 4 * time.Second
	// prompt bounds what should take a millisecond.
	prompt = 2 * time.Second
)

func TestMain(m *testing.M) {
	entered, code, err := Enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if !entered {
		os.Exit(code)
	}
	if os.Getenv(helper) != "" {
		os.Exit(help())
	}
	os.Exit(m.Run())
}

// help runs a process in a task, says so, and waits for its end.
func help() int {
	ctx := context.Background()
	v, err := New(ctx)
	if err != nil {
		fmt.Println(err)
		return 1
	}

	task, err := v.AddTask(ctx, 1)
	if err != nil {
		fmt.Println(err)
		return 1
	}

	cmd := exec.CommandContext(ctx, "sleep", "600")
	cmd.Stdout = os.Stdout
	if err := task.Start(cmd); err != nil {
		fmt.Println(err)
		return 1
	}

	fmt.Println("running")
	if err := cmd.Wait(); err != nil {
		return 1
	}
	return 0
}

// lab is a VPC that echoes on every task.
type lab struct {
	*VPC
	a, b, c *Task // a and b in zone 1, c in zone 2
}

const port = "7"

// shared is the one VPC of this program.
var shared *lab

func setUp(t *testing.T) *lab {
	t.Helper()
	if shared == nil {
		ctx := context.WithoutCancel(t.Context())
		v, err := New(ctx)
		if err != nil {
			t.Fatal(err)
		}

		l := &lab{VPC: v}
		for _, at := range []struct {
			task **Task
			zone Zone
		}{{&l.a, 1}, {&l.b, 1}, {&l.c, 2}} {
			if *at.task, err = v.AddTask(ctx, at.zone); err != nil {
				t.Fatal(err)
			}
			listener, err := (*at.task).Listen(ctx, "tcp", net.JoinHostPort((*at.task).Addr.String(), port))
			if err != nil {
				t.Fatal(err)
			}
			go echo(listener)
		}
		shared = l
	}

	t.Cleanup(func() {
		if err := shared.Heal(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	return shared
}

func echo(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(conn, conn)
			_ = conn.Close()
		}()
	}
}

func addrOf(t *Task) string { return net.JoinHostPort(t.Addr.String(), port) }

// say sends a line and waits for it to come back.
func say(conn net.Conn, within time.Duration) error {
	if err := conn.SetDeadline(time.Now().Add(within)); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(conn, "hello"); err != nil {
		return err
	}
	_, err := bufio.NewReader(conn).ReadString('\n')
	return err
}

func dial(t *testing.T, from, to *Task, within time.Duration) (net.Conn, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	conn, err := from.Dial(ctx, "tcp", addrOf(to))
	if err == nil {
		t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

func mustDial(t *testing.T, from, to *Task) net.Conn {
	t.Helper()
	conn, err := dial(t, from, to, prompt)
	if err != nil {
		t.Fatalf("dialling %s from %s: %v", to.Name, from.Name, err)
	}
	return conn
}

// silent checks that neither an open connection nor a new one gets any answer.
func silent(t *testing.T, open net.Conn, from, to *Task, within time.Duration) {
	t.Helper()
	said := make(chan error, 1)
	go func() { said <- say(open, within) }()
	_, err := dial(t, from, to, within)
	if err := <-said; !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("open connection %s to %s: got %v, want silence", from.Name, to.Name, err)
	}
	if !timedOut(err) {
		t.Errorf("new connection %s to %s: got %v, want silence", from.Name, to.Name, err)
	}
}

func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

func TestCutsAreSilent(t *testing.T) {
	l := setUp(t)
	tests := []struct {
		name     string
		cuts     []Cut
		from, to *Task
	}{
		{"two tasks of one zone", Between([]netip.Prefix{l.a.Prefix()}, []netip.Prefix{l.b.Prefix()}), l.a, l.b},
		{"two zones", Between([]netip.Prefix{Zone(1).Prefix()}, []netip.Prefix{Zone(2).Prefix()}), l.a, l.c},
		{"a zone from all others", Between([]netip.Prefix{Zone(2).Prefix()}, l.Others(2)), l.c, l.b},
		{"the way there", OneWay([]netip.Prefix{l.a.Prefix()}, []netip.Prefix{l.c.Prefix()}), l.a, l.c},
		{"the way back", OneWay([]netip.Prefix{l.c.Prefix()}, []netip.Prefix{l.a.Prefix()}), l.a, l.c},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			open := mustDial(t, tt.from, tt.to)
			if err := say(open, prompt); err != nil {
				t.Fatalf("before the cut: %v", err)
			}
			if err := l.Cut(t.Context(), tt.cuts...); err != nil {
				t.Fatal(err)
			}
			silent(t, open, tt.from, tt.to, silence/4)
			if err := l.Heal(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := say(mustDial(t, tt.from, tt.to), prompt); err != nil {
				t.Errorf("after healing: %v", err)
			}
		})
	}
}

func TestOneWayCutsLetTheOtherWayThrough(t *testing.T) {
	l := setUp(t)
	at := netip.AddrPortFrom(l.c.Addr, 9)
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
	if err := l.Cut(t.Context(), OneWay([]netip.Prefix{l.c.Prefix()}, []netip.Prefix{l.a.Prefix()})...); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Write([]byte("there")); err != nil {
		t.Fatal(err)
	}

	buf := make([]byte, 16)
	_ = server.SetReadDeadline(time.Now().Add(prompt))
	n, from, err := server.ReadFrom(buf)
	if err != nil || string(buf[:n]) != "there" {
		t.Fatalf("the way that is not cut: got %q, %v", buf[:n], err)
	}
	if _, err := server.WriteTo([]byte("back"), from); err != nil {
		t.Fatal(err)
	}

	_ = client.SetReadDeadline(time.Now().Add(silence / 4))
	if n, err := client.Read(buf); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the way that is cut: got %q, %v, want silence", buf[:n], err)
	}
}

func TestBridgeNodeReachesBothSides(t *testing.T) {
	l := setUp(t)
	if err := l.Cut(t.Context(), Between([]netip.Prefix{l.a.Prefix()}, []netip.Prefix{l.c.Prefix()})...); err != nil {
		t.Fatal(err)
	}
	for _, side := range []*Task{l.a, l.c} {
		if err := say(mustDial(t, l.b, side), prompt); err != nil {
			t.Errorf("from the middle to %s: %v", side.Name, err)
		}
	}
}

func TestVanishedTaskIsSilentAndComesBack(t *testing.T) {
	l := setUp(t)
	for _, from := range []*Task{l.b, l.c} { // of its own zone and of another
		open := mustDial(t, from, l.a)
		if err := l.Vanish(t.Context(), l.a); err != nil {
			t.Fatal(err)
		}
		silent(t, open, from, l.a, silence/4)
		if err := l.Heal(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := say(open, 4*silence); err != nil {
			t.Errorf("the connection that was open, after the end: %v", err)
		}
		if err := say(mustDial(t, from, l.a), prompt); err != nil {
			t.Errorf("a new connection, after the end: %v", err)
		}
	}
}

// The router has never sent anything to such a task, and so never learnt how.
func TestUncontactedVanishedTaskIsSilent(t *testing.T) {
	l := setUp(t)
	fresh, err := l.AddTask(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Vanish(t.Context(), fresh); err != nil {
		t.Fatal(err)
	}
	if _, err := dial(t, l.c, fresh, silence); !timedOut(err) {
		t.Errorf("got %v, want silence", err)
	}
	if err := l.RemoveTask(t.Context(), fresh); err != nil {
		t.Error(err)
	}
}

// resent is how many segments of a connection were sent more than once.
func resent(t *testing.T, conn net.Conn) uint32 {
	t.Helper()
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		t.Fatalf("got a %T, want TCP", conn)
	}

	raw, err := tcp.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var info *unix.TCPInfo
	if asked := raw.Control(func(fd uintptr) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	}); errors.Join(asked, err) != nil {
		t.Fatal(asked, err)
	}
	return info.Total_retrans
}

func TestTasksComeAndGoWithoutDisturbingOthers(t *testing.T) {
	l := setUp(t)
	conn := mustDial(t, l.a, l.b)
	if err := say(conn, prompt); err != nil {
		t.Fatal(err)
	}

	for i := range 6 {
		fresh, err := l.AddTask(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if err := say(conn, prompt); err != nil || resent(t, conn) > 0 {
			t.Errorf("after task %d came: got %v and %d segments lost, want none", i, err, resent(t, conn))
		}
		if err := l.RemoveTask(t.Context(), fresh); err != nil {
			t.Fatal(err)
		}
		if err := say(conn, prompt); err != nil || resent(t, conn) > 0 {
			t.Errorf("after task %d went: got %v and %d segments lost, want none", i, err, resent(t, conn))
		}
	}
}

func TestExitedProcessRefusesConnections(t *testing.T) {
	l := setUp(t)
	ctx, cancel := context.WithTimeout(t.Context(), prompt)
	defer cancel()
	_, err := l.a.Dial(ctx, "tcp", net.JoinHostPort(l.c.Addr.String(), "8"))
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a port that nobody listens at: got %v, want refused", err)
	}
}

func TestKilledProgramLeavesNoProcesses(t *testing.T) {
	self, err := filepath.EvalSymlinks("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env = append(os.Environ(), helper+"=1")
	out, err := cmd.StdoutPipe() // the process in the task has it, too
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	lines := bufio.NewReader(out)
	if line, err := lines.ReadString('\n'); line != "running\n" {
		t.Fatalf("got %q, %v, want it running", line, err)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}

	ended := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, lines)
		ended <- err
	}()
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("reading: %v", err)
		}
	case <-time.After(5 * prompt):
		t.Error("a process that the killed program had started still runs")
	}

	if err := cmd.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("got %v, want killed", err)
	}
}

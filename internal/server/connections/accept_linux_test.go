package connections

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func listenOnLoopback(t *testing.T) *net.TCPListener {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// enqueue adds a connection to the kernel's queue, and returns the client's end.
func enqueue(t *testing.T, l net.Listener) *net.TCPConn {
	t.Helper()
	addr, _ := l.Addr().(*net.TCPAddr)
	c, err := net.DialTCP("tcp", nil, addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })

	waittest.Until(t, "the connection is queued", func() bool {
		waiting, _ := hasBacklog(l)
		return waiting
	})
	return c
}

func TestEvictionForDescriptors(t *testing.T) {
	for name, tt := range map[string]struct {
		files, idle, clients, want int
	}{
		"descriptors are left":        {files: 20, idle: 900, clients: 1},
		"a client waits":              {files: 20, idle: 940, clients: 1, want: 1},
		"no client waits":             {files: 20, idle: 940},
		"other files leave no choice": {files: 980, idle: 10, clients: 1},
	} {
		t.Run(name, func(t *testing.T) {
			port := listenOnLoopback(t)
			for range tt.clients {
				enqueue(t, port)
			}

			synctest.Test(t, func(t *testing.T) {
				r := New(Config{})
				r.AddAccepted(int64(tt.idle))
				r.files.measure = func() (int, int) { return tt.files + r.Accepted(), 1024 }
				l := r.Listen(t.Context(), port, false, func() { r.AddAccepted(-1) })

				time.AfterFunc(time.Second, l.stopAccepting)
				l.awaitDescriptor()
				if got := tt.idle - r.Accepted(); got != tt.want {
					t.Errorf("got %d evictions, want %d", got, tt.want)
				}
			})
		})
	}
}

func TestCloseWaitsForBacklog(t *testing.T) {
	r, port := New(Config{}), listenOnLoopback(t)
	l := r.Listen(t.Context(), port, false, nil)
	for range 20 {
		enqueue(t, port)
	}

	r.AcceptBacklogUntil(time.Now().Add(time.Hour))
	closed := make(chan error, 1)
	go func() { closed <- l.Close() }()
	<-l.paced.Done()

	for i := range 20 {
		c, err := l.Accept()
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		_ = c.Close()
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

func TestAbandonedConnections(t *testing.T) {
	for name, tt := range map[string]struct {
		encrypted bool
		prepare   func(*net.TCPConn)
	}{
		"reset":     {false, func(c *net.TCPConn) { _ = c.SetLinger(0) }},
		"encrypted": {true, func(*net.TCPConn) {}},
		"timeout":   {false, func(*net.TCPConn) { time.Sleep((minPatience + 100) * time.Millisecond) }}, // the kernel measures this
	} {
		t.Run(name, func(t *testing.T) {
			port := listenOnLoopback(t)
			client := enqueue(t, port)
			server, err := port.Accept()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = server.Close() })

			tt.prepare(client)
			if IsAbandoned(server, tt.encrypted, 0) {
				t.Error("an open connection counts as abandoned")
			}
			_ = client.Close()
			waittest.Until(t, "the connection counts as abandoned", func() bool { return IsAbandoned(server, tt.encrypted, 0) })
			if name == "timeout" && !IsAbandoned(server, false, minPatience*time.Millisecond) {
				t.Error("the client does not count as having waited")
			}
			if IsAbandoned(server, tt.encrypted, time.Hour) {
				t.Error("the client counts as having waited for an hour")
			}
		})
	}
}

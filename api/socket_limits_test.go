//go:build system && linux

package api_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// limitedNode is a node in a child process, because the limits apply to a whole process.
type limitedNode struct {
	t                       *testing.T
	application, management string

	mu    sync.Mutex
	conns []net.Conn
}

// startLimitedNode runs the current test again in a child process, which calls limit and then serves sockets.
func startLimitedNode(t *testing.T, limit func()) *limitedNode {
	const variable = "HOLDFAST_TEST_LIMITED_NODE"
	if os.Getenv(variable) != "" {
		serveLimited(t, limit)
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
	child.Env, child.Stderr = append(os.Environ(), variable+"=1"), os.Stderr
	_, inErr := child.StdinPipe() // the child exits when this closes
	out, outErr := child.StdoutPipe()
	if err := child.Start(); err != nil || inErr != nil || outErr != nil {
		t.Fatal(err, inErr, outErr)
	}

	n := &limitedNode{t: t}
	t.Cleanup(func() {
		n.closeAll()
		_ = child.Wait() // it has been killed
	})
	if _, err := fmt.Fscanln(out, &n.application, &n.management); err != nil {
		t.Fatal(err)
	}
	return n
}

func serveLimited(t *testing.T, limit func()) {
	live := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		runtime.GC()
		bytes, _ := admission.LiveMemory()
		httpapi.WriteJSON(w, http.StatusOK, float64(bytes)/float64(admission.MemoryLimit()))
	})
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "limits", Entities: []sharding.Entity{pagers}, Journal: memory.New(), Logger: slog.New(slog.DiscardHandler),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Management: holdfast.Management{Routes: map[string]http.Handler{"/live": live}},
		HTTP: &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: func(n *holdfast.Node) http.Handler {
			m := quietMux(n)
			api.Socket(m, "GET /rooms/{id}", api.SocketConfig[int, string, string]{Send: pagerTexts})
			return m
		}},
	})
	if err != nil {
		t.Fatal(err)
	}

	limit()
	fmt.Println(node.APIAddr(), node.ManagementAddr())
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}

func (n *limitedNode) dial() net.Conn {
	conn, err := new(net.Dialer).DialContext(n.t.Context(), "tcp", n.application)
	if err != nil {
		n.t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now().Add(waittest.Limit(n.t))) // a failure shows in the next read
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns = append(n.conns, conn)
	return conn
}

func (n *limitedNode) closeAll() {
	for _, conn := range n.conns {
		_ = conn.Close() // it may be closed already
	}
	n.conns = nil
}

// offer sends all handshakes before it reads a response, and returns the number of accepted sockets.
func (n *limitedNode) offer(sockets int) (accepted int) {
	conns := make([]net.Conn, sockets)
	for i := range conns {
		conns[i] = n.dial()
		_, _ = fmt.Fprintf(conns[i], "GET /rooms/%d HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
			"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n", i%20)
	}

	for _, conn := range conns {
		switch resp, err := http.ReadResponse(bufio.NewReaderSize(conn, 256), nil); { //nolint:bodyclose // closeAll does
		case err != nil:
			n.t.Fatalf("after %d accepted sockets: %v", accepted, err)
		case resp.StatusCode == http.StatusSwitchingProtocols:
			accepted++
		case resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "":
			n.t.Fatalf("got %s with %v, want 503 with Retry-After", resp.Status, resp.Header)
		}
	}
	return accepted
}

// get decodes a response of the management server, for which it opens a new connection.
func (n *limitedNode) get(path string, v any) {
	ctx, cancel := context.WithTimeout(n.t.Context(), waittest.Limit(n.t))
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.management+path, http.NoBody) // it is valid
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	if err := json.NewDecoder(resp.Body).Decode(v); err != nil || resp.StatusCode != http.StatusOK {
		n.t.Fatalf("%s: got %s, %v", path, resp.Status, err)
	}
}

// wantRejections checks the node's report, and that it accepts sockets again after its clients have left.
func (n *limitedNode) wantRejections(reason string, count int) {
	var status httpapi.NodeStatus
	n.get("/cluster/node", &status)
	if len(status.SocketRoutes) != 1 || status.SocketRoutes[0].Rejections[reason] != uint64(count) {
		n.t.Errorf("got %+v, want %d rejections for %s", status.SocketRoutes, count, reason)
	}
	n.closeAll()
	waittest.Until(n.t, "the node accepts sockets again", func() bool { defer n.closeAll(); return n.offer(50) == 50 })
}

func TestSocketsWithinDescriptors(t *testing.T) {
	const files = 512
	n := startLimitedNode(t, func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: files, Max: files}); err != nil {
			t.Fatal(err)
		}
	})
	accepted := n.offer(2 * files)
	t.Logf("%d sockets were accepted", accepted)
	if accepted < files/2 {
		t.Errorf("got %d sockets, want at least %d", accepted, files/2)
	}

	for range 100 { // connections that send nothing must not take the last reserve either
		n.dial()
	}
	n.get("/alive", new(any))
	n.wantRejections("descriptors", 2*files-accepted)
}

func TestSocketsWithinMemory(t *testing.T) {
	const offered = 2500
	n := startLimitedNode(t, func() { debug.SetMemoryLimit(40 << 20) })
	accepted := 0
	for range 10 {
		accepted += n.offer(offered / 10)
	}
	var live float64
	n.get("/live", &live)
	t.Logf("%d sockets fill %.0f%% of the limit", accepted, 100*live)
	if accepted < 500 || live > 0.9 {
		t.Error("want at least 500 sockets in at most 90%")
	}
	n.wantRejections("memory", offered-accepted)
}

var ballast []byte

func TestSocketsWithLargeHeap(t *testing.T) {
	const limit, sockets = 200 << 20, 400
	n := startLimitedNode(t, func() {
		debug.SetMemoryLimit(limit)
		runtime.GC()
		live, _ := admission.LiveMemory()
		ballast = make([]byte, limit*8/10-live)
		runtime.GC()
	})
	if accepted := n.offer(sockets); accepted != sockets {
		t.Errorf("got %d sockets while the program's data fills 80%% of the limit, want all %d", accepted, sockets)
	}
}

//go:build system && linux

package port

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// sendBurst makes n requests arrive at the same moment, however slow the sender is.
func (p *process) sendBurst(n int, path string) []net.Conn {
	var conns []net.Conn
	for len(conns) < n {
		conns = append(conns, p.dial(100)...)
		p.wantOK(send(conns[len(conns)-1:], "/")) // the others have been accepted too
	}

	check(p.t, p.Signal(syscall.SIGSTOP))
	send(conns, path)
	check(p.t, p.Signal(syscall.SIGCONT))
	return conns
}

// A burst delays only its own clients, and the entities keep their states.
func TestBurstKeepsSession(t *testing.T) {
	p := spawn(t, options{Peers: 2})
	enterRooms := func(want int64) {
		for i := range 30 {
			if got := p.call(fmt.Sprint("/enter?", i)); got != want {
				t.Errorf("room %d: got %d guests, want %d", i, got, want)
			}
		}
	}
	waittest.Until(t, "the shards are balanced", func() bool { return p.readMetric(`holdfast_shards\{.*"room"`) <= 6 })
	enterRooms(1)

	p.call("/watch")
	p.wantOK(p.sendBurst(3000, "/compute?6"))

	if got := time.Duration(p.call("/unready")); got > 8*time.Second || p.countShed("paced") == 0 {
		t.Errorf("the node was not ready for %v, and has paced %d requests", got, p.countShed("paced"))
	}
	enterRooms(2)
}

func TestBurstWithAdmitAllWarns(t *testing.T) {
	p := spawn(t, options{AdmitAll: true})
	p.wantOK(p.sendBurst(3000, "/compute?1"))

	p.awaitLog("HTTP.AdmitAll")
	if got := p.countShed("paced"); got != 0 {
		t.Errorf("got %d paced requests, want none", got)
	}
}

func TestAbandonedBurstIsDropped(t *testing.T) {
	p := spawn(t, options{})
	conns := p.sendBurst(3000, "/compute?20") // the backlog must last longer than on a healthy node
	waittest.Until(t, "requests are waiting for their turn", func() bool { return p.countShed("paced") > 0 })
	for _, conn := range conns[100:] {
		check(t, conn.Close())
	}

	p.wantOK(conns[:100])
	waittest.Until(t, "each request has run or was dropped", func() bool { return int(p.call("/events"))+p.countShed("dropped") == len(conns) })
	if p.countShed("dropped") == 0 {
		t.Error("no request was dropped")
	}
}

func TestWaitingRequestsFitMemory(t *testing.T) {
	const limit = 48 * mib
	p := spawn(t, options{Patient: true, MemoryLimit: limit, GoLimit: limit})
	polls := p.startPolls(3000)
	p.wantMemoryBelow(limit * 11 / 10)

	p.releasePolls()
	got, rejected := p.countStatuses(polls), p.countShed("rejected")
	if rejected == 0 || got[http.StatusTooManyRequests] != rejected || got[http.StatusOK] != len(polls)-rejected {
		t.Errorf("got the statuses %v, and the metric has %d rejections", got, rejected)
	}
	p.wantOK(send(p.dial(1), "/"))
}

func TestMemoryProblemCountsClients(t *testing.T) {
	p := spawn(t, options{Patient: true, AdmitAll: true, GoLimit: 64 * mib, Cache: 50 * mib})
	p.startPolls(1000)
	p.awaitLog("requests in flight: ")
}

func TestIdleClientsFitMemory(t *testing.T) {
	const limit = 64 * mib
	p := spawn(t, options{Patient: true, MemoryLimit: limit, GoLimit: limit})
	for range 60 {
		p.wantOK(send(p.dial(100), "/"))
		p.wantMemoryBelow(limit)
		time.Sleep(100 * time.Millisecond) // only connections that have been idle for a second are closed
	}
}

// This protection also works with AdmitAll.
func TestIdleClientsReleaseDescriptors(t *testing.T) {
	for _, protocol := range []string{"plain", "TLS", "HTTP2"} {
		t.Run(protocol, func(t *testing.T) {
			o, scheme := options{Patient: true, AdmitAll: true, Files: 256}, "http://"
			if protocol != "plain" {
				scheme = "https://"
				o.CertFile = filepath.Join(t.TempDir(), "cert.pem")
				o.KeyFile = filepath.Join(t.TempDir(), "key.pem")
				cert, key := certtest.New(t, "test").Issue(t, "127.0.0.1")
				certtest.Write(t, o.CertFile, cert)
				certtest.Write(t, o.KeyFile, key)
			}

			p := spawn(t, o)
			for range 500 {
				transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: protocol == "HTTP2"}
				t.Cleanup(transport.CloseIdleConnections)
				_, err := p.fetch(&http.Client{Transport: transport, Timeout: waittest.Limit(t)}, scheme+p.addr)
				check(t, err)
			}
			if got := p.countShed("closed"); got < 500-256 {
				t.Errorf("got %d closed connections, want at least %d", got, 500-256)
			}
		})
	}
}

//go:build system && linux

package port

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// runWithAndWithout runs a test with and without load shedding. If o.Peers is set, the peers have their own process.
func runWithAndWithout(t *testing.T, o options, test func(p *process)) {
	t.Helper()
	for _, shed := range []bool{false, true} {
		t.Run(fmt.Sprint("shedding=", shed), func(t *testing.T) {
			own := o
			own.AdmitAll = !shed
			if o.Peers > 0 {
				own.Seed = spawn(t, options{Peers: o.Peers - 1}).management
				own.Peers = 0
			}
			test(spawn(t, own))
		})
	}
}

// Renewals are late here, but the session holds. The load and the latency follow the node's processor time.
func TestComputationKeepsPortOpen(t *testing.T) {
	runWithAndWithout(t, options{Peers: 2}, func(p *process) {
		p.call("/background?16")
		client := &http.Client{Timeout: waittest.Limit(p.t), Transport: &http.Transport{DisableKeepAlives: true}}

		var failed atomic.Int64
		var requests sync.WaitGroup
		started := readProcessorTime(p.Pid)
		for i := range 800 {
			waittest.Until(p.t, "the next request is due", func() bool { return readProcessorTime(p.Pid)-started >= time.Duration(i)*5*time.Millisecond })
			requests.Go(func() {
				sent := readProcessorTime(p.Pid)
				if _, err := p.fetch(client, "http://"+p.addr); err != nil || readProcessorTime(p.Pid)-sent > 10*time.Second {
					failed.Add(1)
				}
			})
		}

		requests.Wait()
		if failed.Load() > 0 {
			p.t.Errorf("%d requests have failed, or have taken more than 10s", failed.Load())
		}
	})
}

func TestUnawaitedRequestsRunAfterPause(t *testing.T) {
	runWithAndWithout(t, options{}, func(p *process) {
		check(p.t, p.Signal(syscall.SIGSTOP))
		conns := send(p.dial(500), "/compute?1")
		time.Sleep(1500 * time.Millisecond)
		for _, conn := range conns {
			check(p.t, conn.Close())
		}

		check(p.t, p.Signal(syscall.SIGCONT))
		waittest.Until(p.t, "all requests have run", func() bool { return p.call("/events") == 500 })
	})
}

// Some clients close their side of the connection as soon as they have sent the request.
func TestHalfClosedBurstIsServed(t *testing.T) {
	runWithAndWithout(t, options{}, func(p *process) {
		conns := p.dial(2000)
		for i, conn := range conns {
			send(conns[i:i+1], "/compute?2")
			tcp, _ := conn.(*net.TCPConn)
			check(p.t, tcp.CloseWrite())
		}
		p.wantOK(conns)
	})
}

func TestBusyNodeStopsCleanly(t *testing.T) {
	runWithAndWithout(t, options{}, func(p *process) {
		p.call("/background?6")
		conns := send(p.dial(600), "/")
		send(p.dial(1), "/stop")
		p.wantOK(conns)
	})
}

func TestLargeCacheKeepsPortOpen(t *testing.T) {
	runWithAndWithout(t, options{Patient: true, MemoryLimit: 400 * mib, GoLimit: 400 * mib, Cache: 365 * mib}, func(p *process) {
		polls, upload := p.startPolls(1000), p.dial(1)
		_, err := fmt.Fprintf(upload[0], "PUT /upload HTTP/1.1\r\nHost: chat\r\nContent-Length: %d\r\n\r\n%s", 80*mib, make([]byte, 80*mib))
		check(p.t, err)
		p.wantOK(upload)

		p.releasePolls()
		p.wantOK(polls)
	})
}

// Clients that fit into MemoryLimit are neither rejected nor disconnected, even above the Go memory limit.
func TestManyClientsAboveSoftLimit(t *testing.T) {
	runWithAndWithout(t, options{Patient: true, GoLimit: 32 * mib}, func(p *process) {
		pool := p.startPolls(2000)
		p.releasePolls()
		p.wantOK(pool)

		time.Sleep(1500 * time.Millisecond) // the pool becomes idle
		p.wantOK(send(p.dial(20), "/"))
		p.wantOK(send(pool, "/"))
	})
}

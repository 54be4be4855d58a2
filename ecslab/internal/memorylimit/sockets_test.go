//go:build linux && ecslab

package memorylimit

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

var dials = flag.Int("dials", 1800, "number of concurrent handshakes; the limit on open files must exceed it by 18,000")

// device is an accepted client. count is the latest value that its entity has sent.
type device struct {
	conn   *websocket.Conn
	count  atomic.Int64
	closed atomic.Pointer[error]
}

// sockets are the clients of a cluster.
type sockets struct {
	*cluster

	next, refused atomic.Int64
	readers       sync.WaitGroup

	mu       sync.Mutex
	accepted map[*fleet.Node][]*device
}

// offer sends handshakes to the nodes in turn, until they have rejected as many as they have accepted in total.
func (s *sockets) offer(nodes []*fleet.Node) {
	s.refused.Store(0)
	var dialers sync.WaitGroup
	began := time.Now()
	for range *dials {
		dialers.Go(func() {
			for s.refused.Load() <= s.done.Load() && !s.t.Failed() && time.Since(began) < stalled {
				id := s.next.Add(1)
				s.dial(nodes[int(id)%len(nodes)], id)
			}
		})
	}
	dialers.Wait()
	s.rejected.Add(s.refused.Load())
	s.report("offered sockets")
}

func (s *sockets) dial(n *fleet.Node, id int64) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	conn, resp, err := websocket.Dial(ctx, fmt.Sprintf("ws://%s/devices/%d", n.API(), id), nil) //nolint:bodyclose // Dial does
	if err != nil {
		// A node that is full closes the connection.
		if resp != nil && resp.StatusCode == http.StatusServiceUnavailable && resp.Close && resp.Header.Get("Retry-After") != "" {
			s.refused.Add(1)
		} else {
			s.failed.Add(1)
		}
		wait.Sleep(ctx, wait.Jitter(time.Second, 0.5))
		return
	}

	d := &device{conn: conn}
	s.readers.Go(func() {
		for count := int64(0); ; d.count.Store(count) {
			if err := wsjson.Read(s.t.Context(), conn, &count); err != nil {
				d.closed.Store(&err)
				_ = conn.CloseNow() // it may be closed already
				return
			}
		}
	})
	s.done.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted[n] = append(s.accepted[n], d)
}

// checkHealth fails the test if a node that it has not killed does not respond to a liveness check, or fails three
// in a row, after which a platform would replace it.
func (s *sockets) checkHealth() {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 30 * time.Second}
	failures := map[*fleet.Node]int{}
	for ctx := s.t.Context(); wait.Sleep(ctx, time.Second); {
		for _, n := range s.fleet.Live() {
			r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Management()+"/alive", http.NoBody) // it is valid
			resp, err := client.Do(r)
			if err == nil {
				err = resp.Body.Close()
				if resp.StatusCode == http.StatusOK {
					failures[n] = 0
				} else {
					failures[n]++
					if failures[n] == 3 {
						err = fmt.Errorf("status %d", resp.StatusCode)
					}
				}
			}
			if err != nil && ctx.Err() == nil && !n.Killed() {
				s.t.Errorf("the liveness check of %s has failed: %v", n.Name, err)
			}
		}
	}
}

// Three nodes with 256 MiB are offered twice as many sockets as fit, and one is killed. During the failover, every
// client of the others sends a message, and the remaining clients keep trying to connect.
func TestSocketBurst(t *testing.T) {
	// A socket closes if its message waits for longer than the timeout, which depends on the speed of the machine.
	c := startProgram(t, buildtest.Program(t, "ecslab/internal/memorylimit/devices"), 256, "--request-timeout=2m")
	s := &sockets{cluster: c, accepted: map[*fleet.Node][]*device{}}
	t.Cleanup(s.readers.Wait)
	s.readers.Go(s.checkHealth)
	nodes := s.fleet.Live()
	s.offer(nodes)
	s.pause(0)

	victim, survivors := nodes[0], nodes[1:]
	_, err := victim.Signal(syscall.SIGKILL)
	check(t, err)
	<-victim.Done()
	var senders []*device
	for _, n := range survivors {
		t.Logf("%s has %d sockets", n.Name, len(s.accepted[n]))
		if len(s.accepted[n]) < 4000 {
			t.Errorf("%s: want at least 4,000 sockets", n.Name)
		}
		senders = append(senders, s.accepted[n]...)
	}

	for _, d := range senders {
		_ = wsjson.Write(t.Context(), d.conn, 1) // the reader reports a closed socket
	}
	s.offer(survivors)

	ctx, cancel := context.WithTimeout(t.Context(), stalled)
	defer cancel()
	check(t, wait.Until(ctx, time.Second, func(context.Context) error {
		for i, d := range senders {
			if closed := d.closed.Load(); closed != nil {
				return wait.Final(fmt.Errorf("client %d has lost its connection: %w", i, *closed))
			}
			if got := d.count.Load(); got != 1 {
				return fmt.Errorf("client %d: got the count %d, want 1", i, got)
			}
		}
		return nil
	}))
	s.report(fmt.Sprintf("all %d messages have arrived", len(senders)))
}

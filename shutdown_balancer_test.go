package holdfast

import (
	"context"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
)

// A client that never stops polling must not hold up a shutdown, but a slow load balancer must not lose requests.
func TestShutdownWithPollingClient(t *testing.T) {
	slowtest.Skip(t)
	for _, c := range []struct {
		name     string
		stopping int           // the number of nodes that stop
		pollFor  time.Duration // from the start of the shutdown
		want     time.Duration // until the port closes
		inPod    bool
	}{
		{"whole cluster", 3, time.Hour, 2 * time.Second, false},
		{"one node", 1, time.Hour, 12 * time.Second, false},
		{"slow load balancer", 1, 7 * time.Second, 9 * time.Second, false},
		{"very slow load balancer on Kubernetes", 1, 25 * time.Second, 27 * time.Second, true},
		{"whole cluster on Kubernetes", 3, time.Hour, 2 * time.Second, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
				nodes := startThree(t, l, func(cfg *Config) {
					cfg.DrainIdle = 2 * time.Second
					cfg.HTTP = &HTTP{Addr: "127.0.0.1:0", Handler: func(*Node) http.Handler { return http.NotFoundHandler() }}
					if c.inPod {
						cfg.Pod = &platform.Pod{Name: "shop", StopTimeout: 2 * time.Minute, TerminationLog: filepath.Join(t.TempDir(), "log")}
						cfg.BindHost, cfg.Evidence = "127.0.0.1", noEvidence{}
					}
				})
				var wg sync.WaitGroup
				began := time.Now()
				wg.Go(func() { poll(t, l, nodes[0].APIAddr(), c.pollFor) })
				for _, n := range nodes[1:c.stopping] {
					wg.Go(func() { _ = n.Shutdown(context.WithoutCancel(t.Context())) })
				}

				if err := nodes[0].Shutdown(t.Context()); err != nil {
					t.Error(err)
				}
				if got := time.Since(began); got < c.want-time.Second || got > c.want+3*time.Second {
					t.Errorf("the node stopped after %v, want about %v", got, c.want)
				}

				for _, n := range nodes[1:] {
					wg.Go(func() { _ = n.Shutdown(context.WithoutCancel(t.Context())) })
				}
				wg.Wait()
			})
		})
	}
}

// noEvidence never proves that a node has stopped.
type noEvidence struct{}

func (noEvidence) Stopped(context.Context, []member.Node) ([]member.NodeID, error) { return nil, nil }

// poll sends requests to addr, each on a new connection, until the duration has passed or a request fails.
func poll(t *testing.T, l *memnet.LAN, addr string, duration time.Duration) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DialContext: l.Dial, DisableKeepAlives: true}}
	for began := time.Now(); time.Since(began) < duration; time.Sleep(200 * time.Millisecond) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr, http.NoBody)
		if err != nil {
			t.Error(err)
			return
		}
		resp, err := client.Do(req)
		if err != nil {
			return
		}
		_ = resp.Body.Close()
	}
}

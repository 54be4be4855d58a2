package unhealthy

import (
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// keepAliveClient returns a client that connects to a ready node and keeps the connection, as it would behind a load
// balancer for TCP.
func (h hotel) keepAliveClient() *http.Client {
	web, _ := h.Client().Transport.(memnet.Web)
	return &http.Client{Transport: &http.Transport{DialContext: web.DialContext}}
}

// fetchNodeID returns the ID of the node that responds, and whether it closes the connection.
func (h hotel) fetchNodeID(client *http.Client) (id string, closes bool) {
	req, _ := http.NewRequestWithContext(h.Context(), http.MethodGet, "http://hotel/", nil)
	resp, err := client.Do(req)
	if err != nil {
		h.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		h.Fatal(err)
	}
	return string(body), resp.Close
}

// A node keeps its clients while it is healthy, while it lacks only the store, and during a short loss of its session.
// It releases them while it waits for the store without a session.
func TestIsolatedNodeReleasesClients(t *testing.T) {
	for _, seconds := range []int{5, 20} {
		stableAfter := time.Duration(seconds) * time.Second
		t.Run(stableAfter.String(), func(t *testing.T) { checkReleaseOfClients(t, stableAfter) })
	}
}

func checkReleaseOfClients(t *testing.T, stableAfter time.Duration) {
	var failing [2]atomic.Bool
	store := sync.OnceValue(func() journal.Journal { return memory.New() })
	cfg := holdfasttest.Config{
		Nodes: 2,
		Configure: func(i int, c *holdfast.Config) {
			c.Journal = failingStore{store(), down, &failing[i]}
			c.Timing.StableAfter = stableAfter
		},
		Handler: func(n *holdfast.Node) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, string(n.Self().ID))
			})
		},
	}

	runHotel(t, cfg, func(h hotel) {
		client := h.keepAliveClient()
		defer client.CloseIdleConnections()
		first, _ := h.fetchNodeID(client)
		own := 0
		if first != string(h.Node(0).Self().ID) {
			own = 1
		}
		wantKept := func(when string, seconds int) {
			for range seconds {
				time.Sleep(time.Second)
				if id, closes := h.fetchNodeID(client); id != first || closes {
					h.Fatalf("%s: got node %s and close %v, want %s to keep the connection", when, id, closes, first)
				}
			}
		}

		wantKept("healthy", 20)
		failing[own].Store(true)
		defer failing[own].Store(false)
		wantKept("without the store", 10)
		h.Cut(0, 1)
		wantKept("after the partition", int(stableAfter.Seconds())+1)

		time.Sleep(10 * time.Second)
		if id, closes := h.fetchNodeID(client); id != first || !closes {
			h.Errorf("got node %s and close %v, want %s to close the connection", id, closes, first)
		}
		if id, closes := h.fetchNodeID(client); id == first || closes {
			h.Errorf("got node %s and close %v, want the healthy node to keep the connection", id, closes)
		}
	})
}

//go:build system

package fleet_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

var fleetSize = flag.Int("fleet", 0, "run TestFleetSurvivesCrash with this many devices and ten times as many, at three loads")

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

// doorLock is the entity of the guide to devices, without its commands.
type (
	doorLock struct {
		Conn int
		Seen time.Time // zero while offline
	}
	doorEvent struct {
		Connect bool
		Seen    time.Time
	}
)

var (
	doorLocks = persistence.NewType("lock", func(l doorLock, e doorEvent) doorLock {
		if e.Connect {
			return doorLock{l.Conn + 1, l.Seen}
		}
		return doorLock{l.Conn, e.Seen}
	})
	connectDoor = persistence.Handle(doorLocks, "connect", func(doorLock, struct{}) ([]doorEvent, error) {
		return []doorEvent{{Connect: true}}, nil
	}, func(l doorLock) int { return l.Conn })
	doorHeartbeat = persistence.Handle(doorLocks, "heartbeat", func(l doorLock, now time.Time) ([]doorEvent, error) {
		if now.Sub(l.Seen) < time.Minute {
			return nil, nil
		}
		return []doorEvent{{Seen: now}}, nil
	}, func(l doorLock) int { return l.Conn })
	doorOutbox = persistence.Query(doorLocks, "outbox", func(doorLock, int) ([]api.Numbered[string], error) { return nil, nil })

	remindDoors = sync.OnceFunc(func() {
		persistence.Remind(doorLocks, func(l doorLock) []persistence.Reminder {
			if l.Seen.IsZero() {
				return nil
			}
			return []persistence.Reminder{{Name: "silent", Due: l.Seen.Add(2 * time.Minute)}}
		}, func(context.Context, persistence.Result[doorLock], persistence.Reminder) ([]doorEvent, error) {
			return []doorEvent{{}}, nil
		})
	})
)

func doorRoutes(n *holdfast.Node) http.Handler {
	m := api.New(n).Public()
	m.Logger = slog.New(slog.DiscardHandler)
	api.Socket(m, "GET /locks/{id}", api.SocketConfig[int, string, string]{
		Open: func(ctx context.Context, r sharding.Router, id string, _ api.Handshake) (int, error) {
			return connectDoor.Ask(ctx, r, id, struct{}{})
		},
		Send: doorOutbox,
		Receive: func(ctx context.Context, r sharding.Router, id string, _ int, _ string) (*string, error) {
			_, err := doorHeartbeat.Ask(ctx, r, id, time.Now())
			return new("ok"), err
		},
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Node", string(n.Self().ID))
		m.ServeHTTP(w, r)
	})
}

// doorFleet is a set of devices that send a heartbeat every 20 s, and reconnect after 1 to 5 s.
type doorFleet struct {
	*holdfasttest.Cluster

	registries []*prometheus.Registry

	mu        sync.Mutex
	connected int
	closes    []doorClose
}

// doorClose describes a connection that has closed. sent is the time of its message without a reply, or zero.
type doorClose struct {
	node, reason string
	sent         time.Time
}

func runDoorFleet(t *testing.T, seed uint64, maxSockets int, test func(f *doorFleet)) {
	remindDoors()
	var mu sync.Mutex
	var registries []*prometheus.Registry
	holdfasttest.Run(t, holdfasttest.Config{
		Runs: 1, Seed: seed, Entities: []sharding.Entity{doorLocks}, Handler: doorRoutes,
		Configure: func(_ int, c *holdfast.Config) {
			mu.Lock()
			defer mu.Unlock()
			registries = append(registries, prometheus.NewRegistry())
			c.Observe.NoMetrics, c.Observe.Registerer, c.Sockets.Max = false, registries[len(registries)-1], maxSockets
		},
	}, func(c *holdfasttest.Cluster) {
		mu.Lock()
		f := &doorFleet{Cluster: c, registries: slices.Clone(registries)}
		registries = nil
		mu.Unlock()
		test(f)
	})
}

// start connects devices over one minute.
func (f *doorFleet) start(devices int) (stop func()) {
	ctx, stop := context.WithCancel(f.Context())
	for i := range devices {
		f.Go(func(context.Context) {
			random := rand.New(rand.NewPCG(f.Seed(), uint64(i)))
			for delay := time.Duration(i) * time.Minute / time.Duration(devices); wait.Sleep(ctx, delay); {
				f.connect(ctx, i)
				delay = time.Second + time.Duration(random.Int64N(int64(4*time.Second)))
			}
		})
	}
	return stop
}

// connect runs one connection of a device.
func (f *doorFleet) connect(ctx context.Context, device int) {
	conn, resp, err := websocket.Dial(ctx, fmt.Sprint("ws://localhost/locks/", device), &websocket.DialOptions{HTTPClient: f.Client()}) //nolint:bodyclose // Dial does
	if err != nil {
		return
	}
	defer conn.CloseNow() //nolint:errcheck // it may be closed already

	f.mu.Lock()
	f.connected++
	f.mu.Unlock()
	closed := doorClose{node: resp.Header.Get("X-Node")}
	for idle := time.Duration(0); err == nil; idle = 20 * time.Second {
		closed.sent = time.Time{}
		sent := make(chan time.Time, 1)
		next := time.AfterFunc(idle, func() {
			sent <- time.Now()
			_ = conn.Write(ctx, websocket.MessageText, []byte("alive")) // the read fails too
		})
		_, _, err = conn.Read(ctx)
		if !next.Stop() {
			closed.sent = <-sent
		}
	}

	closed.reason = err.Error()
	if errors.As(err, new(websocket.CloseError)) {
		closed.reason = closed.reason[strings.LastIndex(closed.reason, "status"):]
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.connected--
	f.closes = append(f.closes, closed)
}

func (f *doorFleet) state() (connected int, closes []doorClose) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.connected, slices.Clone(f.closes)
}

// storeOperations returns the number of operations of the first nodes that count against the store's capacity.
func (f *doorFleet) storeOperations() (n float64) {
	counted := []string{"append", "read", "snapshot", "command"}
	for _, registry := range f.registries {
		families, err := registry.Gather()
		if err != nil {
			f.Fatal(err)
		}
		for _, family := range families {
			if family.GetName() != "holdfast_journal_operation_duration_seconds" {
				continue
			}
			for _, m := range family.GetMetric() {
				for _, label := range m.GetLabel() {
					if slices.Contains(counted, label.GetValue()) {
						n += float64(m.GetHistogram().GetSampleCount())
					}
				}
			}
		}
	}
	return n
}

// After one of three nodes has crashed, its devices are back within twice the time that the store's spare capacity
// needs for their loads, plus the failover and their own backoff. Other devices are disconnected only if the first
// loads delay a message beyond Mux.Timeout.
func TestFleetSurvivesCrash(t *testing.T) {
	const failover, backoff = 10 * time.Second, 5 * time.Second
	const operationsPerDevice = 3 // two reads load its entity, and one write records the connection
	cases := []struct{ devices, percent int }{{60, 10}, {600, 70}}
	if n := *fleetSize; n > 0 {
		cases = []struct{ devices, percent int }{{n, 10}, {n, 40}, {n, 70}, {10 * n, 10}, {10 * n, 40}, {10 * n, 70}}
	}

	for seed, tt := range cases {
		devices := tt.devices
		t.Run(fmt.Sprintf("%d devices at %d%%", devices, tt.percent), func(t *testing.T) {
			runDoorFleet(t, uint64(seed+1), 0, func(f *doorFleet) {
				defer f.start(devices)()
				time.Sleep(65 * time.Second)
				before := f.storeOperations()
				time.Sleep(time.Minute)
				normal := (f.storeOperations() - before) / 60
				capacity := int(normal*100/float64(tt.percent)) + 1
				f.Overload(capacity, time.Hour)
				time.Sleep(10 * time.Second)
				if connected, closes := f.state(); connected != devices || len(closes) > 0 {
					f.Fatalf("before the crash: got %d devices and the closes %v, want %d and none", connected, closes, devices)
				}

				victim, lost, crashed := string(f.Node(0).Self().ID), f.Node(0).Sockets().Len(), time.Now()
				limit := 2*time.Duration(float64(lost*operationsPerDevice)/(float64(capacity)-normal)*float64(time.Second)) + failover + backoff
				f.Kill(0)
				for connected := 0; connected < devices && time.Since(crashed) < 3*limit; connected, _ = f.state() {
					time.Sleep(time.Second)
				}

				took := time.Since(crashed)
				t.Logf("%.1f of %d operations per second: %d devices are back after %v; the limit is %v", normal, capacity, lost, took, limit.Round(time.Second))
				if took > limit {
					f.Errorf("the devices are back after %v, want at most %v", took, limit)
				}

				time.Sleep(time.Minute)
				_, closes := f.state()
				early := 0
				for _, c := range closes {
					// A message without an ID cannot be repeated if the crash has lost its reply.
					unknown := strings.Contains(c.reason, "lost (may have run)") && !c.sent.After(crashed.Add(10*time.Millisecond))
					late := tt.percent > 10 && strings.Contains(c.reason, "TryAgainLater") && c.sent.Sub(crashed) < limit*2/3
					if c.node != victim && !unknown && !late {
						f.Errorf("a surviving node has closed a socket: %s, for a message sent %v after the crash", c.reason, c.sent.Sub(crashed))
					} else if c.node != victim && unknown {
						t.Logf("a message was in flight during the crash: %s", c.reason)
					} else if c.node != victim {
						early++
					}
				}

				t.Logf("the surviving nodes have closed %d sockets of their %d devices", early, devices-lost)
				// At 70%, a surviving device can be closed once for a delayed message, and once more for its first message after
				// it has reconnected. More closes would mean that the devices feed the overload.
				if most := (devices - lost) * 2; early > most {
					f.Errorf("the surviving nodes have closed %d sockets because of delays, want at most %d", early, most)
				}
			})
		})
	}
}

// A rolling update leaves most sockets on the node that was replaced first. They move only if it is nearly full.
func TestFleetBalance(t *testing.T) {
	const devices = 150
	for name, maxSockets := range map[string]int{"nearly full": 80, "fits": 200} {
		t.Run(name, func(t *testing.T) {
			runDoorFleet(t, 1, maxSockets, func(f *doorFleet) {
				defer f.start(devices)()
				time.Sleep(65 * time.Second)
				for node := range 3 {
					f.Replace(node)
				}

				time.Sleep(30 * time.Second)
				counts := func() []int {
					return []int{f.Node(0).Sockets().Len(), f.Node(1).Sockets().Len(), f.Node(2).Sockets().Len()}
				}
				uneven := counts()
				_, earlier := f.state()
				if slices.Max(uneven) <= 72 {
					f.Fatalf("got %v sockets after the update, want an uneven fleet", uneven)
				}

				for range 150 {
					time.Sleep(time.Second)
					if connected, _ := f.state(); connected < devices*9/10 {
						f.Fatalf("got %d connected devices, want them to move slowly", connected)
					}
				}

				connected, closes := f.state()
				for i := 0; i < 60 && connected < devices; i++ { // the last ones may still be reconnecting
					time.Sleep(time.Second)
					connected, closes = f.state()
				}

				closes = closes[len(earlier):]
				t.Logf("%v became %v with %d reconnections", uneven, counts(), len(closes))
				if fits := maxSockets > devices; connected != devices || (fits && len(closes) > 0) || (!fits && slices.Max(counts()) > maxSockets*9/10) {
					f.Errorf("%v became %v with %d reconnections; the limit is %d", uneven, counts(), len(closes), maxSockets)
				}

				for _, c := range closes {
					if !strings.Contains(c.reason, "rebalance") {
						f.Errorf("got the close %s, want a request to reconnect", c.reason)
					}
				}
			})
		})
	}
}

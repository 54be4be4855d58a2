package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

// command is a message to a device. N counts the device's commands, and Serial counts all commands.
type command struct{ N, Serial int }

type device struct {
	Conn, Acked int
	Pending     []command
}

// event has exactly one of its fields.
type event struct {
	Connected bool `json:",omitempty"`
	Acked     int  `json:",omitempty"`
	Queued    int  `json:",omitempty"`
}

func (d device) apply(e event) device {
	switch {
	case e.Connected:
		d.Conn++
	case e.Queued > 0:
		d.Pending = append(slices.Clip(d.Pending), command{d.Acked + len(d.Pending) + 1, e.Queued})
	case e.Acked > d.Acked:
		d.Acked, d.Pending = e.Acked, d.Pending[e.Acked-d.Acked:]
	}
	return d
}

// stats are the measurements of one process.
type stats struct {
	// InUse is the size of the heap and the stacks, and Resident the resident set, in bytes.
	InUse, Resident int64
	// StoreCalls counts the reads and writes of streams, and the loads of entities.
	StoreCalls int64
	// Commits has the time at which each command was stored, by its serial number.
	Commits map[int]time.Time
}

func measureMemory() (s stats) {
	runtime.GC() // the second collection empties the pools
	debug.FreeOSMemory()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	var size, pages int64
	text, _ := os.ReadFile("/proc/self/statm") // only Linux has it
	_, _ = fmt.Sscan(string(text), &size, &pages)
	return stats{InUse: int64(m.HeapInuse + m.StackInuse), Resident: pages * int64(os.Getpagesize())}
}

// servePlain is the baseline: a handler that only reads, without state, authentication or pings.
func servePlain(addr string) error {
	m := http.NewServeMux()
	m.HandleFunc("GET /stats", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(measureMemory()) })
	m.HandleFunc("GET /devices/{id}", func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		for err == nil {
			_, _, err = conn.Read(r.Context())
		}
		_ = conn.CloseNow()
	})
	return http.ListenAndServe(addr, m)
}

type countedStore struct {
	*sqlite.Store

	calls atomic.Int64
}

// Append implements journal.Streams.
func (s *countedStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.calls.Add(int64(len(batch)))
	return s.Store.Append(ctx, batch)
}

// Read implements journal.Streams.
func (s *countedStore) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.calls.Add(1)
	return s.Store.Read(ctx, st, after, limit)
}

// newService returns the entity type of the devices, and a function that creates their routes.
func newService(store *countedStore) (sharding.Entity, func(*holdfast.Node) http.Handler) {
	devices := persistence.NewType("device", device.apply)
	devices.PassivateAfter = 20 * time.Second // shorter than the idle phase, which would reveal reloads
	change := persistence.Handle(devices, "change", func(_ device, e event) ([]event, error) { return []event{e}, nil }, func(d device) int { return d.Conn })
	errReplaced := sharding.Reject("replaced")
	outbox := persistence.Query(devices, "outbox", func(d device, conn int) (out []api.Numbered[command], _ error) {
		if conn != d.Conn {
			return nil, errReplaced
		}
		for _, c := range d.Pending {
			out = append(out, api.Numbered[command]{N: c.N, Message: c})
		}
		return out, nil
	})

	var mu sync.Mutex
	commits := map[int]time.Time{}
	persistence.Effect(devices, func(_ context.Context, _ persistence.Result[device], events []event) {
		mu.Lock()
		defer mu.Unlock()
		for _, e := range events {
			commits[e.Queued] = time.Now()
		}
	})

	return devices, func(n *holdfast.Node) http.Handler {
		m := api.New(n)
		m.Logger = slog.New(slog.DiscardHandler) // the clients count the failures
		m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "fleet"}, nil }
		api.HandleFunc(m, "POST /devices/{id}/{serial}", func(ctx context.Context, r sharding.Router, id string, serial int) (int, error) {
			return change.Ask(sharding.CommandID(ctx, fmt.Sprint(serial)), r, id, event{Queued: serial})
		})
		api.Socket(m, "GET /devices/{id}", api.SocketConfig[int, int, command]{
			Open: func(ctx context.Context, r sharding.Router, id string, _ api.Handshake) (int, error) {
				return change.Ask(ctx, r, id, event{Connected: true})
			},
			Send: outbox,
			Receive: func(ctx context.Context, r sharding.Router, id string, _, ack int) (*command, error) {
				_, err := change.Ask(ctx, r, id, event{Acked: ack})
				return nil, err
			},
		})
		m.HandleFunc("GET /stats", func(w http.ResponseWriter, _ *http.Request) {
			s := measureMemory()
			s.StoreCalls = store.calls.Load() + int64(n.Stats()["device"].Started)
			mu.Lock()
			s.Commits, commits = commits, map[int]time.Time{}
			mu.Unlock()
			_ = json.NewEncoder(w).Encode(s)
		})
		return m
	}
}

// serveNode runs a node until ctx is done. The first peer is its own management address.
func serveNode(ctx context.Context, file, addr string, peers []string) error {
	self, err := netip.ParseAddrPort(peers[0])
	if err != nil {
		return err
	}
	discovery, err := static.Parse(peers...)
	if err != nil {
		return err
	}

	store := &countedStore{}
	if store.Store, err = sqlite.Open(ctx, sqlite.Config{Path: file}); err != nil {
		return err
	}
	devices, routes := newService(store)
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "sockets", Entities: []sharding.Entity{devices}, Journal: store, HTTP: &holdfast.HTTP{Addr: addr, Handler: routes},
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
		Host:   self.Addr().String(), ClusterPort: -1, ManagementPort: int(self.Port()), Discovery: discovery, DrainIdle: time.Second,
		Bootstrap: bootstrap.Settings{RequiredContactPoints: len(peers), StableMargin: 100 * time.Millisecond},
	})
	if err != nil {
		return errors.Join(err, store.Close())
	}

	select {
	case <-ctx.Done():
	case <-node.Done():
	}
	return errors.Join(node.Err(), node.Shutdown(context.WithoutCancel(ctx)), store.Close())
}

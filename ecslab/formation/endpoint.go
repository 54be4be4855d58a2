package main

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/lab/api"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/findtest"
)

const (
	ecsCluster = "lab"
	ecsService = "bank"
)

// endpoint is the lab's ECS API, which tells each caller of other tasks for a while. It
// tells callers apart by their addresses.
type endpoint struct {
	mu    sync.Mutex
	tasks []string // addresses, the lowest first
	view  findtest.View
	seed  uint64
	until time.Time // from when on all are told everything
	calls []int     // of ListTasks, by caller
}

// reset begins a run.
func (e *endpoint) reset(tasks []string, view findtest.View, seed uint64, until time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.tasks, e.view, e.seed, e.until = tasks, view, seed, until
	e.calls = make([]int, len(tasks))
}

// listCount is how often the tasks were listed.
func (e *endpoint) listCount() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := 0
	for _, c := range e.calls {
		n += c
	}
	return n
}

// ServeHTTP implements http.Handler.
func (e *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	caller, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	lists := strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".ListTasks")
	api.New(platform{tells: e.snapshot(caller.Addr().Unmap().String(), lists)}).ServeHTTP(w, r)
}

// snapshot is what a caller is told now. It gets another view each time that it lists tasks.
func (e *endpoint) snapshot(host string, lists bool) *api.Snapshot {
	e.mu.Lock()
	defer e.mu.Unlock()
	visible := findtest.Everything(len(e.tasks))
	if caller := slices.Index(e.tasks, host); caller >= 0 {
		if lists {
			e.calls[caller]++
		}
		if time.Now().Before(e.until) {
			visible = e.view.Visible(e.seed, len(e.tasks), caller, e.calls[caller])
		}
	}

	s := &api.Snapshot{Region: "lab-1", Account: "000000000000", Cluster: ecsCluster, Service: api.Service{Name: ecsService}}
	for n, addr := range e.tasks {
		if visible[n] {
			s.Tasks = append(s.Tasks, api.Task{ID: fmt.Sprintf("%032x", n), Addr: netip.MustParseAddr(addr), LastStatus: "RUNNING", DesiredStatus: "RUNNING"})
		}
	}
	return s
}

// platform answers one request; nobody gives it orders.
type platform struct {
	api.Backend

	tells *api.Snapshot
}

// Snapshot implements api.Backend.
func (p platform) Snapshot(time.Duration) *api.Snapshot { return p.tells }

package scenario

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/wait"
)

type account struct{ Balance, Sequence int }

// balanced is a bank of three tasks behind a load balancer. Like ECS, it reports that it has settled regardless of the
// load balancer's state.
type balanced struct {
	// deadFor is how long a killed task receives connections, and unroutedFor how long its replacement does not.
	deadFor, unroutedFor time.Duration
	// onRequest may change the accounts.
	onRequest func()

	conns chan net.Conn

	mu              sync.Mutex
	killed, stopped time.Time
	dials, requests int
	accounts        map[string]account
	replies         map[string]*account // by key; nil for a rejection
}

func (*balanced) Name() string                  { return "balanced" }
func (*balanced) Settled(context.Context) error { return nil }
func (*balanced) Heal(context.Context) error    { return nil }

func (*balanced) Tasks(context.Context) ([]chaos.Task, error) {
	return []chaos.Task{{ID: "a", State: chaos.Running}, {ID: "b", State: chaos.Running}, {ID: "c", State: chaos.Running}}, nil
}

func (*balanced) Endpoints(context.Context) ([]chaos.Endpoint, error) {
	return []chaos.Endpoint{{Addr: "bank.test:9001"}}, nil
}

func (b *balanced) recordTime(at *time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	*at = time.Now()
	return nil
}

func (b *balanced) Stop(ctx context.Context, _ ...string) error {
	defer wait.Sleep(ctx, time.Second)
	return b.recordTime(&b.stopped)
}

func (b *balanced) Kill(context.Context, ...string) error { return b.recordTime(&b.killed) }
func (*balanced) Cut(context.Context, ...chaos.Way) error { return nil }
func (*balanced) Uncut(context.Context) error             { return nil }
func (*balanced) Addr() net.Addr                          { return &net.TCPAddr{} }

func (b *balanced) Accept() (net.Conn, error) {
	if conn, ok := <-b.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (b *balanced) Close() error {
	close(b.conns)
	return nil
}

func (b *balanced) dial(context.Context, string, string) (net.Conn, error) {
	b.mu.Lock()
	b.dials++
	refused := b.dials%3 == 0 && time.Since(b.killed) < b.deadFor
	b.mu.Unlock()
	if refused {
		return nil, syscall.ECONNREFUSED
	}

	client, server := net.Pipe()
	b.conns <- server
	return client, nil
}

func (b *balanced) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct{ Amount int }
	_ = json.NewDecoder(r.Body).Decode(&in)
	id, action, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/accounts/"), "/")
	if action == "withdraw" {
		in.Amount = -in.Amount
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	routed := 3
	if time.Since(b.killed) < b.unroutedFor {
		routed = 2
	}

	w.Header().Set("X-Bank-Node", fmt.Sprint(b.requests%routed))
	if b.onRequest != nil {
		b.onRequest()
	}

	a, key := b.accounts[id], r.Header.Get("Idempotency-Key")
	reply, repeated := b.replies[key]
	if action == "" {
		reply = &a
	} else if !repeated && a.Balance+in.Amount >= 0 {
		a = account{a.Balance + in.Amount, a.Sequence + 1}
		reply = &a
	}

	b.accounts[id], b.replies[key] = a, reply

	if reply == nil {
		http.Error(w, `{"code":"short-balance"}`, http.StatusConflict)
		return
	}
	_ = json.NewEncoder(w).Encode(reply)
}

// runFaults runs a scenario in virtual time.
func (b *balanced) runFaults(t *testing.T, cfg Config, kinds ...nemesis.Kind) (result *report.Result) {
	synctest.Test(t, func(t *testing.T) {
		b.conns, b.accounts, b.replies = make(chan net.Conn), map[string]account{}, map[string]*account{}
		server := &http.Server{Handler: b}
		go func() { _ = server.Serve(b) }()
		defer func() { _ = server.Shutdown(t.Context()) }()

		var err error
		if cfg.Target == nil {
			cfg.Target = b
		}
		cfg.Plan, _ = nemesis.Sequence(1, kinds...)
		cfg.Load.Dial, cfg.Load.Connections = b.dial, load.NewEach
		result, _, err = Run(t.Context(), cfg)
		if result == nil || (err == nil) != (result.Incomplete == "") {
			t.Fatalf("got %v and the result %+v, want them to agree", err, result)
		}
	})
	return result
}

var lightLoad = load.Config{Rate: 20, Accounts: 50}

// The connections that a killed task refuses must not count against the next fault.
func TestStopAfterKill(t *testing.T) {
	b := &balanced{deadFor: 10 * time.Second}
	r := b.runFaults(t, Config{Load: lightLoad}, nemesis.Kill, nemesis.StopOne)
	if !r.Sound() || r.Incomplete != "" || r.Faults[0].Failed == 0 {
		t.Errorf("want a pass with failed requests during the kill; got %s", r.Text())
	}
}

func TestFaultWaitsForRouting(t *testing.T) {
	b := &balanced{unroutedFor: 15 * time.Second}
	b.runFaults(t, Config{Load: lightLoad, Remote: true}, nemesis.Kill, nemesis.StopOne)
	if got := b.stopped.Sub(b.killed); got < b.unroutedFor || got > 2*b.unroutedFor {
		t.Errorf("the stop came %v after the kill, want soon after %v", got, b.unroutedFor)
	}
}

// With this many accounts, the load uses none twice, so only the final reads can reveal the loss.
func TestLossOfLastWrite(t *testing.T) {
	b := &balanced{}
	b.onRequest = func() {
		if b.requests == 20 {
			clear(b.accounts)
		}
	}
	if r := b.runFaults(t, Config{Load: load.Config{Rate: 20, Accounts: 1 << 30}}, nemesis.Kill); r.Sound() {
		t.Errorf("want violations; got %s", r.Text())
	}
}

func TestIncompleteRuns(t *testing.T) {
	for want, r := range map[string]*report.Result{
		"needs more tasks or zones":      new(balanced).runFaults(t, Config{Load: lightLoad}, nemesis.CutZone),
		"no withdraw has succeeded":      new(balanced).runFaults(t, Config{Load: load.Config{Rate: 20, Only: load.Deposit}}, nemesis.Kill),
		"has not recovered from fault 1": (&balanced{deadFor: time.Hour}).runFaults(t, Config{Load: load.Config{Rate: 1}}, nemesis.Kill, nemesis.StopOne),
	} {
		if !r.Sound() || !strings.Contains(r.Incomplete, want) {
			t.Errorf("want no violation, and the reason %q; got %s", want, r.Text())
		}
	}
}

func TestFaultWithoutLoad(t *testing.T) {
	fault := nemesis.Fault{N: 1, Kind: nemesis.Kill}
	done := []report.Fault{{Done: nemesis.Done{Fault: fault, From: time.Minute, To: 2 * time.Minute}}}
	records := []load.Record{{Done: time.Second}, {Sent: time.Hour, Done: time.Hour}}
	if err := checkCoverage(nemesis.Plan{Faults: []nemesis.Fault{fault}}, done, records); err == nil {
		t.Error("got no error, although no request overlaps the fault")
	}
}

// logging replaces all of its tasks when their logs block, if it is fragile.
type logging struct {
	balanced

	fragile, replaced bool
}

func (*logging) UnblockLogs(context.Context) error { return nil }

func (l *logging) BlockLogs(context.Context, ...string) error {
	l.replaced = l.fragile
	return nil
}

func (l *logging) Tasks(ctx context.Context) ([]chaos.Task, error) {
	if l.replaced {
		return []chaos.Task{{ID: "new", State: chaos.Running}}, nil
	}
	return l.balanced.Tasks(ctx)
}

func TestExitWhileLogsBlock(t *testing.T) {
	for _, fragile := range []bool{false, true} {
		l := &logging{fragile: fragile}
		if r := l.runFaults(t, Config{Target: l, Load: lightLoad}, nemesis.BlockLogs); r.Sound() == fragile || r.Incomplete != "" {
			t.Errorf("fragile=%v: got %s", fragile, r.Text())
		}
	}
}

// This bank acknowledges transfers without moving any money. The final balances reveal that without the store.
func TestLostTransfersWithoutStore(t *testing.T) {
	r := new(balanced).runFaults(t, Config{Load: load.Config{Rate: 20, Accounts: 50, Transfers: true}}, nemesis.Kill)
	if r.Sound() || !strings.Contains(r.Text(), "money conserved") {
		t.Errorf("want violations of the balances; got %s", r.Text())
	}
}

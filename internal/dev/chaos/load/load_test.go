package load

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// one is a target with some addresses.
type one struct{ endpoints []chaos.Endpoint }

func (one) Name() string                                          { return "one" }
func (one) Tasks(context.Context) ([]chaos.Task, error)           { return nil, nil }
func (o one) Endpoints(context.Context) ([]chaos.Endpoint, error) { return o.endpoints, nil }
func (one) Settled(context.Context) error                         { return nil }
func (one) Heal(context.Context) error                            { return nil }

func newLoad(t *testing.T, handler http.HandlerFunc, change func(*Config)) *Load {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	cfg := Config{Target: one{[]chaos.Endpoint{{Addr: strings.TrimPrefix(server.URL, "http://"), Task: "a"}}}, Seed: 7}
	if change != nil {
		change(&cfg)
	}
	l, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestRequestIsClassifiedAsClientSeesIt(t *testing.T) {
	slowtest.Skip(t)
	hang := func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // else the server does not see the client go
		<-r.Context().Done()
	}
	drop := func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // a connection that is closed with something unread is reset
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_ = conn.Close()
		}
	}
	says := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}
	tests := []struct {
		name    string
		handler http.HandlerFunc
		timeout time.Duration
		want    Record
	}{
		{"success", says(200, `{"balance":12,"sequence":3}`), 0, Record{Class: OK, Status: 200, Balance: 12, Sequence: 3}},
		{"a refusal by the rules", says(400, `{"code":"short-balance"}`), 0, Record{Class: Refused, Status: 400, Error: "400 short-balance"}},
		{"not run", says(503, `{"code":"unavailable"}`), 0, Record{Class: Failed, Status: 503, Error: "503 unavailable"}},
		{"may have run", says(504, `{"code":"timeout","mayHaveRun":true}`), 0, Record{Class: Unknown, Status: 504, Error: "504 timeout"}},
		{"no problem at all", says(502, `<html>`), 0, Record{Class: Unknown, Status: 502, Error: "status 502 with a body that is not JSON"}},
		{"no answer", hang, time.Second, Record{Class: Unknown, Error: "timeout"}},
		{"the connection ends", drop, 0, Record{Class: Unknown, Error: "connection ended"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newLoad(t, tt.handler, func(c *Config) { c.Timeout = tt.timeout })
			if err := l.refreshEndpoints(t.Context()); err != nil {
				t.Fatal(err)
			}
			got := l.sendOnce(t.Context(), 1, 0, request{kind: Deposit, account: "5", amount: 2, key: "k"}, false, l.pickEndpoint(0))
			if got.Class != tt.want.Class || got.Status != tt.want.Status || got.Error != tt.want.Error || got.Balance != tt.want.Balance || got.Sequence != tt.want.Sequence || got.By != "a" {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}

	t.Run("nobody listens", func(t *testing.T) {
		if runtime.GOOS == "windows" {
			t.Skip("refused connections are not recognized on Windows")
		}
		server := httptest.NewServer(http.NotFoundHandler())
		addr := strings.TrimPrefix(server.URL, "http://")
		server.Close()
		l := newLoad(t, says(200, ""), func(c *Config) { c.Target = one{[]chaos.Endpoint{{Addr: addr}}} })
		if err := l.refreshEndpoints(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := l.sendOnce(t.Context(), 1, 0, request{kind: Read, account: "5"}, true, l.pickEndpoint(0)); got.Class != Failed || got.Error != "connection refused" {
			t.Errorf("got %+v, want a failed record: connection refused", got)
		}
	})
}

func TestEndpointsKeptWithoutHealthResponses(t *testing.T) {
	health := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	a, b := chaos.Endpoint{Addr: "a", Health: health.URL}, chaos.Endpoint{Addr: "b", Health: "http://127.0.0.1:1"} // nobody listens
	l := newLoad(t, http.NotFound, func(c *Config) { c.Target = one{[]chaos.Endpoint{a, b}} })
	want := func(what string, n int) {
		t.Helper()
		if err := l.refreshEndpoints(t.Context()); err != nil || len(l.ready) != n {
			t.Errorf("%s: got %d endpoints and %v, want %d", what, len(l.ready), err, n)
		}
	}
	want("one is healthy", 1)
	health.Close()
	want("nobody answers", 1)
}

// A transport would send what it may repeat once more by itself when a kept
// connection ends under it, and nobody would see that a request has failed.
func TestTransportDoesNotResendRequests(t *testing.T) {
	var served, dropped atomic.Int64
	l := newLoad(t, func(w http.ResponseWriter, r *http.Request) {
		if served.Add(1)%2 == 1 {
			_, _ = io.WriteString(w, `{}`)
			return
		}
		dropped.Add(1)
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_ = conn.Close()
		}
	}, nil)
	if err := l.refreshEndpoints(t.Context()); err != nil {
		t.Fatal(err)
	}

	failed := int64(0)
	for i := range 20 {
		q := request{kind: Read, account: "1"}
		if i%4 > 1 {
			q = request{kind: Withdraw, account: "1", amount: 1, key: "k"}
		}
		if r := l.sendOnce(t.Context(), i, 0, q, true, l.pickEndpoint(0)); r.Class != OK {
			failed++
		}
	}

	if served.Load() != 20 || failed != dropped.Load() {
		t.Errorf("got %d requests and %d failures, want 20 and %d", served.Load(), failed, dropped.Load())
	}
}

func TestLoadContinuesWhileServiceStalls(t *testing.T) {
	asked, release := make(chan struct{}, 2), make(chan struct{})
	l := newLoad(t, func(w http.ResponseWriter, r *http.Request) {
		select {
		case asked <- struct{}{}:
		default:
		}
		<-release
		_, _ = io.WriteString(w, `{"balance":1,"sequence":1}`)
	}, func(c *Config) { c.Rate, c.Timeout = 200, time.Minute })
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- l.Run(ctx) }()
	for range 2 { // the load does not wait for the first answer
		<-asked
	}

	close(release)
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}

	all := l.Records()
	if len(all) < 2 {
		t.Fatalf("got %d records, want one of each request", len(all))
	}
	for _, r := range all {
		if r.Class != OK || r.Latency() < r.Done-r.Sent {
			t.Errorf("got %+v, want ok, and a latency from when it was due", r)
		}
	}
}

func TestSeedDeterminesRequests(t *testing.T) {
	l := newLoad(t, http.NotFound, func(c *Config) { c.Transfers = true })
	m := newLoad(t, http.NotFound, func(c *Config) { c.Transfers = true })
	m.run = l.run
	kinds := map[Kind]int{}
	for n := range 1000 {
		a, b := l.drawRequest(n), m.drawRequest(n)
		if a != b {
			t.Fatalf("request %d: got %+v and %+v, want the same", n, a, b)
		}
		if a.kind == Transfer && a.to == a.account {
			t.Fatalf("request %d moves money from an account to itself", n)
		}
		if a.kind == Transfer && (isExcludedFromTransfers(a.account) || isExcludedFromTransfers(a.to)) {
			t.Fatalf("request %d moves money from %s to %s: one of them has no part in transfers", n, a.account, a.to)
		}
		kinds[a.kind]++
	}

	for _, k := range []Kind{Deposit, Withdraw, Read, Transfer} {
		if kinds[k] == 0 {
			t.Errorf("there is no %s among 1000 requests", k)
		}
	}
}

func TestRecordsAreReadAsTheyWereWritten(t *testing.T) {
	var b strings.Builder
	want := []Record{{N: 1, Kind: Read, Account: "7", Class: OK, Due: 5}, {N: 2, Kind: Deposit, Account: "8", Key: "k", Amount: 3, Class: Unknown, Error: "timeout"}}
	if err := Write(&b, want); err != nil {
		t.Fatal(err)
	}
	got, err := ReadRecords(strings.NewReader(b.String()))
	if err != nil || len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestConfigReportsAllErrors(t *testing.T) {
	_, err := New(Config{Rate: -1, Accounts: 1, Timeout: -1, Connections: "some", Retries: -1})
	for _, want := range []string{"Target", "Rate", "Accounts", "Timeout", "Connections", "Retries"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to name %s", err, want)
		}
	}
}

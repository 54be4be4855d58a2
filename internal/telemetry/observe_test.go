package telemetry_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/call/calltrace"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/telemetry"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

func tracing(t *testing.T) (*telemetry.Tracing, *sdk.TracerProvider, *tracetest.InMemoryExporter) {
	t.Helper()
	spans := tracetest.NewInMemoryExporter()
	provider := sdk.NewTracerProvider(sdk.WithSyncer(spans))
	tr, err := telemetry.NewTracing(provider)
	if err != nil {
		t.Fatal(err)
	}
	return tr, provider, spans
}

func metrics(t *testing.T) (*telemetry.Metrics, func() string) {
	t.Helper()
	m, err := telemetry.NewMetrics(telemetry.MetricsConfig{Cluster: "test", Node: "n1", Zone: "a", AppVersion: "7"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return m, func() string {
		rec := httptest.NewRecorder()
		m.Handler().ServeHTTP(rec, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", http.NoBody))
		return rec.Body.String()
	}
}

func wantLines(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, want := range lines {
		if !strings.Contains(text, want) {
			t.Errorf("got no %q in\n%s", want, text)
		}
	}
}

func TestRequestsAreMeasuredAndTraced(t *testing.T) {
	tr, _, spans := tracing(t)
	m, read := metrics(t)
	h := telemetry.HTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/bad" {
			w.WriteHeader(http.StatusBadGateway)
		}
		_, _ = io.WriteString(w, "ok")
		if f, ok := w.(http.Flusher); ok {
			f.Flush()
		}
	}), m, tr)
	for _, path := range []string{"/good", "/bad"} {
		r := httptest.NewRequestWithContext(t.Context(), "BREW", path, http.NoBody)
		r.Header.Set("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
		h.ServeHTTP(httptest.NewRecorder(), r)
	}

	wantLines(t, read(), `http_server_request_duration_seconds_count{http_request_method="_OTHER",http_response_status_code="200",url_scheme="http"} 1`,
		`http_server_request_duration_seconds_count{http_request_method="_OTHER",http_response_status_code="502",url_scheme="http"} 1`,
		`target_info{cloud_availability_zone="a",service_instance_id="n1",service_name="test",service_version="7"} 1`)
	got := spans.GetSpans()
	if len(got) != 2 || got[0].SpanContext.TraceID().String() != "0af7651916cd43dd8448eb211c80319c" || got[0].Parent.SpanID().String() != "b7ad6b7169203331" {
		t.Fatalf("got %+v, want two spans below the client's", got)
	}
	if got[0].Status.Code == codes.Error || got[1].Status.Code != codes.Error {
		t.Errorf("got statuses %v and %v, want the second to be an error", got[0].Status, got[1].Status)
	}
	if h := http.NotFoundHandler(); telemetry.HTTP(h, nil, nil) == nil {
		t.Error("got no handler")
	}
}

func TestRequestsHaveTheRouteOfTheMux(t *testing.T) {
	tr, _, spans := tracing(t)
	m, read := metrics(t)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /rooms/{id}", func(http.ResponseWriter, *http.Request) {})
	for _, path := range []string{"/rooms/a", "/rooms/b", "/nothing"} {
		telemetry.HTTP(mux, m, tr).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
	}
	wantLines(t, read(), `http_server_request_duration_seconds_count{http_request_method="GET",http_response_status_code="200",http_route="/rooms/{id}",url_scheme="http"} 2`,
		`http_server_request_duration_seconds_count{http_request_method="GET",http_response_status_code="404",url_scheme="http"} 1`)
	if got := spans.GetSpans(); got[0].Name != "GET /rooms/{id}" || got[2].Name != "GET" {
		t.Errorf("got spans %q and %q, want the first with its route", got[0].Name, got[2].Name)
	}
}

// TestStreamIsTimedUntilResponseStarts: it lasts as long as its client stays.
func TestStreamIsTimedUntilResponseStarts(t *testing.T) {
	m, read := metrics(t)
	synctest.Test(t, func(t *testing.T) {
		telemetry.HTTP(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(2 * time.Second)
			w.Header().Set("Content-Type", "text/event-stream")
			w.WriteHeader(http.StatusOK)
			time.Sleep(time.Hour)
		}), m, nil).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
	})
	wantLines(t, read(), `http_server_request_duration_seconds_sum{http_request_method="GET",http_response_status_code="200",url_scheme="http"} 2`)
}

// TestObservedStoreKeepsStoreContract runs the conformance suite on a store that is measured and traced.
func TestObservedStoreKeepsStoreContract(t *testing.T) {
	slowtest.Skip(t)
	tr, _, _ := tracing(t)
	m, read := metrics(t)
	m.Types("account")
	m.Watch(telemetry.Sources{})
	journaltest.Run(t, func(*testing.T) journaltest.Open {
		s := telemetry.Journal(memory.New(), m, tr)
		return func(*testing.T) journal.Journal { return s }
	})
	wantLines(t, read(), `holdfast_journal_operation_duration_seconds_count{db_operation_name="append",holdfast_outcome="fenced"}`,
		`holdfast_journal_operation_duration_seconds_count{db_operation_name="append",holdfast_outcome="conflict"}`,
		`holdfast_journal_operation_duration_seconds_count{db_operation_name="append",holdfast_outcome="duplicate"}`,
		`holdfast_journal_operation_duration_seconds_count{db_operation_name="claim",holdfast_outcome="ok"}`)
}

func TestGroupCommitsAreCounted(t *testing.T) {
	m, read := metrics(t)
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "j")})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // nothing to keep

	m.Watch(telemetry.Sources{Journal: store})
	shard := journal.Shard{Type: "account"}
	token, err := store.Claim(t.Context(), shard, 1, 1, "n1")
	if err != nil {
		t.Fatal(err)
	}

	var batch []journal.Append
	for _, id := range []string{"a", "b", "c"} {
		batch = append(batch, journal.Append{Stream: journal.Stream{Shard: shard, ID: id}, Token: token, Events: []journal.Event{{Type: "x", Version: 1}}})
	}
	for _, r := range store.Append(t.Context(), batch) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	wantLines(t, read(), "holdfast_journal_commits_total 1\n", "holdfast_journal_appends_total 3\n")
}

func TestOnlySampledCallsAreFollowed(t *testing.T) {
	tr, provider, spans := tracing(t)
	call := calltrace.Call{Type: "account", ID: "a", Method: "deposit", Shard: 3}
	if got := tr.Call(t.Context(), call); got != nil {
		t.Errorf("got %v for a call that nobody traces, want nil", got)
	}

	ctx, root := provider.Tracer("test").Start(t.Context(), "request")
	c := tr.Call(ctx, call)
	c.Waits("an owner")
	first := c.Sent("n1", 1, 7)
	c.Refused()
	second := c.Sent("n2", 1, 8)
	inner, end := tr.Execute(t.Context(), second, calltrace.Execution{Call: call, Epoch: 8})
	telemetry.Journal(memory.New(), nil, tr).Append(inner, []journal.Append{{Stream: journal.Stream{Shard: journal.Shard{Type: "account"}, ID: "a"}}})
	end(&sharding.Error{Code: sharding.Rejected})
	c.Ended(&sharding.Error{Code: sharding.Timeout, Err: errors.New("late")})
	if here := c.Here(); here.Parent == "" || here.Parent == second.Parent {
		t.Errorf("got %q for a call that this node's entity runs, want the context of the call", here.Parent)
	}

	c.Sent("n3", 1, 9) // whoever comes late changes nothing
	root.End()
	if first.Parent == "" || first.Parent == second.Parent {
		t.Errorf("got %q and %q, want a context for each attempt", first.Parent, second.Parent)
	}

	var names []string
	for _, s := range spans.GetSpans() {
		names = append(names, s.Name+":"+s.Status.Code.String())
	}
	want := "wait:Unset send:Unset append:Error account/deposit:Unset send:Unset ask account/deposit:Error request:Unset"
	if got := strings.Join(names, " "); got != want {
		t.Errorf("got spans %s, want %s", got, want)
	}
	if _, err := telemetry.NewTracing(nil); err == nil {
		t.Error("got a tracing without a provider")
	}
}

func TestLogLinesNameTheirTrace(t *testing.T) {
	_, provider, _ := tracing(t)
	var b bytes.Buffer
	log := slog.New(observe.LogHandler(slog.NewTextHandler(&b, nil))).With(slog.String("node", "n1")).WithGroup("g")
	log.InfoContext(t.Context(), "outside")
	if strings.Contains(b.String(), "trace_id") {
		t.Errorf("got %s, want no trace", b.String())
	}
	ctx, span := provider.Tracer("test").Start(t.Context(), "request")
	defer span.End()
	log.InfoContext(ctx, "inside")
	if want := "trace_id=" + span.SpanContext().TraceID().String(); !strings.Contains(b.String(), want) {
		t.Errorf("got %s, want %s", b.String(), want)
	}
}

func TestLaneEventsAreCounted(t *testing.T) {
	m, read := metrics(t)
	m.Watch(telemetry.Sources{})
	told := 0
	e := m.Remote(remote.Events{LaneUp: func(_ member.Node, _ remote.Class) { told++ }})
	e.LaneUp(member.Node{}, remote.Data)
	e.LaneUp(member.Node{}, remote.Data)
	e.LaneDown(member.Node{}, remote.Data, errors.New("gone"))
	e.TellsLost(member.Node{}, remote.Control, 3)
	e.RepliesLost(member.Node{}, remote.Data, 2)
	e.HelloRefused("addr", "other-cluster")
	e.Garbage("addr")
	e.Overload("addr")
	if told != 2 {
		t.Errorf("got %d calls of the next hook, want 2", told)
	}

	wantLines(t, read(), `holdfast_lanes{holdfast_lane_class="data"} 1`, `holdfast_lane_failures_total{holdfast_lane_class="data"} 1`,
		`holdfast_lane_tells_lost_total{holdfast_lane_class="control"} 3`, `holdfast_lane_replies_lost_total{holdfast_lane_class="data"} 2`,
		`holdfast_connections_refused_total{holdfast_outcome="garbage"} 1`)
}

package holdfast

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/logtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// purse is a small durable entity.
type (
	purse struct{ Coins int }
	paid  struct{ Coins int }
)

func (p purse) Apply(e paid) purse { return purse{p.Coins + e.Coins} }

func (p purse) Pay(n int) ([]paid, error) {
	if n <= 0 {
		return nil, sharding.Reject("nothing-to-pay")
	}
	return []paid{{n}}, nil
}

func (p purse) Count() int { return p.Coins }

func newPurses() (*persistence.Type[purse, paid], sharding.Method[int, int]) {
	t := persistence.NewType("purse", purse.Apply)
	return t, persistence.Handle(t, "pay", purse.Pay, purse.Count)
}

// payHandler pays one coin into the purse that the path names.
func payHandler(pay sharding.Method[int, int], log *slog.Logger) func(*Node) http.Handler {
	return func(n *Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			coins, err := pay.Ask(r.Context(), n, strings.TrimPrefix(r.URL.Path, "/"), 1)
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
			log.InfoContext(r.Context(), "paid")
			_, _ = fmt.Fprint(w, coins)
		})
	}
}

func fetch(t *testing.T, c *http.Client, method, url string, header ...string) (int, string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i+1 < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	return do(t, c, req)
}

func do(t *testing.T, c *http.Client, req *http.Request) (int, string) {
	t.Helper()
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // read
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// TestEveryMetricIsAtARunningNode compares /metrics of a node that has worked with the
// catalog, the dashboard and the alerts.
func TestEveryMetricIsAtARunningNode(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	purses, pay := newPurses()
	persistence.Effect(purses, func(context.Context, persistence.Result[purse], []paid) {}) // only such types count missed effects
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "journal.sqlite")})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = store.Close() }) // after the node
	cfg := alone()
	cfg.Timing, cfg.Shutdown = patienttest.Timing(), patienttest.Shutdown()
	idle := workflow.New("idle", func(context.Context, *workflow.Run, int) (int, error) { return 0, nil })
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view.sqlite"))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = db.Close() })
	view := projection.New(projection.Config[paid, *sql.Tx]{
		Name: "payments", Source: purses, View: projection.SQLite(db),
		Handle: func(context.Context, *sql.Tx, projection.Envelope[paid]) error { return nil },
	})
	reaction := projection.React("declining", purses, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[paid]) error { return sharding.Reject("no") })
	cache := sharding.NewType[int]("cache")
	cache.Shards = 1
	sharding.Query(cache, "get", func(n int, _ struct{}) (int, error) { return n, nil })
	cfg.Entities, cfg.Journal = []sharding.Entity{purses, idle, view, reaction, cache}, store
	cfg.HTTP = &HTTP{Addr: "127.0.0.1:0", Handler: payHandler(pay, cfg.Logger)}
	n := mustStart(t.Context(), t, cfg)
	for i := range 20 {
		if status, body := fetch(t, http.DefaultClient, http.MethodPost, fmt.Sprintf("http://%s/p%d", n.APIAddr(), i)); status != http.StatusOK {
			t.Fatalf("got %d %s", status, body)
		}
	}

	if _, err := pay.Ask(t.Context(), n, "p", -1); err == nil {
		t.Fatal("got no refusal")
	}
	// A move happens to two nodes; what its hooks feed is told them here.
	n.metrics.Sharding(sharding.Events{}).ShardStopped(placement.Key{Type: "purse"}, 1, sharding.ShardStop{Took: 3 * time.Millisecond, Barriers: time.Millisecond})
	n.metrics.SocketMessage("/rooms/{id}", "ok", time.Millisecond) // package api tests their sources
	n.metrics.SocketClosed("/rooms/{id}", 1000)
	n.metrics.SocketRejected("/rooms/{id}", "memory")

	var text string
	waittest.Until(t, "the view and the reaction run", func() bool {
		_, text = fetch(t, http.DefaultClient, http.MethodGet, "http://"+n.ManagementAddr()+"/metrics")
		return strings.Contains(text, `holdfast_reaction_rejections_total{holdfast_view="declining"} 20`)
	})
	for _, want := range []string{
		`holdfast_asks_total{holdfast_entity_type="purse",holdfast_outcome="ok"} 20`,
		`holdfast_asks_total{holdfast_entity_type="purse",holdfast_outcome="rejected"} 1`,
		`holdfast_ask_duration_seconds_count{holdfast_entity_type="purse"} 21`,
		`holdfast_entities{holdfast_entity_type="purse"} 21`,
		`holdfast_members{holdfast_member_status="up"} 1`,
		`http_server_request_duration_seconds_count{http_request_method="POST",http_response_status_code="200",url_scheme="http"} 20`,
		`holdfast_ready 1`, `holdfast_draining 0`, `holdfast_leader 1`,
		"holdfast_generation " + strconv.FormatFloat(float64(n.View().Generation), 'g', -1, 64),
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("got no line %q", want)
		}
	}

	_, appends, _ := strings.Cut(text, `holdfast_journal_operation_duration_seconds_count{db_operation_name="append",holdfast_outcome="ok"} `)
	appends, _, _ = strings.Cut(appends, "\n")
	if got, _ := strconv.Atoi(appends); got <= 20 { // the reaction stores its positions, too
		t.Errorf("got %q appends, want more than 20", appends)
	}

	there := map[string]bool{}
	for line := range strings.SplitSeq(text, "\n") {
		if name, ok := strings.CutPrefix(line, "# TYPE "); ok {
			name, _, _ = strings.Cut(name, " ")
			there[name] = true
		}
	}

	var known []string
	for _, m := range observe.Catalog() {
		known = append(known, m.Prometheus())
		if !there[m.Prometheus()] {
			t.Errorf("metric %s of the catalog is not at /metrics as %s", m.Name, m.Prometheus())
		}
	}

	for name := range there {
		if (strings.HasPrefix(name, "holdfast_") || strings.HasPrefix(name, "http_")) && !slices.Contains(known, name) {
			t.Errorf("metric %s is at /metrics and not in the catalog", name)
		}
	}

	for _, file := range []string{"grafana-dashboard.json", "alerts.yaml"} {
		used := metricsOf(t, filepath.Join("deploy", "observability", file))
		if len(used) == 0 {
			t.Errorf("%s: got no metric in it", file)
		}
		for _, name := range used {
			base := name
			for _, suffix := range []string{"_bucket", "_count", "_sum"} {
				if cut, ok := strings.CutSuffix(name, suffix); ok && there[cut] {
					base = cut
				}
			}
			if !there[base] {
				t.Errorf("%s uses %s, which is not at /metrics", file, name)
			}
		}
	}
}

// metricsOf returns the names of metrics in the expressions of a file.
func metricsOf(t *testing.T, path string) []string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	var names []string
	expr := regexp.MustCompile(`"expr": (.*)`)
	if strings.HasSuffix(path, ".yaml") { // expressions of several lines: look at all
		expr = regexp.MustCompile(`(?s)(.*)`)
	}

	name := regexp.MustCompile(`\b((?:holdfast|http_server|go|process)_[a-z_]+)\b`)
	label := regexp.MustCompile(`\{[^}]*\}|\$labels\.\w+|by ?\([^)]*\)|without ?\([^)]*\)|on ?\([^)]*\)`)
	for _, m := range expr.FindAllSubmatch(data, -1) {
		for _, f := range name.FindAllString(label.ReplaceAllString(string(m[1]), ""), -1) {
			if !slices.Contains(names, f) {
				names = append(names, f)
			}
		}
	}
	return names
}

func TestWithoutMetricsThereAreNone(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		cfg := alone()
		cfg.Observe.NoMetrics = true
		n := mustStart(l.On(t.Context()), t, cfg)
		if status, _ := fetch(t, l.Client(), http.MethodGet, "http://"+n.ManagementAddr()+"/metrics"); status != http.StatusNotFound {
			t.Errorf("got %d, want 404", status)
		}
		if own, err := n.MeterProvider().Meter("bank").Int64Counter("bank.visits"); err != nil {
			t.Error(err)
		} else {
			own.Add(t.Context(), 1) // counts for nobody, and does not fail
		}
	})
}

// traced is a node's tracing that remembers its spans.
func traced(t *testing.T, spans *tracetest.InMemoryExporter, name string) *observe.Tracing {
	t.Helper()
	provider := sdk.NewTracerProvider(sdk.WithSyncer(namedExporter{spans, name}), sdk.WithSampler(sdk.ParentBased(sdk.NeverSample())))
	tracing, err := observe.NewTracing(provider)
	if err != nil {
		t.Fatal(err)
	}
	return tracing
}

// namedExporter notes which node a span is of.
type namedExporter struct {
	*tracetest.InMemoryExporter

	node string
}

// ExportSpans implements sdk.SpanExporter.
func (e namedExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	stubs := tracetest.SpanStubsFromReadOnlySpans(spans)
	for i := range stubs {
		stubs[i].Attributes = append(stubs[i].Attributes, attribute.String("test.node", e.node))
	}
	return e.InMemoryExporter.ExportSpans(ctx, stubs.Snapshots())
}

// TestTraceFollowsCommandAcrossHandoff sends traced requests through one node to
// entities of another, which leaves: one of them must be seen to be sent, to wait for
// the move, and to be executed and stored where the shard is then.
func TestTraceFollowsCommandAcrossHandoff(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		spans := tracetest.NewInMemoryExporter()
		var log logtest.Buffer
		i := 0
		moving := make(chan string, 200) // the purses that are leaving node 1
		nodes := startThree(t, l, func(c *Config) {
			purses, p := newPurses()
			if i == 1 {
				persistence.OnStop(purses, func(_ context.Context, r persistence.Result[purse]) {
					moving <- r.ID
					time.Sleep(20 * time.Millisecond) // the request arrives during the move
				})
			}
			c.Entities = []sharding.Entity{purses}
			c.Logger = slog.New(slog.NewJSONHandler(&log, nil))
			c.Observe.Tracing = traced(t, spans, fmt.Sprintf("node-%d", i))
			c.DrainIdle = 10 * time.Millisecond
			c.HTTP = &HTTP{Addr: "127.0.0.1:0", Handler: payHandler(p, slog.New(observe.LogHandler(slog.NewJSONHandler(&log, nil))))}
			i++
		})
		defer func() {
			for _, n := range nodes {
				_ = n.Shutdown(context.Background())
			}
		}()

		front := nodes[0]
		var load sync.WaitGroup
		request := func(k int) {
			trace := fmt.Sprintf("00-%032x-%016x-01", k+1, k+1)
			if status, body := fetch(t, l.Client(), http.MethodPost, fmt.Sprintf("http://%s/p%d", front.APIAddr(), k%200), "traceparent", trace); status != http.StatusOK {
				t.Errorf("got %d %s", status, body)
			}
		}
		for k := range 200 { // all purses in memory
			request(k)
		}

		load.Go(func() {
			for id := range moving {
				k, _ := strconv.Atoi(strings.TrimPrefix(id, "p"))
				load.Go(func() { request(200 + k) })
			}
		})
		for _, n := range nodes[1:] {
			if err := n.Shutdown(t.Context()); err != nil {
				t.Error(err)
			}
		}

		close(moving)
		load.Wait()

		byTrace := map[string][]tracetest.SpanStub{}
		for _, s := range spans.GetSpans() {
			id := s.SpanContext.TraceID().String()
			byTrace[id] = append(byTrace[id], s)
		}

		var found []tracetest.SpanStub
		for _, trace := range byTrace {
			if names := spanNames(trace); slices.Contains(names, "wait") && count(names, "send") >= 1 && slices.Contains(names, "purse/pay") && slices.Contains(names, "append") {
				if found == nil || len(trace) > len(found) {
					found = trace
				}
			}
		}

		if found == nil {
			t.Fatalf("of %d traces none shows a command that waited for a move and was executed", len(byTrace))
		}
		checkTree(t, found)
		t.Logf("the trace of one command:\n%s", printTrace(found))
		// An earlier one, before anything moved, through another node.
		remote := false
		for _, trace := range byTrace {
			nodesOf := map[string]bool{}
			for _, s := range trace {
				nodesOf[attr(s, "test.node")] = true
			}
			remote = remote || len(nodesOf) > 1
			checkTree(t, trace)
		}

		if !remote {
			t.Error("no trace goes over more than one node")
		}
		if text := log.String(); !strings.Contains(text, `"msg":"paid","trace_id":"000000000000000000000000000000`) {
			t.Error("the log names no trace")
		}
	})
}

func spanNames(trace []tracetest.SpanStub) []string {
	var names []string
	for _, s := range trace {
		names = append(names, s.Name)
	}
	return names
}

func count(names []string, name string) int {
	n := 0
	for _, s := range names {
		if s == name {
			n++
		}
	}
	return n
}

func attr(s tracetest.SpanStub, key string) string {
	for _, a := range s.Attributes {
		if string(a.Key) == key {
			return a.Value.String()
		}
	}
	return ""
}

// checkTree fails unless every span of a trace hangs below the request's.
func checkTree(t *testing.T, trace []tracetest.SpanStub) {
	t.Helper()
	ids := map[string]bool{}
	roots := 0
	for _, s := range trace {
		ids[s.SpanContext.SpanID().String()] = true
	}

	for _, s := range trace {
		switch {
		case s.Name == "POST":
			roots++
		case !ids[s.Parent.SpanID().String()]:
			t.Errorf("span %s of trace %s hangs below nothing", s.Name, s.SpanContext.TraceID())
		}
	}

	if roots != 1 {
		t.Errorf("trace %s: got %d requests, want 1", trace[0].SpanContext.TraceID(), roots)
	}
}

// printTrace shows a trace as a tree.
func printTrace(trace []tracetest.SpanStub) string {
	slices.SortFunc(trace, func(a, b tracetest.SpanStub) int { return a.StartTime.Compare(b.StartTime) })
	children := map[string][]tracetest.SpanStub{}
	var root tracetest.SpanStub
	for _, s := range trace {
		if s.Name == "POST" {
			root = s
			continue
		}
		children[s.Parent.SpanID().String()] = append(children[s.Parent.SpanID().String()], s)
	}

	var b strings.Builder
	var show func(s tracetest.SpanStub, depth int)
	show = func(s tracetest.SpanStub, depth int) {
		about := []string{}
		for _, key := range []string{"holdfast.owner", "holdfast.epoch", "holdfast.refused", "holdfast.wait.reason", "holdfast.entity.loaded", "error.type"} {
			if v := attr(s, key); v != "" {
				about = append(about, strings.TrimPrefix(key, "holdfast.")+"="+v)
			}
		}
		fmt.Fprintf(&b, "%8s +%-8s %s%s [%s] %s\n", s.StartTime.Sub(root.StartTime).Round(10*time.Microsecond), s.EndTime.Sub(s.StartTime).Round(10*time.Microsecond),
			strings.Repeat("  ", depth), s.Name, attr(s, "test.node"), strings.Join(about, " "))
		for _, c := range children[s.SpanContext.SpanID().String()] {
			show(c, depth+1)
		}
	}
	show(root, 0)
	return b.String()
}

func TestDashboardIsValidJSON(t *testing.T) {
	data, err := os.ReadFile("deploy/observability/grafana-dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		Title  string
		Panels []struct{ Title string }
	}
	if err := json.Unmarshal(data, &d); err != nil || d.Title == "" || len(d.Panels) < 10 {
		t.Errorf("got %q with %d panels, %v", d.Title, len(d.Panels), err)
	}
}

package holdfast

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/openapicheck"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// TestWorkflowIsManagedThroughAnyNode has one that blocks, lives on when its node
// leaves, and goes on by an order; every answer is held against the OpenAPI document.
func TestWorkflowIsManagedThroughAnyNode(t *testing.T) {
	slowtest.Skip(t)
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		const token = "token-of-the-operators"
		doc, err := openapicheck.Parse(httpapi.OpenAPI())
		if err != nil {
			t.Fatal(err)
		}

		var broken atomic.Bool
		broken.Store(true)
		purses, pay := newPurses()
		gifts := workflow.New("gift", func(ctx context.Context, w *workflow.Run, coins int) (int, error) {
			total, err := pay.Ask(ctx, w, w.ID(), coins)
			if err != nil {
				return 0, err
			}
			return workflow.Step(ctx, w, "card", func(context.Context) (int, error) {
				if broken.Load() {
					return 0, errors.New("no paper")
				}
				return total, nil
			}, workflow.Attempts(2))
		})
		spans := tracetest.NewInMemoryExporter()
		i := 0
		nodes := startThree(t, l, func(c *Config) {
			c.Entities = []sharding.Entity{purses, gifts}
			c.Management.Tokens = []string{token}
			c.Observe.Tracing = traced(t, spans, fmt.Sprintf("node-%d", i))
			i++
		})
		defer func() {
			for _, n := range nodes {
				_ = n.Shutdown(context.Background())
			}
		}()

		ask := func(n *Node, method, path, form string, into any) int {
			t.Helper()
			at, err := url.Parse("http://" + n.ManagementAddr() + path)
			if err != nil {
				t.Fatal(err)
			}

			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			req, err := http.NewRequestWithContext(ctx, method, at.String(), strings.NewReader(form))
			if err != nil {
				t.Fatal(err)
			}

			req.Header.Set("Authorization", "Bearer "+token)
			req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			status, body := do(t, l.Client(), req)
			op, ok := doc.Find(method, at)
			if !ok {
				t.Fatalf("%s %s is not documented", method, path)
			}
			if err := doc.Answer(op, status, "application/json", []byte(body)); err != nil && status == http.StatusOK {
				t.Errorf("%s %s answered %.300s, which is not as documented: %v", method, path, body, err)
			}

			if into != nil {
				if err := json.Unmarshal([]byte(body), into); err != nil {
					t.Errorf("%s %s: got %s: %v", method, path, body, err)
				}
			}
			return status
		}

		began := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{7}, SpanID: trace.SpanID{7}, TraceFlags: trace.FlagsSampled}))
		if err := gifts.Start(began, nodes[0], "anna/1", 5); err != nil {
			t.Fatal(err)
		}
		list := func(n *Node) (page httpapi.WorkflowPage) {
			t.Helper()
			ask(n, "GET", "/workflows?stage=blocked", "", &page)
			return page
		}
		waittest.Until(t, "it is blocked", func() bool { return len(list(nodes[1]).Workflows) == 1 })

		// Its node leaves; the others know it all the same.
		key := placement.Key{Type: "gift", Shard: sharding.ShardOf("anna/1", sharding.DefaultShards)}
		rows, _ := nodes[0].cluster.Shards("gift")
		owner := slices.IndexFunc(nodes, func(n *Node) bool { return n.Self().ID == rows[key.Shard].Owner })
		if err := nodes[owner].Shutdown(t.Context()); err != nil {
			t.Error(err)
		}

		left := slices.Delete(slices.Clone(nodes), owner, owner+1)
		waittest.Until(t, "the next owner shows it", func() bool {
			page := list(left[0])
			return len(page.Workflows) == 1 && page.Types[0] == httpapi.WorkflowType{Type: "gift", Blocked: 1} && page.Silent == 0
		})
		metric := func(line string) (found int) {
			for _, n := range left {
				if _, text := fetch(t, l.Client(), http.MethodGet, "http://"+n.ManagementAddr()+"/metrics"); strings.Contains(text, line+"\n") {
					found++
				}
			}
			return found
		}
		if n := metric(`holdfast_workflows{holdfast_entity_type="gift",holdfast_workflow_stage="blocked"} 1`); n != 1 {
			t.Errorf("%d nodes count it as blocked, want 1", n)
		}

		var w httpapi.Workflow
		ask(left[1], "GET", "/workflows/gift/anna%2F1", "", &w)
		if w.Stage != "blocked" || len(w.Steps) != 2 || w.Steps[0].Name != "purse.pay anna/1" || !strings.Contains(w.Why, "no paper") {
			t.Errorf("got %+v, want it blocked at its second step", w)
		}

		for path, want := range map[string]int{"/workflows/gift/berta": 404, "/workflows/purse/p": 404, "/workflows?type=purse": 404, "/workflows?after=x": 400, "/workflows/gift/anna%2F1/history": 200} {
			if got := ask(left[0], "GET", path, "", nil); got != want {
				t.Errorf("GET %s: got %d, want %d", path, got, want)
			}
		}

		broken.Store(false)
		var answer httpapi.OrderAnswer
		ask(left[0], "PUT", "/workflows/gift/anna%2F1?dry-run=true", "operation=retry", &answer)
		if len(answer.Changes) != 1 || len(list(left[0]).Workflows) != 1 {
			t.Errorf("got %+v, want what the order would do, and nothing done", answer)
		}

		ask(left[0], "PUT", "/workflows/gift/anna%2F1", "operation=retry", &answer)
		if len(answer.Changes) != 1 {
			t.Errorf("got %+v, want it done", answer)
		}
		if got, err := gifts.Wait(t.Context(), left[0], "anna/1"); got != 5 || err != nil {
			t.Errorf("got %d, %v, want 5", got, err)
		}
		if got := ask(left[0], "PUT", "/workflows/gift/anna%2F1", "operation=cancel", nil); got != http.StatusConflict {
			t.Errorf("cancel after the end: got %d, want 409", got)
		}
		if n := metric(`holdfast_workflows_ended_total{holdfast_entity_type="gift",holdfast_workflow_stage="done"} 1`); n != 1 {
			t.Errorf("%d nodes count its end, want 1", n)
		}

		// One that has ended is erased at once, another one after it was cancelled.
		ask(left[0], "PUT", "/workflows/gift/anna%2F1?dry-run=true", "operation=erase", &answer)
		if len(answer.Changes) != 1 || ask(left[0], "GET", "/workflows/gift/anna%2F1", "", nil) != 200 {
			t.Errorf("got %+v, want what would be erased, and nothing done", answer)
		}

		broken.Store(true)
		if err := gifts.Start(t.Context(), left[0], "berta", 5); err != nil {
			t.Fatal(err)
		}
		waittest.Until(t, "the second is blocked", func() bool { return len(list(left[0]).Workflows) == 1 })
		for _, order := range []struct {
			id, operation string
			want          int
		}{{"anna%2F1", "erase", 200}, {"anna%2F1", "erase", 404}, {"berta", "erase", 409}, {"berta", "cancel-and-erase&reason=late", 200}} {
			if got := ask(left[1], "PUT", "/workflows/gift/"+order.id, "operation="+order.operation, nil); got != order.want {
				t.Errorf("%s of %s: got %d, want %d", order.operation, order.id, got, order.want)
			}
		}

		waittest.Until(t, "the second is erased", func() bool { return ask(left[0], "GET", "/workflows/gift/berta", "", nil) == 404 })

		// One trace has the steps on both nodes.
		var found tracetest.SpanStubs
		for _, s := range spans.GetSpans() {
			if s.SpanContext.TraceID() == (trace.TraceID{7}) {
				found = append(found, s)
			}
		}

		ran := map[string]bool{}
		for _, s := range found {
			if s.Name == "gift/step card" {
				ran[attr(s, "test.node")] = true
			}
		}

		if names := spanNames(found); len(ran) != 2 || !slices.Contains(names, "gift/purse.pay") || !slices.Contains(names, "purse/pay") {
			t.Errorf("got the spans %q, and the card on %v, want the steps on two nodes", names, ran)
		}
	})
}

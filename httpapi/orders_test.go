package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// fakeOperator notes the orders and answers what it is told.
type fakeOperator struct {
	orders []string
	wait   time.Duration
	err    error
	why    placement.Explanation
	here   *httpapi.ShardHere
}

func (f *fakeOperator) Order(ctx context.Context, o httpapi.Order) (cluster.OrderReport, error) {
	f.orders = append(f.orders, fmt.Sprintf("%s %s %s %v", o.Kind, o.Node, o.Shard, o.DryRun))
	if end, ok := ctx.Deadline(); ok {
		f.wait = time.Until(end).Round(time.Second)
	}
	if f.err != nil {
		return cluster.OrderReport{}, f.err
	}
	return cluster.OrderReport{
		Index: 80, Changes: []string{"it moves"}, Ops: []placement.Op{{Kind: placement.BeginMove, Key: placement.Key{Type: "account", Shard: 1}, Node: "b"}},
		Reasons: []placement.Reason{{Type: "account", Action: placement.Evacuate, Shards: 1, Text: "b is better"}},
		Members: []member.Member{someone("a", member.Leaving, 1)},
	}, nil
}

func (f *fakeOperator) Explain(key placement.Key) (placement.Explanation, bool) {
	e := f.why
	e.Key = key
	return e, true
}

func (f *fakeOperator) Here(placement.Key) (httpapi.ShardHere, bool) {
	if f.here == nil {
		return httpapi.ShardHere{}, false
	}
	return *f.here, true
}

func (f *fakeOperator) Placement() httpapi.Placement {
	return httpapi.Placement{
		Generation: 3, Index: 77, Leader: "a", Nodes: []httpapi.PlacementNode{{Member: someone("a", member.Up, 1), Cordon: placement.Draining, Shards: 2}},
		Types: []httpapi.PlacementType{{Type: "account", Strategy: "least-shard", Shards: []placement.Shard{
			{State: placement.Running, Owner: "a"}, {State: placement.Running, Owner: "a", Pinned: "a", Moves: placement.Moves{Total: 3}},
		}}},
	}
}

func TestRequestsMapToOrders(t *testing.T) {
	slowtest.Skip(t)
	op := &fakeOperator{}
	base, _ := management(t, func(c *httpapi.Config) { c.Operator, c.Access = op, httpapi.Access{Tokens: []string{tokenA}} })
	c := client(t)
	const form = "application/x-www-form-urlencoded"
	for _, tt := range []struct {
		method, path, kind, body string
		status                   int
		want                     string // the order, or a part of the refusal
	}{
		{"PUT", "/cluster/members/a", form, "operation=Leave", 200, "leave-node a /0 false"},
		{"PUT", "/cluster/members/10.0.0.2:25520?dry-run=true", "", `{"operation":"down"}`, 200, "down-node b /0 true"},
		{"PUT", "/cluster/members/a?dry-run", form, `{"operation":"drain"}`, 200, "drain-node a /0 true"},
		{"PUT", "/cluster/members/a?dry-run=false", "application/json", `{"operation":"CORDON"}`, 200, "cordon-node a /0 false"},
		{"PUT", "/cluster/members/a", form, "operation=uncordon", 200, "uncordon-node a /0 false"},
		{"DELETE", "/cluster/members/b", "", "", 200, "leave-node b /0 false"},
		{"PUT", "/cluster/shards/account/1", form, "operation=move&node=b", 200, "move-shard b account/1 false"},
		{"PUT", "/cluster/shards/room%2Fchat/0", form, "operation=pin&node=10.0.0.1%3A25520", 200, "pin-shard a room/chat/0 false"},
		{"PUT", "/cluster/shards/account/1", form, "operation=unpin", 200, "unpin-shard  account/1 false"},
		{"PUT", "/cluster/shards/account/1", form, "operation=cordon", 200, "cordon-shard  account/1 false"},
		{"PUT", "/cluster/shards/account/1", form, "operation=uncordon", 200, "uncordon-shard  account/1 false"},
		{"POST", "/cluster/rebalance?dry-run=true", "", "", 200, "rebalance  /0 true"},

		{"PUT", "/cluster/members/c", form, "operation=leave", 404, "member-unknown"},
		{"PUT", "/cluster/members/a", form, "", 400, "operation-missing"},
		{"PUT", "/cluster/members/a", form, "operation=explode", 400, "operation-unknown"},
		{"PUT", "/cluster/members/a", form, "operation=leave&operation=down", 422, "field-twice"},
		{"PUT", "/cluster/members/a", form, "operation=leave&force=true", 422, "field-unknown"},
		{"PUT", "/cluster/members/a", form, "operation=%zz", 400, "body-not-form"},
		{"PUT", "/cluster/members/a", form, "operation=%ed%a0%bd", 400, "body-not-utf8"},
		{"PUT", "/cluster/members/a", form, "operation=leave&node=b", 422, "in the path only"},
		{"PUT", "/cluster/members/a", "application/json", `{"operation":"leave","force":true}`, 422, "field-unknown"},
		{"PUT", "/cluster/members/a", "text/xml", `<leave/>`, 415, "content-type"},
		{"PUT", "/cluster/members/a", form, "operation=" + strings.Repeat("x", 5000), 413, "body-too-large"},
		{"PUT", "/cluster/members/a?dryrun=true", form, "operation=leave", 400, "parameter-unknown"},
		{"PUT", "/cluster/members/a?dry-run=yes", form, "operation=leave", 400, "parameter-value"},
		{"PUT", "/cluster/members/a?dry-run=true&dry-run=false", form, "operation=leave", 400, "parameter-value"},
		{"DELETE", "/cluster/members/a?dry_run=true", "", "", 400, "parameter-unknown"},
		{"PUT", "/cluster/shards/account/1", form, "operation=move", 422, "field-missing"},
		{"PUT", "/cluster/shards/account/1", form, "operation=unpin&node=b", 422, "takes no node"},
		{"PUT", "/cluster/shards/account/1", form, "operation=move&node=nobody", 404, "member-unknown"},
		{"PUT", "/cluster/shards/account/9", form, "operation=move&node=b", 404, "shard-unknown"},
		{"PUT", "/cluster/shards/acount/1", form, "operation=move&node=b", 404, "entity-type-unknown"},
		{"POST", "/cluster/rebalance?type=account", "", "", 400, "parameter-unknown"},
		{"POST", "/cluster/members/a", "", "", 405, "method-not-allowed"},
	} {
		t.Run(tt.method+" "+tt.path+" "+tt.body[:min(30, len(tt.body))], func(t *testing.T) {
			op.orders = nil
			header := []string{"Authorization", "Bearer " + tokenA}
			if tt.kind != "" {
				header = append(header, "Content-Type", tt.kind)
			}
			status, body, _ := call(t, c, tt.method, base+tt.path, tt.body, header...)
			got := body
			if status == 200 {
				got = strings.Join(op.orders, "; ")
			} else if len(op.orders) > 0 {
				t.Errorf("a request that was refused gave the order %v", op.orders)
			}
			if status != tt.status || (status == 200 && got != tt.want) || !strings.Contains(got, tt.want) {
				t.Errorf("got %d %s, want %d %s", status, got, tt.status, tt.want)
			}
		})
	}

	status, body, _ := call(t, c, http.MethodPost, base+"/cluster/rebalance", "", "Authorization", "Bearer "+tokenA)
	want := `{"order":"rebalance","dryRun":false,"index":80,"changes":["it moves"],"steps":[{"step":"begin-move","type":"account","shard":1,"node":"b"}],
		"reasons":[{"type":"account","action":"evacuate","shards":1,"text":"b is better"}],"members":[{"id":"a","addr":"a:25520","status":"leaving"}]}`
	if status != 200 || compact(t, body) != compact(t, want) {
		t.Errorf("got %d %s, want %s", status, body, want)
	}
}

func TestOrdersNeedAToken(t *testing.T) {
	op := &fakeOperator{}
	base, _ := management(t, func(c *httpapi.Config) { c.Operator, c.Access = op, httpapi.Access{Tokens: []string{tokenA}} })
	c := client(t)
	for _, r := range [][2]string{{"PUT", "/cluster/members/a"}, {"DELETE", "/cluster/members/a"}, {"PUT", "/cluster/shards/account/1"}, {"POST", "/cluster/rebalance"}} {
		if status, body, _ := call(t, c, r[0], base+r[1]+"?dry-run=true", "operation=leave"); status != 401 {
			t.Errorf("%v without token got %d %s, want 401", r, status, body)
		}
		status, body, _ := call(t, c, r[0], base+r[1], "operation=leave", "Authorization", "Bearer "+tokenA, "Sec-Fetch-Site", "cross-site")
		if status != 403 || !strings.Contains(body, "cross-origin") {
			t.Errorf("%v from a foreign page got %d %s, want 403", r, status, body)
		}
	}
	if len(op.orders) > 0 {
		t.Errorf("orders were given: %v", op.orders)
	}
}

func TestRejectedOrderReportsCauseAndOutcome(t *testing.T) {
	op := &fakeOperator{err: &httpapi.Problem{Status: 409, Code: "order-refused", Detail: "no other member"}}
	base, _ := management(t, func(c *httpapi.Config) { c.Operator, c.Access = op, httpapi.Access{Tokens: []string{tokenA}} })
	ask := func() (int, httpapi.Problem) {
		status, body, _ := call(t, client(t), http.MethodPost, base+"/cluster/rebalance", "", "Authorization", "Bearer "+tokenA, "Prefer", "respond-async, wait=7")
		var p httpapi.Problem
		if err := json.Unmarshal([]byte(body), &p); err != nil {
			t.Fatal(err)
		}
		return status, p
	}
	if status, p := ask(); status != 409 || p.Detail != "no other member" || p.MayHaveRun {
		t.Errorf("got %d %+v, want the refusal", status, p)
	}
	if op.wait != 7*time.Second {
		t.Errorf("the order got %v, want the 7s that the client waits", op.wait)
	}

	op.err = errors.New("secret")
	if status, p := ask(); status != 500 || !p.MayHaveRun || strings.Contains(p.Detail, "secret") {
		t.Errorf("got %d %+v, want a 500 after which it may have run", status, p)
	}
	status, body, _ := call(t, client(t), http.MethodPost, base+"/cluster/rebalance", "", "Authorization", "Bearer "+tokenA, "Prefer", "wait=soon")
	if status != 400 || !strings.Contains(body, "prefer-wait") {
		t.Errorf("got %d %s, want 400", status, body)
	}
}

func TestWhyIncludesLocalState(t *testing.T) {
	began := time.Now().Add(-2 * time.Second)
	op := &fakeOperator{}
	base, _ := management(t, func(c *httpapi.Config) { c.Operator = op })
	c := client(t)
	for _, tt := range []struct {
		name    string
		why     placement.Explanation
		here    *httpapi.ShardHere
		serving bool
		want    []string
	}{
		{
			"served elsewhere",
			placement.Explanation{Row: placement.Shard{State: placement.Running, Owner: "b"}, Serving: true, Why: "b owns it", Next: "nothing: it stays", Since: began, AtLeast: true, Notes: []string{"pinned to b"}},
			&httpapi.ShardHere{Route: "open", InFlight: 2}, true,
			[]string{"account/1 is being served (running)\n", "Why    b owns it", "for at least 2", "Next   nothing", "Note   pinned to b", "calls from here go to the owner; 2 calls in flight", "the owner knows more: ask 10.0.0.2:25520"},
		},
		{
			"the owner has no session",
			placement.Explanation{Row: placement.Shard{State: placement.Running, Owner: "a"}, Serving: true, Why: "a owns it"},
			&httpapi.ShardHere{Route: "waits for this node's session", Host: "has no session", Entities: 3, Buffered: 4}, false,
			[]string{"NOT being served", "this node owns the shard and has no session; 3 entities in memory", "calls from here wait for this node's session; 4 buffered"},
		},
		{
			"the owner has not begun",
			placement.Explanation{Row: placement.Shard{State: placement.Running, Owner: "a"}, Serving: true, Why: "a owns it"},
			&httpapi.ShardHere{Route: "open", Parked: 5}, false,
			[]string{"does not take calls for it yet", "5 calls wait"},
		},
		{
			"it was here before",
			placement.Explanation{Row: placement.Shard{State: placement.Running, Owner: "b"}, Serving: true, Why: "b owns it"},
			&httpapi.ShardHere{Route: "open", Host: "stopped"}, true,
			[]string{"is being served", "calls from here go to the owner"},
		},
		{
			"it moves",
			placement.Explanation{Row: placement.Shard{State: placement.Moving, Owner: "b", To: "a"}, Why: "it moves", Since: began, Deadline: began.Add(time.Minute)},
			nil, false,
			[]string{"NOT being served (moving)", "Until  ", "does not host or call the entity type"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			op.why, op.here = tt.why, tt.here
			_, text, _ := call(t, c, http.MethodGet, base+"/cluster/shards/account/1/why", "", "Accept", "text/plain")
			for _, want := range tt.want {
				if !strings.Contains(text, want) {
					t.Errorf("got\n%swant %q in it", text, want)
				}
			}
			status, body, _ := get(t, c, base+"/cluster/shards/account/1/why")
			var a httpapi.WhyAnswer
			if err := json.Unmarshal([]byte(body), &a); err != nil || status != 200 {
				t.Fatalf("got %d %s: %v", status, body, err)
			}
			if a.Serving != tt.serving || a.Node.ID != "a" || a.Text == "" || (a.Since == nil) != tt.why.Since.IsZero() {
				t.Errorf("got %+v, want serving %v", a, tt.serving)
			}
		})
	}
}

func FuzzOrderForms(f *testing.F) {
	for _, seed := range []string{"operation=leave", "operation=move&node=a", "operation=%6deave&operation=x", "{", "a=b;c", "%", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, body string) {
		req, err := httpapi.ParseOrderForm(body)
		if err != nil && req != (httpapi.OrderRequest{}) {
			t.Errorf("a form that was refused gave %+v", req)
		}
		if err == nil && !strings.Contains(body, "operation") && !strings.Contains(body, "%") && req.Operation != "" {
			t.Errorf("%q gave the operation %q", body, req.Operation)
		}
	})
}

func FuzzEventFilters(f *testing.F) {
	for _, seed := range []string{"MemberUp", "memberup,ShardEvent", ",", "", strings.Repeat("MemberUp,", 40), "MemberEvent,cats"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := httpapi.ParseEventTypes([]string{text})
		if (err == nil) == (len(want) == 0) {
			t.Errorf("%q gave %v and %v", text, want, err)
		}
	})
}

func FuzzPaths(f *testing.F) {
	op := &fakeOperator{}
	table, err := placement.Load([]placement.Change{{Key: placement.Key{Type: "account", Shard: 0}}})
	if err != nil {
		f.Fatal(err)
	}

	fake := &fakeCluster{view: member.View{Members: []member.Member{someone("abcdef", member.Up, 1), someone("abcdxx", member.Down, 2)}}}
	h := httpapi.Handler(httpapi.Config{
		Health: httpapi.NewHealth(httpapi.HealthConfig{}), Cluster: fake, Shards: &fakeShards{table},
		SeedNodes: http.NotFoundHandler(), Operator: op,
		Access: httpapi.Access{Tokens: []string{tokenA}},
	})
	for _, seed := range [][3]string{
		{"/cluster/members/", "abcdef", ""},
		{"/cluster/members/", "akka://x@abcdef:25520", "dry-run=true"},
		{"/cluster/members/", "abcd", ""},
		{"/cluster/shards/", "account/0", "operation=move"},
		{"/cluster/shards/", "account%2F0", "n=1&n=2"},
		{"/cluster/shards/", "account/00/why", "%zz"},
		{"/debug/pprof/", "../heap", "seconds=-1"},
	} {
		f.Add(seed[0], seed[1], seed[2])
	}

	f.Fuzz(func(t *testing.T, prefix, rest, query string) {
		for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodDelete} {
			req, err := http.NewRequestWithContext(t.Context(), method, "http://node"+prefix, strings.NewReader("operation=leave"))
			if err != nil {
				return
			}
			if strings.HasPrefix(req.URL.Path, "/debug/pprof") {
				return // takes its time
			}

			req.URL.Path, req.URL.RawQuery = req.URL.Path+rest, query
			req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			req.Header.Set("Authorization", "Bearer "+tokenA)
			w := httptest.NewRecorder()
			op.orders = nil
			h.ServeHTTP(w, req)
			kind := w.Header().Get("Content-Type")
			if w.Code >= 500 || (w.Code >= 400 && kind != "application/problem+json") {
				t.Fatalf("%s %s: got %d %s", method, req.URL, w.Code, kind)
			}
			if len(op.orders) > 0 && (w.Code != 200 || method == http.MethodGet) {
				t.Fatalf("%s %s: got %d and the orders %v", method, req.URL, w.Code, op.orders)
			}
		}
	})
}

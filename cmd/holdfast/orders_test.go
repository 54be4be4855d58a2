package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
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
	mu     sync.Mutex
	orders []string
	err    error
	nodes  []httpapi.PlacementNode
}

func (f *fakeOperator) Order(_ context.Context, o httpapi.Order) (cluster.OrderReport, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.orders = append(f.orders, strings.TrimSpace(fmt.Sprintf("%s %s %s dry=%v", o.Kind, o.Node, o.Shard, o.DryRun)))
	if f.err != nil {
		return cluster.OrderReport{}, f.err
	}
	r := cluster.OrderReport{Index: 99, Changes: []string{"it is ordered"}}
	for i := range maxSteps + 2 {
		r.Ops = append(r.Ops, placement.Op{Kind: placement.BeginMove, Key: placement.Key{Type: "account", Shard: i}, Node: "x"})
	}
	return r, nil
}

func (f *fakeOperator) last() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.orders) == 0 {
		return ""
	}
	return f.orders[len(f.orders)-1]
}

func (f *fakeOperator) Explain(key placement.Key) (placement.Explanation, bool) {
	return placement.Explanation{Key: key, Row: placement.Shard{State: placement.Unassigned}, Why: "nobody owns it", Next: "it is assigned"}, true
}

func (f *fakeOperator) Here(placement.Key) (httpapi.ShardHere, bool) {
	return httpapi.ShardHere{Route: "waits for an owner", Buffered: 2}, true
}
func (f *fakeOperator) Placement() httpapi.Placement { return httpapi.Placement{Nodes: f.nodes} }

// shardNode is a node with a table.
type shardNode struct {
	fakeNode

	table *placement.Table
}

func (s shardNode) ShardTypes() []string { return s.table.Types() }

func (s shardNode) ShardRows(name string) ([]placement.Shard, bool) {
	rows := s.table.Shards(name)
	return rows, rows != nil
}

const testToken = "a-token-of-the-test"

var stuckAccount = httpapi.StuckEntity{Type: "account", ID: "tenant-a/42", Shard: 1, Method: "add", ForMs: 61_200, Waiting: 3}

// startOperated serves a node that takes orders, and returns its URL.
func startOperated(t *testing.T, op *fakeOperator, events *httpapi.Events) string {
	t.Helper()
	list := recordedList(t)
	owner := list.Members[0].ID
	table, err := placement.Load([]placement.Change{
		{Key: placement.Key{Type: "account", Shard: 0}, Row: placement.Shard{State: placement.Running, Owner: owner, Epoch: 7, Pinned: owner, Moves: placement.Moves{Total: 2}}},
		{Key: placement.Key{Type: "account", Shard: 1}, Row: placement.Shard{State: placement.Moving, Owner: "gone", To: owner, Epoch: 8, Cordoned: true, Ordered: true}},
		{Key: placement.Key{Type: "room/chat", Shard: 0}},
	})
	if err != nil {
		t.Fatal(err)
	}

	node := shardNode{fakeNode{list}, table}
	return serve(t, httpapi.Config{
		Cluster: node, Shards: node,
		Access: httpapi.Access{Tokens: []string{testToken}}, Operator: op, Events: events,
		Hot: func(n int) []httpapi.HotEntity {
			return []httpapi.HotEntity{{Type: "account", ID: "alice", Shard: 1, PerSecond: float64(n), Share: 0.25}}
		},
		Workflows: fakeWorkflows{},
		Stuck:     func() []httpapi.StuckEntity { return []httpapi.StuckEntity{stuckAccount} },
		Free: func(_ context.Context, _, id string, _ bool) (httpapi.StuckEntity, error) {
			if id != stuckAccount.ID {
				return httpapi.StuckEntity{}, &httpapi.Problem{Status: 409, Code: "order-refused", Detail: "it is not stuck"}
			}
			return stuckAccount, nil
		},
	})
}

// play runs a command and returns its exit code and what it prints.
func play(args ...string) (code int, stdout, stderr string) {
	var out, errOut strings.Builder
	code = run(args, strings.NewReader("# a comment\n"+testToken+"\n"), &out, &errOut)
	return code, out.String(), errOut.String()
}

func TestEachCommandGivesItsOrder(t *testing.T) {
	slowtest.Skip(t)
	op := &fakeOperator{}
	t.Setenv("HOLDFAST_URL", startOperated(t, op, nil))
	t.Setenv("HOLDFAST_TOKEN", testToken)
	list := recordedList(t)
	id, addr := list.Members[1].ID, list.Members[1].Addr
	for command, want := range map[string]string{
		"cordon " + addr:                "cordon-node ID /0",
		"cordon account/1":              "cordon-shard  account/1",
		"cordon room/chat/0":            "cordon-shard  room/chat/0",
		"uncordon " + string(id):        "uncordon-node ID /0",
		"uncordon account/1":            "uncordon-shard  account/1",
		"drain " + string(id[:6]):       "drain-node ID /0",
		"leave " + addr:                 "leave-node ID /0",
		"down " + addr:                  "down-node ID /0",
		"move account/1 " + addr:        "move-shard ID account/1",
		"pin room/chat/0 " + string(id): "pin-shard ID room/chat/0",
		"unpin account/0":               "unpin-shard  account/0",
		"rebalance":                     "rebalance  /0",
		"drain akka://bank@" + addr:     "drain-node ID /0",
	} {
		want = strings.ReplaceAll(want, "ID", string(id))
		for _, dry := range []bool{false, true} {
			args := strings.Fields(command)
			if dry {
				args = append(args, "--dry-run")
			}
			code, out, errOut := play(args...)
			if got, want := op.last(), fmt.Sprintf("%s dry=%v", want, dry); code != 0 || got != want {
				t.Errorf("%v: exit code %d, order %q, want %q: %s", args, code, got, want, errOut)
			}
			begin := "Done: it is ordered\n"
			if dry {
				begin = "Planned: it is ordered\n"
			}
			if !strings.HasPrefix(out, begin) || !strings.Contains(out, "begin-move  account/0   x\n") || !strings.Contains(out, "… and 2 more\n") {
				t.Errorf("%v printed %s", args, out)
			}
		}
	}

	if code, out, _ := play("rebalance", "--json"); code != 0 || !strings.Contains(out, `"order": "rebalance"`) {
		t.Errorf("--json printed %d %s", code, out)
	}
}

func TestFailedOperationsSuggestRemedy(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(4)
	op := &fakeOperator{}
	base := startOperated(t, op, nil)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("\xef\xbb\xbf\r\n# rotated\r\n"+testToken+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, []byte("# nothing\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	refused := &httpapi.Problem{Status: 409, Code: "order-refused", Detail: "no other member could take them"}
	lost := &httpapi.Problem{Status: 503, Code: "no-leader", Detail: "no leader; it may have taken effect", MayHaveRun: true}
	for _, tt := range []struct {
		args string
		err  error
		code int
		want string
	}{
		{"rebalance --token-file '" + file + "'", nil, 0, ""},
		{"rebalance --token-file -", nil, 0, ""},
		{"rebalance", nil, 1, "not allowed: send \"Authorization: Bearer"},
		{"rebalance --token wrong-wrong-wrong-wrong", nil, 1, "not allowed: the node does not accept this token"},
		{"rebalance --token x --token-file '" + file + "'", nil, 2, "cannot be used together"},
		{"rebalance --token-file '" + file + ".not'", nil, 2, "--token-file"},
		{"rebalance --token-file '" + empty + "'", nil, 2, "has no token"},
		{"rebalance --token " + testToken, refused, 1, "refused: no other member could take them"},
		{"rebalance --token " + testToken, lost, 1, "may have taken effect"},
		{"drain nobody --token " + testToken, nil, 2, "no member is \"nobody\""},
		{"move account/1 nobody --token " + testToken, nil, 2, "no member is \"nobody\""},
		{"move account nobody --token " + testToken, nil, 2, "must be type/number"},
		{"move account/x nobody --token " + testToken, nil, 2, "must end with a number"},
		{"unpin account/7 --token " + testToken, nil, 2, "numbered 0 to 1"},
		{"why acount/0", nil, 2, "it has: account, room/chat"},
		{"rebalance --cert x --token " + testToken, nil, 2, "--cert and --key must be used together"},
		{"rebalance --cacert x --token " + testToken, nil, 2, "is not https"},
		{"rebalance --timeout 0s --token " + testToken, nil, 2, "must be positive"},
		{"shards --state moving", nil, 2, "needs an entity type"},
		{"hot -n 0", nil, 2, "from 1 to 1000"},
		{"events --type cats", nil, 2, "there is no event type"},
		{"free account fine --token " + testToken, nil, 1, "refused: it is not stuck"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			sample.Select(t)
			op.mu.Lock()
			op.err = tt.err
			op.mu.Unlock()
			args := append(words(tt.args), "--url", base)
			code, _, errOut := play(args...)
			if code != tt.code || !strings.Contains(errOut, tt.want) {
				t.Errorf("exit code %d, %s want %d and %q", code, errOut, tt.code, tt.want)
			}
		})
	}
}

func TestUnknownRouteSuggestsCauses(t *testing.T) {
	code, _, errOut := play("members", "--url", startOperated(t, &fakeOperator{}, nil)+"/other")
	if code != exitFailure || !strings.Contains(errOut, "does not support this request") {
		t.Errorf("got exit code %d and %s, want the possible causes", code, errOut)
	}
}

func TestLostResponseReportsUnknownOutcome(t *testing.T) {
	for command, doubt := range map[string]bool{"rebalance": true, "rebalance --dry-run": false, "members": false} {
		code, _, errOut := play(append(strings.Fields(command), "--url", "127.0.0.1:1", "--timeout", "2s")...)
		if code != exitFailure || strings.Contains(errOut, "may have taken effect") != doubt {
			t.Errorf("%s: exit code %d, %s want doubt %v", command, code, errOut, doubt)
		}
	}
}

func TestShardsAreShownAndStuckEntitiesFreed(t *testing.T) {
	slowtest.Skip(t)
	t.Setenv("HOLDFAST_URL", startOperated(t, &fakeOperator{}, nil))
	t.Setenv("HOLDFAST_TOKEN", testToken)
	for command, want := range map[string][]string{
		"shards":                        {"TYPE       SHARDS  RUNNING  MOVING  UNASSIGNED\n", "account    2       1        1       0\n"},
		"shards account":                {"running", "pinned to ", "gone (gone)", "cordoned, moved manually"},
		"shards account --state moving": {"1      moving"},
		"shards room/chat":              {"0      unassigned  -"},
		"shards account --json":         {`"state": "running"`},
		"why room/chat lobby":           {"room/chat lobby is in shard 0 of 1.\nroom/chat/0 is"},
		"why room/chat/0":               {"room/chat/0 is NOT being served (unassigned)", "Why    nobody owns it", "2 buffered"},
		"why room/chat/0 --json":        {`"serving": false`},
		"hot -n 3":                      {"account  alice   1      3.0      25.0 %"},
		"hot --json":                    {`"perSecond": 20`},
		"stuck":                         {"account  tenant-a/42  1      add     1m1s  3"},
		"stuck --json":                  {`"forMs": 61200`},

		"free account tenant-a/42":                  {"Done: account/tenant-a/42 has been in method add for 1m1s, and 3 calls wait"},
		"free account tenant-a/42 --dry-run":        {"Planned: account/tenant-a/42"},
		"free account tenant-a/42 --dry-run --json": {`"order": "free-entity"`},
	} {
		code, out, errOut := play(strings.Fields(command)...)
		for _, w := range want {
			if code != 0 || !strings.Contains(out, w) {
				t.Errorf("%s: exit code %d\n%s%swant %q", command, code, out, errOut, w)
			}
		}
	}
}

func TestEventsAreFollowedUntilTheNodeStops(t *testing.T) {
	events, err := httpapi.NewEvents(httpapi.EventsConfig{})
	if err != nil {
		t.Fatal(err)
	}
	m := member.Member{Node: member.Node{ID: "abc", Addr: "10.0.0.1:25520"}, Status: member.Up, Zone: "1a"}
	events.Reset(3, 10, []member.Member{m})
	base := startOperated(t, &fakeOperator{}, events)
	type result struct {
		code        int
		out, errOut string
	}
	done := make(chan result, 2)
	for _, args := range [][]string{{"events", "--url", base}, {"events", "--json", "--type", "MemberEvent", "--url", base}} {
		go func() {
			code, out, errOut := play(args...)
			done <- result{code, out, errOut}
		}()
	}

	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	for events.Readers() < 2 { // both follow
		select {
		case r := <-done:
			t.Fatalf("ended early: %+v", r)
		case <-look.C:
		}
	}

	m.Status = member.Leaving
	events.Changed(11, []member.Member{m}, []placement.Change{{Key: placement.Key{Type: "account", Shard: 4}, Row: placement.Shard{State: placement.Moving, Owner: "abc", To: "def"}}})
	events.Leader("abc")
	events.Close()
	for range 2 {
		r := <-done
		if r.code != exitFailure || !strings.Contains(r.errOut, "the stream was closed: the node is shutting down") {
			t.Errorf("got %+v, want that the stream ended and why", r)
		}
		wants := []string{"3/10  MemberUp  10.0.0.1:25520  abc  1a  (initial state)\n", "3/11  MemberLeft", "ShardsChanged  account/4 moving on abc to def\n", "LeaderChanged  abc\n"}
		if strings.HasPrefix(r.out, "{") {
			wants = []string{`"type":"MemberLeft"`}
		}
		for _, w := range wants {
			if !strings.Contains(r.out, w) {
				t.Errorf("got\n%swant %q", r.out, w)
			}
		}
	}
}

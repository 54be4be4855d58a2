package nodetest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb" //nolint:depguard // stands for a program's own message type

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/openapicheck"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/testpb"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/seal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// inspection is a cluster with a client of its management API.
type inspection struct {
	t     *testing.T
	lan   *memnet.LAN
	store *memory.Store
	nodes []*holdfast.Node
	doc   *openapicheck.Document
}

const inspectionToken = "token-of-the-inspectors"

func inspect(t *testing.T, l *memnet.LAN, b bank, types ...sharding.Entity) *inspection {
	t.Helper()
	doc, err := openapicheck.Parse(httpapi.OpenAPI())
	if err != nil {
		t.Fatal(err)
	}
	b.accounts.Shards = 8
	in := &inspection{t: t, lan: l, store: memory.New(), doc: doc}
	in.nodes = startClusterWith(t, l, 2, b, in.store, func(c *holdfast.Config) {
		c.Entities = append(c.Entities, types...)
		c.Management = holdfast.Management{Tokens: []string{inspectionToken}, AllowEntityCalls: true}
	})
	return in
}

// want sends a request to every node, and checks the response against the texts and the OpenAPI document.
func (in *inspection) want(path, body string, status int, texts ...string) (response string) {
	in.t.Helper()
	for _, n := range in.nodes {
		method := http.MethodGet
		if body != "" {
			method = http.MethodPost
		}
		req, err := http.NewRequestWithContext(in.t.Context(), method, "http://"+n.ManagementAddr()+path, strings.NewReader(body))
		if err != nil {
			in.t.Fatal(err)
		}

		req.Header.Set("Authorization", "Bearer "+inspectionToken)
		resp, err := in.lan.Client().Do(req)
		if err != nil {
			in.t.Fatal(err)
		}

		raw, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		op, _ := in.doc.Find(method, req.URL)
		if err := in.doc.Answer(op, resp.StatusCode, resp.Header.Get("Content-Type"), raw); err != nil {
			in.t.Errorf("%s: %v", path, err)
		}

		response = string(raw)
		for _, text := range texts {
			if resp.StatusCode != status || !strings.Contains(response, text) {
				in.t.Errorf("%s: got %d %.600s, want %d with %s", path, resp.StatusCode, response, status, text)
			}
		}
	}
	return response
}

func entityPath(suffix, entityType, id string) string {
	return "/cluster/entity" + suffix + "?" + url.Values{"type": {entityType}, "id": {id}}.Encode()
}

func (in *inspection) started(entityType string) (n uint64) {
	for _, node := range in.nodes {
		n += node.Stats()[entityType].Started
	}
	return n
}

func mustAsk[Q, R any](in *inspection, m sharding.Method[Q, R], id string, q Q) {
	in.t.Helper()
	if _, err := m.Ask(in.t.Context(), in.nodes[0], id, q); err != nil {
		in.t.Fatal(err)
	}
}

// Entities that were never written, only rejected a command, or were erased have no state and are not
// listed, and looking at them starts nothing.
func TestInspectMissingEntities(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		b := newBank()
		erase := persistence.Erase(b.accounts, "erase", func(account, empty) ([]deposited, error) { return nil, nil }, account.Statement)
		in := inspect(t, l, b)
		mustAsk(in, b.deposit, "t/kept", deposit{1 << 60})
		mustAsk(in, b.deposit, "t/erased", deposit{7})
		mustAsk(in, erase, "t/erased", empty{})
		if _, err := b.deposit.Ask(sharding.CommandID(t.Context(), "c"), in.nodes[0], "t/rejected", deposit{-1}); err == nil {
			t.Fatal("a negative deposit succeeded")
		}

		before := in.started("account")
		for _, suffix := range []string{"", "/history"} {
			in.want(entityPath(suffix, "account", "t/never"), "", 404, "does not exist")
			in.want(entityPath(suffix, "account", "t/erased"), "", 404, "has been erased")
			in.want(entityPath(suffix, "account", "t/kept"), "", 200, ":1152921504606846976}")
			in.want(entityPath(suffix, "account", "nul\x00"), "", 400, `"field":"id"`)
			in.want(entityPath(suffix, "account", strings.Repeat("x", 513)), "", 400, "at most 512 bytes")
		}

		in.want(entityPath("", "account", "t/rejected"), "", 404, "does not exist")
		in.want(entityPath("/history", "account", "t/rejected"), "", 200, `"events":[]`, `"key":"c"`)
		in.want("/cluster/entities?type=account", "", 200, `"ids":["t/kept"],"next":""`)
		in.want("/cluster/entities?type=account&after=%21", "", 400, `"field":"after"`)
		if got := in.started("account"); got != before {
			t.Errorf("inspection started %d entities", got-before)
		}
		in.nodes = in.nodes[:1] // the node that made the calls
		in.want("/cluster/node", "", 200, `"asks":4,"failed":1,"rejected":1,"latency":[{"upToMs":0.05,`)
	})
}

func TestInspectProtobufWorkflow(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		trips := workflow.New("trip", func(context.Context, *workflow.Run, *testpb.Order) (*testpb.Opaque, error) {
			return testpb.Opaque_builder{Seats: 2}.Build(), nil
		})
		in := inspect(t, l, newBank(), trips)
		if _, err := trips.Run(t.Context(), in.nodes[0], "a", &testpb.Order{Rider: "r"}); err != nil {
			t.Fatal(err)
		}

		for _, suffix := range []string{"", "/history"} {
			in.want(entityPath(suffix, "trip", "a"), "", 200, `{"rider":"r"}`, `{"seats":2}`)
		}
		if got, err := trips.Input(t.Context(), in.nodes[0], "a"); got.GetRider() != "r" {
			t.Errorf("got the input %v and %v, want it unchanged", got, err)
		}
	})
}

func TestInspectStoredKinds(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		type profile struct{ Mail seal.Sealed }
		profiles := persistence.NewState[profile]("profile")
		set := persistence.Update(profiles, "set", func(_, q profile) (profile, error) { return q, nil }, func(profile) bool { return true })
		type text = *wrapperspb.StringValue
		notes := persistence.NewType("note", func(s string, e text) string { return s + e.GetValue() })
		write := persistence.Handle(notes, "write", func(_ string, q text) ([]text, error) { return []text{q}, nil }, func(s string) int { return len(s) })
		doubles := workflow.New("double", func(_ context.Context, _ *workflow.Run, n int) (int, error) { return 2 * n, nil })
		profiles.Shards, notes.Shards, doubles.Shards = 2, 2, 2
		in := inspect(t, l, newBank(), profiles, notes, doubles)

		mail, err := seal.Seal(t.Context(), seal.New(seal.InJournal(memory.New()), seal.Config{}), "p1", "eve@example.com")
		if err != nil {
			t.Fatal(err)
		}
		mustAsk(in, set, "p1", profile{})
		mustAsk(in, set, "p1", profile{mail})
		sealed, _ := json.Marshal(profile{mail})
		in.want(entityPath("", "profile", "p1"), "", 200, `"kind":"durable-state"`, `"revision":2`, `"state":{"json":`+string(sealed)+`}`)
		in.want(entityPath("/history", "profile", "p1"), "", 200, `"deleted":1`, string(sealed))

		in.want("/cluster/entity/calls", `{"type":"note","id":"n","method":"write","request":"hi","commandId":"c","reason":"test"}`, 200, `"reply":{"json":2}`)
		in.want(entityPath("/history", "note", "n"), "", 200, `"data":{"json":"hi"}`)
		for range 4 {
			mustAsk(in, write, "large", wrapperspb.String(strings.Repeat("é", 200<<10)))
		}
		if got := in.want(entityPath("", "note", "large"), "", 200, `"state":{"preview":"\"éé`, "only its start is shown"); len(got) > 20<<10 {
			t.Errorf("got %d bytes for a large state, want a preview", len(got))
		}
		if got := in.want(entityPath("/history", "note", "large"), "", 200, `"seq":3`, `"more":true`); strings.Contains(got, `"seq":4`) {
			t.Error("a page of events exceeds its size limit")
		}

		if _, err := doubles.Run(t.Context(), in.nodes[0], "d", 21); err != nil {
			t.Fatal(err)
		}
		in.want(entityPath("", "double", "d"), "", 200, `"kind":"workflow"`, `"j":42`)
		in.want("/cluster/entities?type=double", "", 200, `"ids":["d"]`)
		in.want("/cluster/entity/calls", `{"type":"double","id":"d","method":"x","request":{},"commandId":"c","reason":"test"}`, 409, "not-callable")
	})
}

// The revision and the history remain available if the state cannot be rebuilt.
func TestInspectUnreadableEntity(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		in := inspect(t, l, newBank())
		shard := journal.Shard{Type: "account", Index: 99}
		token, err := in.store.Claim(t.Context(), shard, 1, 1, "newer release")
		if err != nil {
			t.Fatal(err)
		}
		a := journal.Append{Stream: journal.Stream{Shard: shard, ID: "new"}, Token: token}
		for i := range 11 {
			a.Events = append(a.Events, journal.Event{Type: "frozen", Version: 1, Payload: fmt.Appendf(nil, `{"N":%d}`, i)})
		}
		if err := in.store.Append(t.Context(), []journal.Append{a})[0].Err; err != nil {
			t.Fatal(err)
		}
		in.want(entityPath("", "account", "new"), "", 200, `"revision":11`, `"state":{"note":"this node cannot rebuild the state`, "frozen")
		in.want(entityPath("/history", "account", "new")+"&after=9&limit=1", "", 200, `"seq":10`, `{"N":9}`, `"more":true`)
	})
}

// Looking at an in-memory entity neither starts it nor keeps it in memory.
func TestInspectInMemoryEntities(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		type visit struct {
			Count  int
			hidden int
		}
		visits := sharding.NewType[visit]("visit")
		count := sharding.Handle(visits, "count", func(v *visit, n int) (int, error) { v.Count, v.hidden = v.Count+n, n; return v.Count, nil })
		pipes := sharding.NewType[chan int]("pipe")
		touch := sharding.Handle(pipes, "touch", func(*chan int, empty) (bool, error) { return true, nil })
		visits.Shards, pipes.Shards, visits.PassivateAfter = 2, 2, 4*time.Second
		in := inspect(t, l, newBank(), visits, pipes)

		in.want(entityPath("", "visit", "v"), "", 404, "is not in memory")
		if n := in.started("visit"); n != 0 {
			t.Errorf("inspection started %d entities", n)
		}
		mustAsk(in, touch, "p", empty{})
		in.want(entityPath("", "pipe", "p"), "", 200, `"state":{"note":"a chan int cannot be encoded as JSON`)
		time.Sleep(10 * time.Second) // until the shards have stopped moving
		mustAsk(in, count, "v", 3)
		in.want(entityPath("", "visit", "v"), "", 200, `"kind":"in-memory"`, `"json":{"Count":3}`, "such as hidden")
		in.want(entityPath("/history", "visit", "v"), "", 409, "not-stored")
		in.want("/cluster/entities?type=visit", "", 409, "not-stored")
		for range 10 {
			time.Sleep(time.Second)
			in.want(entityPath("", "visit", "v"), "", 0)
		}
		in.want(entityPath("", "visit", "v"), "", 404, "is not in memory")
	})
}

package scopes_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

const token = "0123456789abcdef0123456789abcdef"

// owner is the source of a function's tenant.
type owner int

const (
	nobody owner = iota
	// itsEntity is the tenant in the ID of the entity.
	itsEntity
	// itsCaller falls back to itsEntity.
	itsCaller
)

// kinds describes each kind of function.
var kinds = map[string]struct {
	owner  owner
	hasKey bool
}{
	"route": {itsCaller, true}, "handler": {itsCaller, true}, "nested": {itsCaller, true}, "query": {itsCaller, false}, "effect": {itsCaller, true},
	"workflow": {itsCaller, true}, "branch": {itsCaller, true}, "step": {itsCaller, true},
	"reminder": {itsEntity, true}, "reaction": {itsEntity, true}, "timer": {itsEntity, false}, "stop": {itsEntity, false}, "actor": {itsEntity, false},
	"view": {nobody, false}, "table": {nobody, false}, "job": {nobody, true}, "daemon": {nobody, false},
}

// ofEntities returns the kinds that a call to an entity can cause in every test kit, without the given ones.
func ofEntities(except ...string) []string {
	except = append(except, "route", "job", "daemon", "table")
	return slices.DeleteFunc(slices.Sorted(maps.Keys(kinds)), func(kind string) bool { return slices.Contains(except, kind) })
}

// A way starts functions.
type way struct {
	name  string
	kinds []string
	start func(id string) error
	// failure is returned by the functions until interrupt has been called.
	failure   error
	interrupt func()
	// again causes the run that the way is about, if start does not.
	again func(id string) error
}

// try runs the functions of a way, and checks what they have seen.
func (s *service) try(tb testing.TB, w way, elapse func(time.Duration)) {
	tb.Helper()
	earlier := map[string]int{}
	for _, kind := range w.kinds {
		id := "acme/" + kind + "." + w.name
		if kind == "job" || kind == "daemon" {
			id = kind
		}
		earlier[id] = 0
		s.fail(id, w.failure)
		if id == kind {
			continue
		}
		if err := w.start(id); err != nil && w.failure == nil {
			tb.Errorf("starting %s: %v", id, err)
		}
	}

	elapse(5 * time.Second)
	if w.again != nil {
		if w.interrupt != nil {
			w.interrupt()
		}
		for id := range earlier {
			earlier[id] = len(s.runsOf(id))
			if kindOf(id) != "workflow" && kindOf(id) != "branch" { // a replay must not differ
				s.fail(id, nil)
			}
		}
		for id := range earlier {
			if err := w.again(id); err != nil {
				tb.Errorf("repeating %s: %v", id, err)
			}
		}
	}

	for id, n := range earlier {
		for i := 0; i < 120 && len(s.runsOf(id)) == n; i++ {
			elapse(time.Second)
		}
		if len(s.runsOf(id)) == n {
			tb.Errorf("%s has not run in way %s", id, w.name)
		}
		s.check(tb, id)
	}
}

func (s *service) check(tb testing.TB, id string) {
	tb.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	kind := kinds[kindOf(id)]
	want := run{confined: kind.owner != nobody}
	if want.confined && kindOf(id) != "actor" { // an actor has no context.Context
		want.tenant = "acme"
	}

	for _, got := range s.runs[id] {
		if want.key == "" || id == "job" { // each occurrence has its own key
			want.key = got.key
		}
		if got != want || kind.hasKey == (got.key == "") {
			tb.Errorf("%s: got %+v, want %+v; a key is expected: %v", id, got, want, kind.hasKey)
		}
	}

	for other, runs := range s.runs {
		if other != id && want.key != "" && runs[0].key == want.key {
			tb.Errorf("%s and %s have the same key", id, other)
		}
	}
}

// asAcme returns the context of a request of the tenant acme, with a command ID.
func asAcme(ctx context.Context, command string) context.Context {
	return sharding.CommandID(scope.With(ctx, scope.New(scope.Tenant(tenant.New("acme")), nil, nil, nil)), command)
}

// askThrough returns a start function that calls the desk as acme.
func (s *service) askThrough(ctx context.Context, r sharding.Router) func(string) error {
	return func(id string) error {
		_, err := s.start.Ask(asAcme(ctx, id), r, id, 0)
		return err
	}
}

func sleep(d time.Duration) { time.Sleep(d) }

// cluster runs the service on two nodes.
type cluster struct {
	*service

	t   *testing.T
	rig *rig.Rig
	web *http.Transport
}

func startCluster(t *testing.T, strict bool) *cluster {
	t.Helper()
	c := &cluster{service: newService(), t: t}
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view.sqlite"))
	if err != nil {
		t.Fatal(err)
	}

	c.entities = append(c.entities, projection.New(projection.Config[string, *sql.Tx]{
		Name: "table", Source: c.desks, View: projection.SQLite(db), Processes: 1, Schema: []string{"CREATE TABLE desks (id TEXT)"},
		Reset: func(context.Context, *sql.Tx) error { return nil },
		Handle: func(ctx context.Context, _ *sql.Tx, e projection.Envelope[string]) error {
			return c.seeAs(ctx, "table", e.Entity)
		},
	}))
	c.rig = rig.New(rig.Config{Seed: 1, Nodes: 2, Node: func(*rig.Process) holdfast.Config {
		return holdfast.Config{
			Cluster: "scopes", Entities: c.entities, StrictTenants: strict, Logger: slog.New(slog.DiscardHandler),
			Management: holdfast.Management{Tokens: []string{token}, AllowEntityCalls: true},
			AfterCall:  c.checkAfterCall,
		}
	}})
	c.web = memnet.Transport(c.rig.Dial)
	t.Cleanup(func() {
		c.web.CloseIdleConnections()
		c.rig.Close()
		sleep(time.Hour) // the calls of the killed processes expire
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	c.awaitNodes()
	return c
}

// checkAfterCall checks that AfterCall cannot reach another tenant, whatever has caused the reported call.
func (c *cluster) checkAfterCall(ctx context.Context, call sharding.FinishedCall) {
	if call.Type == "vault" {
		return
	}

	r := sharding.RouterOf(ctx)
	for _, ctx := range []context.Context{ctx, context.Background()} {
		if _, err := c.peek.Ask(ctx, r, "globex/1", 0); err == nil { //nolint:contextcheck // one is unrelated on purpose
			c.t.Errorf("AfterCall for %s/%s has called another tenant", call.Type, call.ID)
		}
	}
}

func (c *cluster) awaitNodes() {
	sleep(20 * time.Second)
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	if err := c.rig.Live(ctx); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) node(i int) *holdfast.Node { return c.rig.Places()[i].Now().Node() }

func (c *cluster) crash() {
	for _, p := range c.rig.Living() {
		c.rig.Kill(p, true, time.Second)
	}
	c.awaitNodes()
}

// request sends an HTTP request with an idempotency key.
func (c *cluster) request(id string) error {
	name, ok := strings.CutPrefix(id, "acme/")
	if !ok { // jobs and daemons need no request
		return nil
	}
	path := "/desks/"
	if kindOf(id) == "route" {
		path = "/routes/"
	}
	r, w := httptest.NewRequestWithContext(c.t.Context(), http.MethodPost, path+name, strings.NewReader("0")), httptest.NewRecorder()
	r.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {name}}
	c.routes(c.node(0)).ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		return errors.New(w.Body.String())
	}
	return nil
}

// operate returns a function that sends an operator's request. It replaces ID in the path and in the fields.
func (c *cluster) operate(method, path, fields string) func(id string) error {
	return func(id string) error {
		address := fmt.Sprintf("http://%s:%d%s", c.rig.Places()[0].Host(), holdfast.DefaultManagementPort, strings.ReplaceAll(path, "ID", url.PathEscape(id)))
		r, err := http.NewRequestWithContext(c.t.Context(), method, address, strings.NewReader("{"+strings.ReplaceAll(fields, "ID", id)+"}"))
		if err != nil {
			return err
		}
		r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}}
		resp, err := memnet.Web{Transport: c.web}.RoundTrip(r)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode >= http.StatusMultipleChoices {
			err = errors.New(string(body))
		}
		return errors.Join(err, resp.Body.Close())
	}
}

// drain moves all shards, by draining each node in turn.
func (c *cluster) drain(id string) (err error) {
	for i := range 2 {
		for _, operation := range []string{"drain", "uncordon"} {
			err = errors.Join(err, c.operate("PUT", "/cluster/members/"+url.PathEscape(string(c.node(i).Self().ID)), `"operation":"`+operation+`"`)(id))
			sleep(5 * time.Second)
		}
	}
	return err
}

// rerunFromGo reruns a reaction through a router that hides the node.
func (c *cluster) rerunFromGo(id string) error {
	for _, p := range c.node(1).Projections() {
		if r, ok := p.(projection.ManagedReaction); ok {
			_, err := r.Rerun(c.t.Context(), projection.EventID{Entity: id, Seq: 1}, false, projection.AdminOptions{Router: struct{ sharding.Router }{c.node(1)}})
			return err
		}
	}
	return errors.New("the node has no reaction")
}

func (c *cluster) ways() []way {
	ctx, errBroken, errDeclined := c.t.Context(), errors.New("broken"), sharding.Reject("declined")
	retried := []string{"route", "handler", "query", "step", "reminder", "reaction", "view", "job", "daemon"}
	workflows, step, reaction := []string{"workflow", "branch", "step"}, []string{"step"}, []string{"reaction"}
	byOperator := func(name string, kinds []string, failure error, again func(string) error) way {
		return way{name: name, kinds: kinds, start: c.request, failure: failure, again: again}
	}
	return []way{
		{name: "request", kinds: append(ofEntities(), "route"), start: c.request},
		{name: "node-0", kinds: ofEntities(), start: c.askThrough(ctx, c.node(0))},
		{name: "node-1", kinds: ofEntities(), start: c.askThrough(ctx, c.node(1))},
		{name: "tell", kinds: ofEntities(), start: func(id string) error { return c.start.Tell(asAcme(ctx, id), c.node(0), id, 0) }},
		{name: "main", kinds: ofEntities(), start: func(id string) error { return c.start.Tell(sharding.CommandID(ctx, id), c.node(0), id, 0) }},
		{name: "transaction", kinds: ofEntities("handler"), start: func(id string) error {
			return persistence.Transact(asAcme(ctx, id), c.node(0), c.note.On("acme/1", 0, nil), c.note.On(id, 0, nil))
		}},
		{name: "two-tenants", kinds: ofEntities("handler"), start: func(id string) error {
			return persistence.Transact(sharding.CommandID(ctx, id), c.node(0), c.note.On("aaa/1", 0, nil), c.note.On(id, 0, nil), c.note.On("zzz/1", 0, nil))
		}},
		{name: "start-on", kinds: workflows, start: func(id string) error {
			return persistence.Transact(ctx, c.node(0), c.note.On("aaa/1", 0, nil), c.trips.StartOn(id, 0))
		}},
		{name: "root-context", kinds: []string{"actor"}, start: func(id string) error { return c.actors.Send(ctx, c.node(0), "globex/1", wrapperspb.String(id)) }},
		{name: "retry", kinds: retried, start: c.request, failure: errBroken, again: c.request},
		{name: "call", kinds: ofEntities(), start: c.operate("POST", "/cluster/entity/calls", `"type":"desk","id":"ID","method":"start","request":0,"commandId":"ID","reason":"test"`)},
		byOperator("rerun", reaction, errDeclined, c.operate("POST", "/cluster/reactions/reaction", `"operation":"rerun","entity":"ID","seq":1,"reason":"test"`)),
		byOperator("rerun-from-go", reaction, errDeclined, c.rerunFromGo),
		byOperator("rebuild", []string{"table"}, nil, c.operate("PUT", "/cluster/projections/table/1", `"operation":"rebuild"`)),
		byOperator("run-now", []string{"job"}, nil, c.operate("POST", "/cluster/schedules/job", `"operation":"run","due":"1999-12-31T12:00:00Z","reason":"test"`)),
		byOperator("resume", step, errBroken, c.operate("PUT", "/workflows/trip/ID", `"operation":"retry"`)),
		byOperator("cancel", step, nil, c.operate("PUT", "/workflows/trip/ID", `"operation":"cancel","reason":"test"`)),
		byOperator("signal", workflows, nil, c.operate("POST", "/cluster/workflows/trip/ID", `"operation":"signal","signal":"go","value":1,"commandId":"ID","reason":"test"`)),
		byOperator("drain", []string{"stop"}, nil, c.drain),
		byOperator("move", []string{"timer"}, nil, c.drain),
		{name: "crash", kinds: append(retried, "workflow", "branch"), start: c.request, failure: errBroken, interrupt: c.crash, again: c.request},
	}
}

// Each function must see its tenant, be confined to it, and have a key that is unique and the same in every run.
func TestScopeOfEveryFunction(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(6)
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("nodes/strict=", strict), func(t *testing.T) {
			sample.Select(t)
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, strict)
				for _, w := range c.ways() {
					c.try(t, w, sleep)
				}
			})
		})
		t.Run(fmt.Sprint("holdfasttest/strict=", strict), func(t *testing.T) {
			s := newService()
			configure := func(_ int, c *holdfast.Config) { c.StrictTenants = strict }
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: s.entities, Configure: configure}, func(c *holdfasttest.Cluster) {
				s.try(c, way{name: "kit", kinds: append(ofEntities(), "job", "daemon"), start: s.askThrough(c.Context(), c)}, sleep)
			})
		})
	}

	t.Run("workflowtest", func(t *testing.T) {
		s := newService()
		kit := workflowtest.New(t, s.entities...)
		s.try(t, way{name: "kit", kinds: append(ofEntities(), "job", "daemon"), start: s.askThrough(t.Context(), kit)}, kit.Advance)
	})
	t.Run("persistencetest", func(t *testing.T) {
		s := newService()
		kit, others := persistencetest.New(t, s.desks), workflowtest.New(t, s.entities...)
		kit.CallThrough(others)
		ask, advance := s.askThrough(t.Context(), kit), func(d time.Duration) { kit.Advance(d); others.Advance(d) }
		s.try(t, way{name: "kit", kinds: ofEntities("reaction", "view"), start: ask}, advance)
		s.try(t, way{name: "retry", kinds: []string{"handler"}, start: ask, failure: errors.New("broken"), again: ask}, advance)
	})
}

// A rejection whose sender receives no error must be reported. Healthy calls and rejected Asks must not be.
func TestRejectedTellIsReported(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, true)
		reported := func() (types []string) {
			sleep(10 * time.Second)
			for _, p := range c.node(0).Problems(t.Context()).Problems {
				if p.Kind == problems.TellOutsideTenant {
					types = append(types, p.About)
				}
			}
			slices.Sort(types)
			return types
		}
		c.try(t, c.ways()[0], sleep)
		if got := reported(); len(got) > 0 {
			t.Errorf("got problems with %v, want none", got)
		}

		c.fail("acme/timer.lost", sharding.ErrOtherTenant)
		c.fail("acme/handler.lost", sharding.ErrOtherTenant)
		err := errors.Join(
			c.request("acme/timer.lost"),
			c.start.Tell(t.Context(), c.node(0), "acme/handler.lost", 0),
			c.actors.Send(t.Context(), c.node(0), "acme/1", wrapperspb.Bytes([]byte("globex/1"))))
		if got, want := reported(), []string{"actor", "clock", "desk"}; !slices.Equal(got, want) || err != nil {
			t.Errorf("got problems with %v, %v; want %v", got, err, want)
		}
	})
}

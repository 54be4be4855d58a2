package api_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pagetest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

var update = flag.Bool("update", false, "write the tables of the manual")

// idiom is a row of the reference page.
type idiom struct {
	name string
	want storeCost
	// prepare, which may be nil, is not counted. Each use of the idiom has its own id.
	prepare, use func(id string)
}

// measure checks the cost of each idiom, and returns them as a table. The first uses also load entities and claim
// shards, and timers may cause unrelated operations, so it takes the cheapest of several uses.
func (m *meteredNode) measure(idioms []idiom) string {
	var table strings.Builder
	table.WriteString("| Operation | Reads | Writes | Round trips |\n|---|---|---|---|\n")
	for row, i := range idioms {
		var got storeCost
		uses := 12 // an entity does extra work for its first nine commands
		if i.prepare != nil {
			uses = 3
		}

		for n := range uses {
			id := fmt.Sprint("id-", row, "-", n)
			if i.prepare != nil {
				i.prepare(id)
			}
			m.store.take()
			i.use(id)
			if c := m.store.take(); n == 0 || c.reads+c.writes+c.trips < got.reads+got.writes+got.trips {
				got = c
			}
		}

		if got != i.want {
			m.Errorf("%s: got %+v, want %+v", i.name, got, i.want)
		}
		fmt.Fprintf(&table, "| %s | %d | %d | %d |\n", i.name, got.reads, got.writes, got.trips)
	}
	return table.String()
}

// The manual's page of store operations is generated from these tables.
func TestStoreOperations(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(4)
	for part, measure := range slowtest.Sorted(map[string]func(*testing.T) string{
		"routes": routeCosts, "entities": entityCosts, "reactions": reactionCosts, "workflows": workflowCosts,
	}) {
		t.Run(part, func(t *testing.T) {
			sample.Select(t)
			if table := measure(t); !t.Failed() {
				pagetest.Keep(t, "..", "internals/store-operations.md", part, table, *update)
			}
		})
	}
}

// costRoutes has the entity types and the routes for routeCosts.
type costRoutes struct {
	plain, erasable, open counter
	waits                 *workflow.Type[int, int]
	// anonymous is a Mux without a Caller.
	anonymous *api.Mux
}

const costSignal = workflow.SignalName[int]("paid")

func newCostRoutes() *costRoutes {
	receive := func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return costSignal.Receive(ctx, w, 24*time.Hour)
	}
	return &costRoutes{
		plain: newCounter("plain"), erasable: newCounter("erasable").erasable(), open: newCounter("anonymous"),
		waits: workflow.New("waits", receive),
	}
}

func (c *costRoutes) handler(n *holdfast.Node) http.Handler {
	c.anonymous = quietMux(n)
	api.Handle(c.anonymous, "POST /method/{id}", c.open.add)
	m := quietMux(n)
	m.Caller = byToken
	api.Webhook(m.Signed(secret), "POST /plain/hook/{id}", c.waits, costSignal)
	for name, e := range map[string]counter{"plain": c.plain, "erasable": c.erasable} {
		api.Handle(m, "POST /"+name+"/method/{id}", e.add)
		api.HandleFunc(m, "POST /"+name+"/one/{id}", e.add.Ask)
		api.HandleFunc(m, "POST /"+name+"/query/{id}", func(ctx context.Context, r sharding.Router, id string, by int) (int, error) {
			if _, err := e.get.Ask(ctx, r, id, struct{}{}); err != nil {
				return 0, err
			}
			return e.add.Ask(ctx, r, id, by)
		})
		api.HandleFunc(m, "POST /"+name+"/two/{id}", func(ctx context.Context, r sharding.Router, id, to string) (int, error) {
			if _, err := e.add.Ask(ctx, r, id, -1); err != nil {
				return 0, err
			}
			return e.add.Ask(ctx, r, strings.ToLower(to), 1)
		})
		api.HandleFunc(m, "POST /"+name+"/transaction/{id}", func(ctx context.Context, r sharding.Router, id, to string) (struct{}, error) {
			return struct{}{}, persistence.Transact(ctx, r, e.add.On(id, -1, nil), e.add.On(to, 1, nil))
		})
		receive := func(ctx context.Context, r sharding.Router, id string, _ struct{}, _ string) (*int, error) {
			n, err := e.add.Ask(ctx, r, id, 1)
			return &n, err
		}
		api.Socket(m, "GET /"+name+"/socket/{id}", api.SocketConfig[struct{}, string, int]{Receive: receive})
		api.Socket(m, "GET /"+name+"/messages/{id}", api.SocketConfig[struct{}, string, int]{Receive: receive, MessageID: strings.Clone})
	}
	return m
}

func routeCosts(t *testing.T) (table string) {
	c := newCostRoutes()
	entities := []sharding.Entity{c.plain, c.erasable, c.open, c.waits}
	c.waits.Shards = 1
	runMetered(t, entities, c.handler, func(m *meteredNode) {
		keyed := func(caller, path, body string) func(string) {
			return func(id string) { m.post(m.handler, path, body, as(caller, keyHeader, id)...) }
		}
		message := func(path string) func(string) {
			header := http.Header{"Authorization": {"Bearer anna"}}
			conn, _, err := websocket.Dial(m.Context(), "ws://localhost"+path, &websocket.DialOptions{HTTPClient: m.Client(), HTTPHeader: header}) //nolint:bodyclose // Dial closes it
			m.check(nil, err)
			m.sockets = append(m.sockets, conn)
			return func(id string) {
				m.check(nil, conn.Write(m.Context(), websocket.MessageText, []byte(id)))
				m.check(nil, wsjson.Read(m.Context(), conn, new(int)))
			}
		}
		start := func(w *workflow.Type[int, int]) func(string) {
			return func(id string) {
				m.check(nil, w.Start(m.Context(), m.Node(0), id, 0))
				time.Sleep(time.Second)
			}
		}
		hook := func(path string) func(string) {
			return func(id string) { m.post(m.handler, path+id, "1", signature(t, secret, id, "1", time.Now())...) }
		}
		for i := range 50 { // the node learns the tokens of the request log
			keyed("anna", "/plain/one/a", "1")(strconv.Itoa(i))
		}

		table = m.measure([]idiom{
			{"`Handle` without a key", storeCost{0, 1, 1}, nil, func(string) { m.post(m.handler, "/plain/method/a", "1", as("anna")...) }},
			{"`Handle` with a key, without `Caller`", storeCost{0, 1, 1}, nil, func(id string) { m.post(c.anonymous, "/method/a", "1", keyHeader, id) }},
			{"`Handle` with a key and `Caller`", storeCost{0, 1, 1}, nil, keyed("anna", "/plain/method/a", "1")},
			{"The same with a tenant", storeCost{0, 1, 1}, nil, keyed("anna@north", "/plain/method/a", "1")},
			{"The same for an erasable type", storeCost{0, 1, 1}, nil, keyed("anna", "/erasable/method/a", "1")},
			{"`HandleFunc` without a key, one command", storeCost{0, 1, 1}, nil, func(string) { m.post(m.handler, "/plain/one/a", "1", as("anna")...) }},
			{"`HandleFunc` with a key, one command", storeCost{0, 4, 4}, nil, keyed("anna", "/plain/one/a", "1")},
			{"The same for an erasable type", storeCost{0, 4, 4}, nil, keyed("anna", "/erasable/one/a", "1")},
			{"The same if the entity has just been loaded", storeCost{0, 5, 5}, func(id string) {
				m.check(c.erasable.get.Ask(m.Context(), m.Node(0), id, struct{}{}))
			}, func(id string) { keyed("anna", "/erasable/one/"+id, "1")(id) }},
			{"`HandleFunc` with a key, one transaction", storeCost{0, 4, 4}, nil, keyed("anna", "/plain/transaction/a", `"b"`)},
			{"`HandleFunc` with a key, a query and a command", storeCost{1, 4, 5}, nil, keyed("anna", "/plain/query/a", "1")},
			{"`HandleFunc` with a key, two commands", storeCost{0, 6, 6}, nil, keyed("anna", "/plain/two/a", `"b"`)},
			{"The same if one entity's ID is not in the request", storeCost{0, 6, 6}, nil, keyed("anna", "/plain/two/a", `"B"`)},
			{"The same for an erasable type", storeCost{0, 6, 6}, nil, keyed("anna", "/erasable/two/a", `"B"`)},
			{"`HandleFunc` with a key and only a tenant, one command", storeCost{0, 5, 5}, nil, keyed("@north", "/plain/one/a", "1")},
			{"Signed `Webhook`", storeCost{1, 1, 2}, start(c.waits), hook("/plain/hook/")},
			{"Socket message without an ID, one command", storeCost{0, 1, 1}, nil, message("/plain/socket/a")},
			{"Socket message with a `MessageID`, one command", storeCost{0, 4, 4}, nil, message("/plain/messages/a")},
			{"The same for an erasable type", storeCost{0, 4, 4}, nil, message("/erasable/messages/a")},
		})
	})
	return table
}

// dueOrder is an entity with a reminder at Due, unless that is zero.
type dueOrder struct {
	Due   time.Time
	Sends bool
}

func entityCosts(t *testing.T) (table string) {
	accounts, busy := newCounter("account"), newCounter("busy")
	accounts.PassivateAfter = 5 * time.Second
	state := func(r persistence.Result[int]) int { return r.State }
	withContext := persistence.HandleResult(accounts.Type, "pay", func(ctx context.Context, _ persistence.Result[int], to string) (_ []int, err error) {
		if to != "" {
			_, err = busy.add.Ask(ctx, sharding.RouterOf(ctx), to, 1)
		}
		return []int{1}, err
	}, state)
	orders := persistence.NewType("order", func(_, e dueOrder) dueOrder { return e })
	orders.Shards, orders.PassivateAfter = 1, 5*time.Second
	place := persistence.Handle(orders, "place", func(_, q dueOrder) ([]dueOrder, error) { return []dueOrder{q}, nil }, func(dueOrder) int { return 0 })
	look := persistence.Query(orders, "look", func(dueOrder, struct{}) (int, error) { return 0, nil })
	persistence.Remind(orders, func(o dueOrder) []persistence.Reminder {
		if o.Due.IsZero() {
			return nil
		}
		return []persistence.Reminder{{Name: "cancel", Due: o.Due}}
	}, func(ctx context.Context, r persistence.Result[dueOrder], _ persistence.Reminder) (_ []dueOrder, err error) {
		if r.State.Sends {
			_, err = busy.add.Ask(ctx, sharding.RouterOf(ctx), "a", 1)
		}
		return []dueOrder{{}}, err
	})
	runMetered(t, []sharding.Entity{accounts, busy, orders}, nil, func(m *meteredNode) {
		ctx, n := m.Context(), m.Node(0)
		with := func(id string) context.Context { return sharding.CommandID(ctx, id) }
		evicted := func(id string) {
			m.check(accounts.add.Ask(ctx, n, id, 1))
			m.check(accounts.add.Ask(ctx, n, id+"b", 1))
			time.Sleep(20 * time.Second)
		}
		transfer := func(id, from string) {
			m.check(nil, persistence.Transact(with(id), n, accounts.add.On(from, -1, nil), accounts.add.On(from+"b", 1, nil)))
		}
		remind := func(id string) { m.check(place.Ask(ctx, n, id, dueOrder{Due: time.Now().Add(240 * time.Hour).UTC()})) }
		pending := func(id string) { remind(id); time.Sleep(20 * time.Second) }
		almostDue := func(sends bool) func(string) {
			return func(id string) {
				time.Sleep(time.Minute)
				m.check(place.Ask(ctx, n, id, dueOrder{time.Now().Add(2 * time.Second).UTC(), sends}))
				time.Sleep(1500 * time.Millisecond)
				m.check(busy.get.Ask(ctx, n, "a", struct{}{}))
			}
		}
		fire := func(string) { time.Sleep(40 * time.Second) }
		table = m.measure([]idiom{
			{"Command without an ID", storeCost{0, 1, 1}, nil, func(string) { m.check(accounts.add.Ask(ctx, n, "a", 1)) }},
			{"Command with an ID", storeCost{0, 1, 1}, nil, func(id string) { m.check(accounts.add.Ask(with(id), n, "a", 1)) }},
			{"`HandleResult` with an ID, without calls", storeCost{0, 1, 1}, nil, func(id string) { m.check(withContext.Ask(with(id), n, "a", "")) }},
			{"The same with a nested command", storeCost{1, 3, 4}, nil, func(id string) { m.check(withContext.Ask(with(id), n, "a", "b")) }},
			{"Transaction of two entities", storeCost{0, 1, 1}, nil, func(id string) { transfer(id, "a") }},
			{"Query that loads its entity", storeCost{1, 0, 1}, evicted, func(id string) { m.check(accounts.get.Ask(ctx, n, id, struct{}{})) }},
			{"The same with a pending reminder", storeCost{1, 0, 1}, pending, func(id string) { m.check(look.Ask(ctx, n, id, struct{}{})) }},
			{"Command that loads its entity", storeCost{1, 1, 2}, evicted, func(id string) { m.check(accounts.add.Ask(with(id), n, id, 1)) }},
			{"The same with a pending reminder", storeCost{1, 1, 2}, pending, remind},
			{"`HandleResult` with an ID that loads its entity", storeCost{2, 1, 3}, evicted, func(id string) { m.check(withContext.Ask(with(id), n, id, "")) }},
			{"Transaction that loads two entities", storeCost{2, 1, 3}, evicted, func(id string) { transfer(id, id) }},
			{"Command that sets a reminder", storeCost{0, 2, 2}, func(id string) { m.check(look.Ask(ctx, n, id, struct{}{})) }, remind},
			{"Reminder that fires, with the later write of the index", storeCost{0, 2, 2}, almostDue(false), fire},
			{"The same if it sends a command", storeCost{2, 5, 7}, almostDue(true), fire},
		})
	})
	return table
}

func reactionCosts(t *testing.T) (table string) {
	accounts, orders := newCounter("account"), newCounter("order")
	reserving := projection.React("reserving", orders.Type, projection.FromNow(), func(ctx context.Context, r sharding.Router, _ projection.Envelope[int]) error {
		_, err := accounts.add.Ask(ctx, r, "a", 1)
		return err
	})
	runMetered(t, []sharding.Entity{accounts, orders, reserving}, nil, func(m *meteredNode) {
		table = m.measure([]idiom{
			{"Command, and a reaction to its event that sends one command", storeCost{1, 3, 4}, nil, func(string) {
				m.check(orders.add.Ask(m.Context(), m.Node(0), "a", 1))
				time.Sleep(3 * time.Second)
			}},
		})
	})
	return table
}

func workflowCosts(t *testing.T) (table string) {
	accounts := newCounter("account")
	flows := workflow.New("flow", func(ctx context.Context, w *workflow.Run, kind string) (n int, err error) {
		for i := 0; i < 3 && err == nil; i++ {
			switch kind {
			case "steps":
				n, err = workflow.Step(ctx, w, strconv.Itoa(i), func(context.Context) (int, error) { return 1, nil })
			case "calls":
				n, err = accounts.add.Ask(ctx, w, "a", 1)
			case "commands":
				n, err = workflow.Step(ctx, w, strconv.Itoa(i), func(ctx context.Context) (int, error) {
					return accounts.add.Ask(ctx, sharding.RouterOf(ctx), "a", 1)
				})
			case "signal":
				return costSignal.Receive(ctx, w, time.Hour)
			}
		}
		return n, err
	})
	flows.Shards = 1
	runMetered(t, []sharding.Entity{accounts, flows}, nil, func(m *meteredNode) {
		ctx, n := m.Context(), m.Node(0)
		settle := func(string) { time.Sleep(20 * time.Second) }
		run := func(kind string) func(string) { return func(id string) { m.check(flows.Run(ctx, n, id, kind)) } }
		waiting := func(d time.Duration) func(string) {
			return func(id string) {
				settle(id)
				m.check(nil, flows.Start(ctx, n, id, "signal"))
				time.Sleep(d)
			}
		}
		signal := func(id string) { m.check(nil, costSignal.Send(sharding.CommandID(ctx, id), n, flows, id, 1)) }
		for i := range 70 { // the node learns the tokens of the request log
			run("commands")(strconv.Itoa(i))
		}

		table = m.measure([]idiom{
			{"Workflow without steps", storeCost{0, 3, 3}, settle, run("nothing")},
			{"Workflow with three Steps", storeCost{0, 6, 6}, settle, run("steps")},
			{"Workflow with three calls", storeCost{0, 9, 9}, settle, run("calls")},
			{"Workflow with three Steps that each send a command", storeCost{0, 12, 12}, settle, run("commands")},
			{"Signal to a workflow in memory", storeCost{0, 1, 1}, waiting(time.Second), signal},
			{"Signal that loads its workflow", storeCost{1, 2, 3}, waiting(10 * time.Minute), signal},
		})
	})
	return table
}

// An entity has one write in flight, so the number of writes limits its rate. Declaring Erase must not add a write for
// each request, also for a durable state, which has no batches.
func TestBusyErasableEntity(t *testing.T) {
	slowtest.Skip(t)
	const callers, each = 32, 5
	events := newCounter("events").erasable()
	states := persistence.NewState[int]("state")
	set := persistence.Update(states, "add", func(n, by int) (int, error) { return n + by, nil }, func(n int) int { return n })
	persistence.Erase(states, "erase", func(int, struct{}) ([]int, error) { return nil, nil }, func(n int) int { return n })
	routes := func(n *holdfast.Node) http.Handler {
		m := quietMux(n)
		m.Caller = byToken
		api.HandleFunc(m, "POST /events/{id}", events.add.Ask)
		api.HandleFunc(m, "POST /state/{id}", set.Ask)
		return m
	}
	runMetered(t, []sharding.Entity{events, states}, routes, func(m *meteredNode) {
		for _, tt := range []struct {
			entityType, prefix string
			most               int
		}{
			{"events", "", callers * each / 2},
			{"events", "keep30d-", callers * each / 2}, // each request has its own secret
			{"state", "", callers*each + 10},
		} {
			before := m.store.writesTo(tt.entityType)
			var all sync.WaitGroup
			for c := range callers {
				all.Go(func() {
					for i := range each {
						m.post(m.handler, "/"+tt.entityType+"/room", "1", as("anna", keyHeader, fmt.Sprint(tt.prefix, c, "-", i))...)
					}
				})
			}
			all.Wait()
			if got := m.store.writesTo(tt.entityType) - before; got > tt.most {
				m.Errorf("%+v: got %d writes for %d requests", tt, got, callers*each)
			}
		}
	})
}

// The simulated store delays a batch only once, so simulations show the gain of batches.
func TestSimulatedBatchTakesOneRoundTrip(t *testing.T) {
	slowtest.Skip(t)
	accounts := newCounter("account")
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts}}, func(c *holdfasttest.Cluster) {
		deposit := func() {
			if _, err := accounts.add.Ask(c.Context(), c.Node(0), "a", 1); err != nil {
				c.Error(err)
			}
		}
		deposit()
		began := time.Now()
		var all sync.WaitGroup
		for range 64 {
			all.Go(deposit)
		}
		all.Wait()
		if took := time.Since(began); took > 30*time.Millisecond { // a round trip takes up to 3 ms
			c.Errorf("64 concurrent commands took %v of virtual time, want at most 30 ms", took)
		}
	})
}

package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// errand asks a service to charge an account from one place.
type errand struct {
	Name    string `json:"name"`
	Place   string `json:"place"`
	Account string `json:"account"`
	// Use is "Scope", "AnyTenant" or "".
	Use string `json:"use"`
}

// couriers is a service that runs errands in every place where a program can call an entity.
type couriers struct {
	entities []sharding.Entity
	charge   sharding.Method[string, struct{}]
	charged  sharding.Method[string, bool]
	run      sharding.Method[errand, struct{}]
	peek     sharding.Method[errand, struct{}]
	trips    *workflow.Type[errand, struct{}]
	// outcomes has the error of each errand by its name.
	outcomes sync.Map
}

// target returns the context and the ID for the call of an errand.
func (e errand) target(ctx context.Context) (context.Context, string) {
	switch e.Use {
	case "Scope":
		return ctx, api.CallerOf(ctx).Scope(e.Account)
	case "AnyTenant":
		return api.AnyTenant(ctx), e.Account
	}
	return ctx, e.Account
}

func (s *couriers) do(ctx context.Context, r sharding.Router, e errand) {
	call, id := e.target(ctx) //nolint:contextcheck // derived from ctx
	var err error
	switch e.Place {
	case "transaction", "transaction with an ID":
		err = persistence.Transact(call, r, s.charge.On("acme/own", "", nil), s.charge.On(id, e.Name, nil))
	case "live handler":
		_, err = s.charge.Ask(sharding.Live(call), r, id, e.Name)
	case "step with a record":
		_, err = sharding.Record(call, "charge", func(ctx context.Context) (struct{}, error) { return s.charge.Ask(ctx, r, id, e.Name) })
	case "watch", "watch in a step":
		for _, err = range s.charged.Watch(call, r, id, e.Name) {
			break
		}
		if err == nil { // only the watch is checked
			_, err = s.charge.Ask(api.AnyTenant(call), r, id, e.Name)
		}
	case "handler with another context", "step with another context":
		if e.Use != "AnyTenant" {
			call = context.Background()
		}
		fallthrough
	default:
		_, err = s.charge.Ask(call, r, id, e.Name)
	}
	s.outcomes.Store(e.Name, err)
}

func newCouriers() *couriers {
	s := &couriers{}
	accounts := persistence.NewType("account", func(_, name string) string { return name })
	s.charge = persistence.Handle(accounts, "charge", func(_, name string) ([]string, error) { return []string{name}, nil }, func(string) struct{} { return struct{}{} })
	s.charged = persistence.Query(accounts, "charged", func(last, name string) (bool, error) { return last == name, nil })

	s.trips = workflow.New("trip", func(ctx context.Context, w *workflow.Run, e errand) (out struct{}, err error) {
		switch e.Place {
		case "child":
			e.Place = "workflow"
			return s.trips.Run(ctx, w, w.ID()+"/child", e)
		case "next round":
			e.Place = "workflow"
			return out, workflow.Again(e)
		case "step", "step with a record", "step with another context", "step after a checkpoint", "watch in a step":
			return workflow.Step(ctx, w, "charge", func(ctx context.Context) (struct{}, error) {
				if _, resumed := workflow.LastCheckpoint[bool](ctx); !resumed && e.Place == "step after a checkpoint" {
					return out, errors.Join(workflow.Checkpoint(ctx, true), errors.New("try again"))
				}
				s.do(ctx, sharding.RouterOf(ctx), e)
				return out, nil
			})
		}

		if err = w.Sleep(ctx, time.Minute); err == nil { // the workflow is loaded again
			s.do(ctx, w, e)
		}
		return out, err
	})

	desks := persistence.NewType("desk", func(_, e errand) errand { return e })
	s.run = persistence.HandleResult(desks, "run", func(ctx context.Context, r persistence.Result[errand], e errand) (_ []errand, err error) {
		switch router := sharding.RouterOf(ctx); e.Place {
		case "effect", "reminder", "reaction":
			return []errand{e}, nil
		case "nested handler":
			e.Place = "handler"
			_, err = s.run.Ask(ctx, router, r.ID+"/next", e)
		case "handler with an ID":
			e.Place = "transaction with an ID"
			_, err = s.run.Ask(sharding.CommandID(ctx, e.Name), router, r.ID+"/next", e)
		case "tell":
			e.Place = "handler"
			err = s.run.Tell(ctx, router, r.ID+"/next", e)
		case "workflow of a handler":
			err = s.trips.Start(ctx, router, r.ID, e)
		case "workflow of a transaction":
			err = persistence.Transact(ctx, router, s.charge.On("acme/own", "", nil), s.trips.StartOn(r.ID, e))
		case "workflow alone in a transaction":
			err = persistence.Transact(ctx, router, s.trips.StartOn(r.ID, e))
		default:
			s.do(ctx, router, e)
		}
		return nil, err
	}, func(persistence.Result[errand]) struct{} { return struct{}{} })
	s.peek = persistence.QueryResult(desks, "peek", func(ctx context.Context, _ persistence.Result[errand], e errand) (struct{}, error) {
		s.do(ctx, sharding.RouterOf(ctx), e)
		return struct{}{}, nil
	})
	persistence.Effect(desks, func(ctx context.Context, r persistence.Result[errand], _ []errand) {
		if r.State.Place == "effect" {
			s.do(ctx, sharding.RouterOf(ctx), r.State)
		}
	})
	persistence.Remind(desks, func(e errand) []persistence.Reminder {
		if e.Place != "reminder" {
			return nil
		}
		return []persistence.Reminder{{Name: "charge", Due: time.Unix(1, 0)}}
	}, func(ctx context.Context, r persistence.Result[errand], _ persistence.Reminder) ([]errand, error) {
		s.do(ctx, sharding.RouterOf(ctx), r.State)
		return []errand{{}}, nil
	})
	react := projection.React("charge", desks, projection.From(time.Time{}), func(ctx context.Context, r sharding.Router, e projection.Envelope[errand]) error {
		if e.Event.Place == "reaction" {
			s.do(ctx, r, e.Event)
		}
		return nil
	})
	s.entities = []sharding.Entity{accounts, desks, s.trips, react}
	return s
}

func (s *couriers) routes(n *holdfast.Node) *api.Mux {
	m := quietMux(n)
	m.Caller = byToken
	api.Handle(m, "POST /accounts/{id}", s.charge)
	api.Handle(m, "PUT /desks/{id}", s.run)
	api.Handle(m, "PUT /queries/{id}", s.peek)
	api.Workflow(m, "/trips/{id}", s.trips)
	api.HandleFunc(m, "PUT /functions/{id}", s.run.Ask)
	m.HandleFunc("PUT /plain/{id}", func(_ http.ResponseWriter, r *http.Request) {
		var e errand
		_ = json.NewDecoder(r.Body).Decode(&e) // the outcome shows a failure
		s.do(r.Context(), n, e)
	})
	return m
}

// Only one of the three nodes has routes, so the others learn of the tenant from the calls.
func TestTenantHoldsInEveryPlace(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(2)
	places := [][2]string{
		{"desks", "handler"},
		{"desks", "handler with another context"},
		{"desks", "nested handler"},
		{"desks", "tell"},
		{"desks", "transaction"},
		{"desks", "effect"},
		{"desks", "reminder"},
		{"desks", "reaction"},
		{"desks", "workflow of a handler"},
		{"desks", "workflow of a transaction"},
		{"desks", "workflow alone in a transaction"},
		{"desks", "handler with an ID"},
		{"queries", "query"},
		{"functions", "handler"},
		{"plain", "HTTP handler"},
		{"trips", "workflow"},
		{"trips", "transaction"},
		{"trips", "step"},
		{"trips", "step with another context"},
		{"trips", "step after a checkpoint"},
		{"trips", "step with a record"},
		{"desks", "live handler"},
		{"trips", "watch in a step"},
		{"plain", "watch"},
		{"desks", "watch"},
		{"trips", "child"},
		{"trips", "next round"},
	}
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			sample.Select(t)
			s := newCouriers()
			configure := func(_ int, c *holdfast.Config) { c.StrictTenants = strict }
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: s.entities, Configure: configure}, func(c *holdfasttest.Cluster) {
				m := s.routes(c.Node(0))
				type expectation struct {
					id      string
					allowed bool
				}
				want := map[errand]expectation{}
				for i, p := range places {
					for j, tt := range []struct {
						prefix, use, full string
						allowed           bool
					}{
						{"acme/", "", "acme/", true},
						{"", "Scope", "acme/", true},
						{"globex/", "", "globex/", false},
						{"globex/", "AnyTenant", "globex/", true},
						{"shared-", "", "shared-", false},
						{"shared-", "AnyTenant", "shared-", true},
					} {
						name := fmt.Sprint(i, "-", j)
						e := errand{name, p[1], tt.prefix + name, tt.use}
						want[e] = expectation{tt.full + name, tt.allowed}
						body, _ := json.Marshal(e) //nolint:errchkjson // it has only strings
						if w := record(c.Context(), m, "PUT", "/"+p[0]+"/"+name, string(body), as("ann@acme", "Prefer", "wait=0")...); w.Code > 299 {
							c.Errorf("%+v: got %d %s", e, w.Code, w.Body)
						}
					}
				}

				time.Sleep(70 * time.Second)
				for e, tt := range want {
					outcome, done := s.outcomes.Load(e.Name)
					err, _ := outcome.(error)
					charged, _ := s.charged.Ask(c.Context(), c, tt.id, e.Name)
					if !done || charged != tt.allowed || (tt.allowed && err != nil) || (!tt.allowed && !errors.Is(err, sharding.ErrOtherTenant)) {
						c.Errorf("%+v: got done %v, charged %v and %v; want charged %v", e, done, charged, err, tt.allowed)
					}
				}
			})
		})
	}
}

func TestCallToOtherTenantIsForbidden(t *testing.T) {
	relays := persistence.NewType("relay", func(n, _ int) int { return n })
	forward := persistence.QueryResult(relays, "forward", func(ctx context.Context, _ persistence.Result[int], q struct {
		To string `json:"to"`
	},
	) (tally, error) {
		return read.Ask(ctx, sharding.RouterOf(ctx), q.To, struct{}{})
	})
	m := quietMux(nodeWith(t, nil, tallies, relays))
	m.Caller = byToken
	api.Handle(m, "POST /tallies/{id}", add)
	api.Handle(m, "GET /relays/{id}", forward)
	request{"POST", "/tallies/1", "", `{"by":7}`, 200, ""}.send(t, m, as("bob@globex")...)
	s := newSite(t, m, false)
	for _, accept := range []string{"application/json", "text/event-stream"} {
		for caller, want := range map[string]int{"ann@acme": 403, "bob@globex": 200} {
			if got, body := s.first("GET", "/relays/1?to=globex/1", "", as(caller, "Accept", accept)...); got != want {
				t.Errorf("%s with %s: got %d %s, want %d", caller, accept, got, body, want)
			}
		}
	}
}

// After a restart, a reminder and a reaction are confined before the node has seen any request. A service without
// tenants may have slashes in its IDs.
func TestBackgroundWorkAfterRestart(t *testing.T) {
	for caller, confined := range map[api.Caller]bool{{Tenant: "acme"}: true, {User: "ann"}: false} {
		var released atomic.Bool
		var outcomes sync.Map
		call := func(ctx context.Context, r sharding.Router, place string) error {
			if !released.Load() {
				return errors.New("not yet")
			}
			_, err := read.Ask(ctx, r, "globex/1", struct{}{})
			outcomes.Store(place, errors.Is(err, sharding.ErrOtherTenant))
			return nil
		}

		desks := persistence.NewType("desk", func(_, due bool) bool { return due })
		open := persistence.Handle(desks, "open", func(bool, struct{}) ([]bool, error) { return []bool{true}, nil }, func(due bool) bool { return due })
		persistence.Remind(desks, func(due bool) []persistence.Reminder {
			if !due {
				return nil
			}
			return []persistence.Reminder{{Name: "call", Due: time.Unix(1, 0)}}
		}, func(ctx context.Context, _ persistence.Result[bool], _ persistence.Reminder) ([]bool, error) {
			return []bool{false}, call(ctx, sharding.RouterOf(ctx), "reminder")
		})
		orders := persistence.NewType("order", func(n, _ int) int { return n })
		place := persistence.Handle(orders, "place", func(int, struct{}) ([]int, error) { return []int{1}, nil }, func(n int) int { return n })
		react := projection.React("call", orders, projection.FromNow(), func(ctx context.Context, r sharding.Router, _ projection.Envelope[int]) error {
			return call(ctx, r, "reaction")
		})

		for _, tt := range []struct {
			place    string
			entities []sharding.Entity
			route    func(*api.Mux)
		}{
			{"reminder", []sharding.Entity{tallies, desks}, func(m *api.Mux) { api.Handle(m, "POST /x/{id}", open) }},
			{"reaction", []sharding.Entity{tallies, orders, react}, func(m *api.Mux) { api.Handle(m, "POST /x/{id}", place) }},
		} {
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: tt.entities}, func(c *holdfasttest.Cluster) {
				released.Store(false)
				outcomes.Clear()
				m := quietMux(c.Node(0))
				m.Caller = func(*http.Request) (api.Caller, error) { return caller, nil }
				m.ID = func(*http.Request) (string, error) { return "north/1", nil }
				tt.route(m)
				if w := record(c.Context(), m, "POST", "/x/1", "{}"); w.Code != http.StatusOK {
					c.Fatalf("got %d %s", w.Code, w.Body)
				}

				c.Replace(0, tt.entities...)
				released.Store(true)
				time.Sleep(2 * time.Minute)
				if got, _ := outcomes.Load(tt.place); got != confined {
					c.Errorf("%s of %+v: got confined = %v, want %v", tt.place, caller, got, confined)
				}
			})
		}
	}
}

// An event whose reaction leaves its tenant is reported, and waits for corrected code.
func TestReactionOutsideTenantWaits(t *testing.T) {
	orders := persistence.NewType("order", func(n, _ int) int { return n })
	place := persistence.Handle(orders, "place", func(int, struct{}) ([]int, error) { return []int{1}, nil }, func(n int) int { return n })
	totals := persistence.NewState[int]("total")
	count := persistence.Update(totals, "count", func(sum, n int) (int, error) { return sum + n, nil }, func(sum int) int { return sum })
	release := func(scoped bool) []sharding.Entity {
		return []sharding.Entity{orders, totals, projection.React("count", orders, projection.FromNow(),
			func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
				id := "all"
				if scoped {
					id = api.CallerOf(ctx).Scope(id)
				}
				_, err := count.Ask(ctx, r, id, e.Event)
				return err
			})}
	}

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: release(false)}, func(c *holdfasttest.Cluster) {
		m := quietMux(c.Node(0))
		m.Caller = byToken
		api.Handle(m, "POST /orders/{id}", place)
		record(c.Context(), m, "POST", "/orders/1", "{}", as("ann@acme")...)
		time.Sleep(3 * time.Minute)
		if got := fmt.Sprint(c.Node(0).Problems(c.Context())); !strings.Contains(got, "outside the caller's tenant") {
			c.Errorf("got the problems %s, want one about the reaction", got)
		}

		c.Replace(0, release(true)...)
		time.Sleep(2 * time.Minute)
		if got, err := totals.Load(c.Context(), c.Journal(), "acme/all"); err != nil || got.State != 1 {
			c.Errorf("got %d, %v, want 1", got.State, err)
		}
	})
}

package scopes_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
	"github.com/holdfast-go/holdfast/workflow"
)

// A run records the scope of one execution of a function.
type run struct {
	tenant, key string
	// confined is set if a call to another tenant was rejected.
	confined bool
}

// service has one function of each kind. The entity "acme/KIND.WAY" runs the function KIND.
type service struct {
	entities []sharding.Entity
	vaults   *persistence.Type[int, int]
	desks    *persistence.Type[string, string]
	trips    *workflow.Type[int, int]
	actors   *protoactor.Type
	// start causes the function to run. note does so through an effect, and can be part of a transaction.
	start, note             sharding.Method[int, int]
	peek, query, wind, tick sharding.Method[int, int]

	mu   sync.Mutex
	runs map[string][]run
	// failures has the error that the function of an entity returns.
	failures map[string]error
}

func kindOf(id string) string {
	kind, _, _ := strings.Cut(strings.TrimPrefix(id, "acme/"), ".")
	return kind
}

// see records a run. It calls another tenant with an unrelated context, so that only r can confine the call.
func (s *service) see(ctx context.Context, r sharding.Router, id string) error {
	seen := run{tenant: api.CallerOf(ctx).Tenant, key: sharding.Key(ctx)}
	_, err := s.peek.Ask(context.Background(), r, "globex/1", 0) //nolint:contextcheck // see above
	seen.confined = errors.Is(err, sharding.ErrOtherTenant) || (err != nil && strings.Contains(err.Error(), "outside the caller's tenant"))
	if err != nil && !seen.confined {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs[id] = append(s.runs[id], seen)
	return s.failures[id]
}

// seeAs calls see if the entity belongs to the given kind of function.
func (s *service) seeAs(ctx context.Context, kind, id string) error {
	if kindOf(id) != kind {
		return nil
	}
	return s.see(ctx, sharding.RouterOf(ctx), id)
}

func (s *service) fail(id string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures[id] = err
}

func (s *service) runsOf(id string) []run {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs[id]
}

// delegate starts a function that does not belong to the desk.
func (s *service) delegate(ctx context.Context, id string) (err error) {
	switch r := sharding.RouterOf(ctx); kindOf(id) {
	case "workflow", "branch", "step":
		err = s.trips.Start(ctx, r, id, 0)
	case "nested", "timer", "stop":
		_, err = s.wind.Ask(ctx, r, id, 0)
	case "query":
		_, err = s.query.Ask(ctx, r, id, 0)
	case "actor":
		err = s.actors.Send(ctx, r, id, wrapperspb.Bool(true))
	}
	return err
}

func newService() *service {
	s := &service{runs: map[string][]run{}, failures: map[string]error{}}
	s.vaults = persistence.NewType("vault", func(_, n int) int { return n })
	s.peek = persistence.Query(s.vaults, "peek", func(n, _ int) (int, error) { return n, nil })
	s.addDesks()
	s.addClocks()
	s.addTrips()
	s.actors = protoactor.NewType("actor", actor.PropsFromFunc(func(ctx actor.Context) {
		switch m := ctx.Message().(type) {
		case *wrapperspb.BoolValue:
			_ = s.see(context.Background(), protoactor.Router(ctx), protoactor.ID(ctx))
		case *wrapperspb.StringValue:
			ctx.ActorSystem().Root.Send(s.actors.PID(m.GetValue()), wrapperspb.Bool(true))
		case *wrapperspb.BytesValue:
			ctx.Send(s.actors.PID(string(m.GetValue())), wrapperspb.Bool(true))
		}
	}))
	// With one shard, a call through one of two nodes is local, and through the other one remote.
	s.vaults.Shards, s.desks.Shards, s.trips.Shards, s.actors.Shards = 1, 1, 1, 1
	s.entities = append(s.entities, s.vaults, s.desks, s.trips, s.actors,
		schedule.New("job", "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, _ time.Time) error { return s.see(ctx, r, "job") }),
		daemon.Singleton(daemon.Config{Name: "daemon", Logger: slog.New(slog.DiscardHandler), MaxBackoff: 5 * time.Second, Run: func(ctx context.Context, _ daemon.Process) error {
			return errors.Join(s.see(ctx, sharding.RouterOf(ctx), "daemon"), errors.New("restart"))
		}}))
	return s
}

func (s *service) addDesks() {
	type result = persistence.Result[string]
	s.desks = persistence.NewType("desk", func(_, event string) string { return event })
	s.start = persistence.HandleResult(s.desks, "start", func(ctx context.Context, r result, _ int) ([]string, error) {
		return []string{"started"}, errors.Join(s.seeAs(ctx, "handler", r.ID), s.delegate(ctx, r.ID))
	}, func(result) int { return 0 })
	s.note = persistence.Handle(s.desks, "note", func(string, int) ([]string, error) { return []string{"noted"}, nil }, func(string) int { return 0 })
	persistence.Effect(s.desks, func(ctx context.Context, r result, _ []string) {
		if r.State == "noted" {
			_ = s.delegate(ctx, r.ID) // the test notices a missing run
		}
		if r.State != "" {
			_ = s.seeAs(ctx, "effect", r.ID)
		}
	})
	persistence.Remind(s.desks, func(state string) []persistence.Reminder {
		if state == "" {
			return nil
		}
		return []persistence.Reminder{{Name: "see", Due: time.Unix(1, 0)}}
	}, func(ctx context.Context, r result, _ persistence.Reminder) ([]string, error) {
		return []string{""}, s.seeAs(ctx, "reminder", r.ID)
	})
	follow := func(ctx context.Context, kind string, e projection.Envelope[string]) error {
		if e.Seq > 1 {
			return nil
		}
		return s.seeAs(ctx, kind, e.Entity)
	}
	s.entities = append(s.entities,
		projection.React("reaction", s.desks, projection.From(time.Time{}), func(ctx context.Context, _ sharding.Router, e projection.Envelope[string]) error {
			return follow(ctx, "reaction", e)
		}),
		projection.New(projection.Config[string, projection.NoTx]{
			Name: "view", Source: s.desks, View: projection.Idempotent(nil), Processes: 1,
			Handle: func(ctx context.Context, _ projection.NoTx, e projection.Envelope[string]) error {
				return follow(ctx, "view", e)
			},
		}))
}

func (s *service) addClocks() {
	clocks := sharding.NewType[int]("clock")
	clocks.Handoff, clocks.TransferTimers = sharding.HandoffTransfer, true
	s.wind = sharding.HandleContext(clocks, "wind", func(ctx context.Context, id string, _ *int, _ int) (int, error) {
		switch {
		case kindOf(id) == "timer" && strings.HasSuffix(id, "move"):
			return 0, sharding.StartTimer(ctx, sharding.Timer{Name: "tick", After: time.Minute, Method: "tick", Request: 0})
		case kindOf(id) == "timer":
			return 0, sharding.StartTimer(ctx, sharding.Timer{Name: "tick", After: time.Millisecond, Method: "tick", Request: 0})
		case kindOf(id) == "stop" && !strings.HasSuffix(id, "drain"):
			return 0, sharding.Passivate(ctx)
		}
		return 0, s.seeAs(ctx, "nested", id)
	})
	s.tick = sharding.HandleContext(clocks, "tick", func(ctx context.Context, id string, _ *int, _ int) (int, error) {
		return 0, s.seeAs(ctx, "timer", id)
	})
	sharding.OnStop(clocks, func(ctx context.Context, id string, _ *int) { _ = s.seeAs(ctx, "stop", id) })
	lists := persistence.NewState[int]("list")
	s.query = persistence.QueryResult(lists, "query", func(ctx context.Context, r persistence.Result[int], _ int) (int, error) {
		return 0, s.seeAs(ctx, "query", r.ID)
	})
	clocks.Shards, lists.Shards = 1, 1
	s.entities = append(s.entities, clocks, lists)
}

func (s *service) addTrips() {
	s.trips = workflow.New("trip", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		id, attempts := w.ID(), 1000
		switch {
		case strings.HasSuffix(id, "signal"), strings.HasSuffix(id, "cancel"):
			_, _ = workflow.Signal[int]("go").Receive(ctx, w, time.Hour)
			ctx = w.Always(ctx)
		case strings.HasSuffix(id, "resume"):
			attempts = 1
		}
		if _, err := workflow.Go(ctx, w, "branch", func(ctx context.Context, _ *workflow.Run) (int, error) {
			return 0, s.seeAs(ctx, "branch", id)
		}).Get(ctx); errors.Join(err, s.seeAs(ctx, "workflow", id)) != nil { // the function is replayed afterwards
			_ = w.Sleep(ctx, time.Minute)
		}
		return workflow.Step(ctx, w, "step", func(ctx context.Context) (int, error) { return 0, s.seeAs(ctx, "step", id) }, workflow.Attempts(attempts))
	})
}

func (s *service) routes(n *holdfast.Node) http.Handler {
	m := api.New(n)
	m.Logger = slog.New(slog.DiscardHandler)
	m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "acme", User: "ann"}, nil }
	api.Handle(m, "POST /vaults/{id}", s.peek)
	api.Handle(m, "POST /desks/{id}", s.start)
	api.HandleFunc(m, "POST /routes/{id}", func(ctx context.Context, r sharding.Router, id string, _ int) (int, error) {
		return 0, s.see(ctx, r, id)
	})
	return m
}

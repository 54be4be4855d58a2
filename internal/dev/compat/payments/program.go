package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	shards      = 6
	installment = workflow.SignalName[int]("installment")
	notice      = workflow.SignalName[struct{ Amount int }]("notice")
)

var errNotOpen = errors.New("the test has not let the function finish")

type program struct {
	control  string
	derived  bool
	entities []sharding.Entity

	deposit, topUp, poll sharding.Method[int, int]
	balance, credit      sharding.Method[struct{}, int]
	shipments, invoices  *workflow.Type[int, int]
	// receipts deposits the amounts that a webhook receives.
	receipts *workflow.Type[int, int]
	// starts has a function for each place other than the schedule and the route.
	starts map[string]func(ctx context.Context, r sharding.Router, name string) error
}

func same(n int) int { return n }

func counter(name string) *persistence.Type[int, int] {
	t := persistence.NewType(name, func(n, by int) int { return n + by })
	t.Shards = shards
	return t
}

func newProgram(control string, derived bool) *program {
	p := &program{control: control, derived: derived, starts: map[string]func(context.Context, sharding.Router, string) error{}}
	accounts, wallets := counter("account"), persistence.NewState[int]("wallet")
	p.deposit = persistence.Handle(accounts, "deposit", func(_, by int) ([]int, error) { return []int{by}, nil }, same)
	p.poll = persistence.Handle(accounts, "poll", func(int, int) ([]int, error) { return nil, nil }, same)
	p.topUp = persistence.Update(wallets, "top-up", func(n, by int) (int, error) { return n + by, nil }, same)
	read := func(n int, _ struct{}) (int, error) { return n, nil }
	p.balance, p.credit = persistence.Query(accounts, "balance", read), persistence.Query(wallets, "balance", read)
	p.shipments = workflow.New("shipment", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		return p.deposit.Ask(ctx, w, w.ID(), n)
	})
	p.invoices = workflow.New("invoice", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		for {
			n, err := installment.Receive(ctx, w, time.Hour)
			if err == nil {
				_, err = p.deposit.Ask(ctx, w, w.ID(), n)
			}
			if err != nil {
				return 0, err
			}
		}
	})
	p.receipts = workflow.New("receipt", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		for {
			paid, err := notice.Receive(ctx, w, time.Hour)
			if err == nil {
				_, err = p.deposit.Ask(ctx, w, w.ID(), paid.Amount)
			}
			if err != nil {
				return 0, err
			}
		}
	})
	wallets.Shards, p.shipments.Shards, p.invoices.Shards, p.receipts.Shards = shards, shards, shards, shards
	p.entities = slices.Concat([]sharding.Entity{accounts, wallets, p.shipments, p.invoices, p.receipts, p.job()}, p.orders(), p.workflows())
	return p
}

// invocation describes how a place calls the function.
type invocation struct {
	name, place string
	r           sharding.Router
	// key is empty if release 5 has none in the place. manual is the prefix of manual IDs, if it needs them.
	key, manual string
}

// operate performs each operation on an entity of its own.
func (p *program) operate(ctx context.Context, x invocation) error {
	id := func(op string) string { return x.name + "/" + x.place + "/" + op }
	with := func(ctx context.Context, step string) context.Context {
		switch {
		case p.derived:
		case x.manual != "":
			return sharding.CommandID(ctx, x.manual+step)
		case step == "signal" && x.place != "route" && x.place != "workflow":
			return sharding.CommandID(ctx, x.key)
		}
		return ctx
	}
	second := func(_ int, err error) error { return err }
	for _, op := range []func() error{
		func() (err error) {
			var n int
			if p.derived && x.place == "reaction" { // it finishes only if it receives the first run's reply
				n, err = p.balance.Ask(ctx, x.r, id("ask"), struct{}{})
			}
			if err != nil {
				return err
			}
			return second(p.deposit.Ask(with(ctx, "1"), x.r, id("ask"), n+1))
		},
		func() error { return second(p.topUp.Ask(with(ctx, "2"), x.r, id("ask-state"), 1)) },
		func() error { return second(p.deposit.Ask(with(ctx, "3"), x.r, id("ask-twice"), 1)) },
		func() error { return second(p.deposit.Ask(with(ctx, "4"), x.r, id("ask-twice"), 1)) },
		func() error { return p.deposit.Tell(with(ctx, "5"), x.r, id("tell"), 1) },
		func() error {
			return persistence.Transact(with(ctx, "6"), x.r, p.deposit.On(id("transact"), 1, nil), p.topUp.On(id("transact"), 1, nil))
		},
		func() error { return p.shipments.Start(ctx, x.r, id("start"), 1) },
		func() error { return p.invoices.Start(ctx, x.r, id("signal"), 0) },
		func() error { return installment.Send(with(ctx, "signal"), x.r, p.invoices, id("signal"), 1) },
	} {
		if err := op(); err != nil {
			return err
		}
	}
	return nil
}

// finish charges a provider with the key, and fails until the test lets the invocation finish.
func (p *program) finish(x invocation) error {
	file := func(suffix string) string { return filepath.Join(p.control, x.name+"."+x.place+suffix) }
	if err := os.WriteFile(file(".key-"+x.key), nil, 0o600); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(p.control, x.name+".open")); err != nil {
		return errNotOpen
	}
	return os.WriteFile(file(".finished"), nil, 0o600)
}

func (p *program) function(ctx context.Context, x invocation) error {
	if err := p.operate(ctx, x); err != nil {
		return err
	}
	if p.derived {
		x.key = sharding.Key(ctx)
	}
	return p.finish(x)
}

// orders returns the handler, the reminder and the reaction.
func (p *program) orders() []sharding.Entity {
	orders, timers, placed := counter("order"), persistence.NewType("timer", func(_, due time.Time) time.Time { return due }), counter("placed")
	timers.Shards = shards
	pay := persistence.HandleResult(orders, "pay", func(ctx context.Context, r persistence.Result[int], _ int) ([]int, error) {
		return []int{1}, p.function(ctx, invocation{name: r.ID, place: "handler", r: sharding.RouterOf(ctx), key: sharding.Key(ctx)})
	}, func(r persistence.Result[int]) int { return r.State })
	set := persistence.HandlePure(timers, "set", func(r persistence.Result[time.Time], _ int) ([]time.Time, error) {
		return []time.Time{r.Now}, nil
	}, func(persistence.Result[time.Time]) int { return 0 })
	persistence.Remind(timers, func(due time.Time) []persistence.Reminder {
		if due.IsZero() {
			return nil
		}
		return []persistence.Reminder{{Name: "pay", Due: due}}
	}, func(ctx context.Context, r persistence.Result[time.Time], rem persistence.Reminder) ([]time.Time, error) {
		id := rem.CommandID("timer", r.ID, "pay")
		return []time.Time{{}}, p.function(ctx, invocation{name: r.ID, place: "reminder", r: sharding.RouterOf(ctx), key: id, manual: id})
	})
	place := persistence.Handle(placed, "place", func(int, int) ([]int, error) { return []int{1}, nil }, same)
	reaction := projection.React("paying", placed, projection.From(time.Time{}), func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
		return p.function(ctx, invocation{name: e.Entity, place: "reaction", r: r, key: sharding.Key(ctx)})
	})
	for where, m := range map[string]sharding.Method[int, int]{"handler": pay, "reminder": set, "reaction": place} {
		p.starts[where] = func(ctx context.Context, r sharding.Router, name string) error {
			_, err := m.Ask(sharding.CommandID(ctx, name), r, name, 0)
			return err
		}
	}
	return []sharding.Entity{orders, timers, placed, reaction}
}

// workflows returns a workflow that calls entities itself, and one that does so in a Step.
func (p *program) workflows() (types []sharding.Entity) {
	for _, place := range []string{"workflow", "step"} {
		t := workflow.New(place, func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			x := invocation{name: w.ID(), place: place, r: w}
			if place == "workflow" {
				if err := p.operate(ctx, x); err != nil {
					return 0, err
				}
			}
			return workflow.Step(ctx, w, "pay", func(ctx context.Context) (int, error) {
				if x.key = sharding.Key(ctx); place == "workflow" {
					return 0, p.finish(x)
				}
				x.r, x.manual = sharding.RouterOf(ctx), sharding.Key(ctx)
				if err := p.function(ctx, x); err != nil && !errors.Is(err, errNotOpen) {
					return 0, err
				}
				return 0, p.awaitGates(ctx, x)
			})
		})
		t.Shards, t.Backoff = shards, time.Second
		types = append(types, t)
		p.starts[place] = func(ctx context.Context, r sharding.Router, name string) error { return t.Start(ctx, r, name, 0) }
	}
	return types
}

// gates is enough entities to have some on each node.
const gates = 12

// awaitGates polls with commands, which a node of release 5 must not record.
func (p *program) awaitGates(ctx context.Context, x invocation) (err error) {
	for i := range gates {
		if n, failure := p.poll.Ask(ctx, x.r, fmt.Sprint(x.name, "/gate/", i), 0); n == 0 {
			err = errors.Join(errNotOpen, failure)
		}
	}
	if err != nil {
		return err
	}
	x.place = "polling-step"
	return p.finish(x)
}

// job returns the schedule. The first occurrence that finds the file NAME.schedule is the invocation.
func (p *program) job() sharding.Entity {
	return schedule.New("paying", "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, due time.Time) error {
		paths, err := filepath.Glob(filepath.Join(p.control, "*.schedule"))
		for _, path := range paths {
			claim := path + "-due"
			_ = os.Symlink(due.String(), claim) // fails if an earlier occurrence has claimed it
			if first, _ := os.Readlink(claim); first == due.String() {
				name := filepath.Base(path[:len(path)-len(".schedule")])
				return p.function(ctx, invocation{name: name, place: "schedule", r: r, key: sharding.Key(ctx)})
			}
		}
		return err
	})
}

type order struct {
	Name string `json:"name"`
}

func (p *program) routes(n *holdfast.Node) http.Handler {
	m := api.New(n).Public()

	// Release 15 nodes: without a user, they refuse to resume a function that has failed on a later release.
	payers := m.WithOptions(api.Options{})
	payers.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{User: "payer"}, nil }
	api.HandleFunc(payers, "POST /route/{name}", func(ctx context.Context, r sharding.Router, _ string, q order) (int, error) {
		return 0, p.function(ctx, invocation{name: q.Name, place: "route", r: r})
	})
	for place, start := range p.starts {
		api.HandleFunc(m, "POST /"+place+"/{name}", func(ctx context.Context, _ sharding.Router, _ string, q order) (int, error) {
			return 0, start(ctx, n, q.Name)
		})
	}
	api.HandleFunc(m, "POST /gates/{name}", func(ctx context.Context, r sharding.Router, _ string, q order) (n int, err error) {
		for i := 0; i < gates && err == nil; i++ {
			n, err = p.deposit.Ask(ctx, r, fmt.Sprint(q.Name, "/gate/", i), 1)
		}
		return n, err
	})
	api.Webhook(m, "POST /webhooks/{id}", p.receipts, notice)
	api.HandleFunc(m, "POST /receipts/{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (int, error) {
		return 0, p.receipts.Start(ctx, r, id, 0)
	})
	api.HandleFunc(m, "GET /effects", func(ctx context.Context, r sharding.Router, _ string, q order) (int, error) {
		balance, errBalance := p.balance.Ask(ctx, r, q.Name, struct{}{})
		credit, errCredit := p.credit.Ask(ctx, r, q.Name, struct{}{})
		return balance + credit, errors.Join(errBalance, errCredit)
	})
	return m
}

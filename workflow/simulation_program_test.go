package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/workflow"
)

// simOp is a statement of a generated workflow. The input of such a workflow is its list of statements.
type simOp struct {
	Kind string
	// ID is unique in a simulation, and is the statement's result.
	ID int
	// Takes is the duration of a step or a sleep.
	Takes time.Duration `json:",omitempty"`
	// Delay is the first delay between attempts.
	Delay time.Duration `json:",omitempty"`
	// Fails is the number of attempts that return an error.
	Fails                       int       `json:",omitempty"`
	Checkpoints, Limit, GivesUp bool      `json:",omitempty"`
	Parts                       [][]simOp `json:",omitempty"`
}

// simPlan holds the choices of one seed.
type simPlan struct {
	rnd                        *rand.Rand
	nodes, atOnce, maxEntities int
	// crashes is set if processes may die, and skew is the largest error of a clock.
	crashes bool
	skew    time.Duration
	// backlog is set if slow steps fill the nodes, and the first fault is an update.
	backlog   bool
	workflows [][]simOp
	// signals has the workflow of each statement that receives a signal.
	signals map[int]string
	ids     int
}

const simSlots = 3

func oneOf[T any](rnd *rand.Rand, all ...T) T { return all[rnd.IntN(len(all))] }

func newSimPlan(seed uint64) *simPlan {
	rnd := rand.New(rand.NewPCG(seed, 78))
	p := &simPlan{
		rnd: rnd, nodes: 1 + int(seed%3), atOnce: oneOf(rnd, 0, 0, 2), crashes: rnd.IntN(3) > 0,
		skew: oneOf(rnd, 10*time.Second, 10*time.Minute), signals: map[int]string{}, maxEntities: oneOf(rnd, 0, 0, 1),
	}
	p.backlog = p.nodes == 2 && seed%5 == 4
	if p.backlog {
		p.atOnce, p.skew = 2, time.Second
		for p.ids < 24 {
			p.ids++
			p.workflows = append(p.workflows, []simOp{{Kind: "step", ID: p.ids, Takes: 50 * time.Second}})
		}
		return p
	}

	for i := range 8 {
		p.workflows = append(p.workflows, p.statements(fmt.Sprint("w", i), 0))
	}
	return p
}

func (p *simPlan) statements(id string, depth int) (ops []simOp) {
	for range 3 - depth {
		op, kinds := p.step(), []string{"step", "step", "sleep", "signal"}
		if depth == 0 || (depth == 1 && p.rnd.IntN(3) == 0) {
			kinds = append(kinds, "branches", "child", "moved")
		}
		op.Kind = oneOf(p.rnd, kinds...)
		switch op.Kind {
		case "sleep":
			if p.skew > time.Minute { // the end of a long sleep is a time, so it depends on the clock
				op.Takes = time.Second
			}
		case "signal":
			p.signals[op.ID] = id
		case "branches":
			op.Parts = [][]simOp{p.statements(id, depth+1), p.statements(id, depth+1)}
		case "child":
			op.Parts = [][]simOp{p.statements(fmt.Sprint("child", op.ID), depth+1)}
		case "moved":
			op.Parts = [][]simOp{{p.step()}}
		}
		ops = append(ops, op)
	}
	return ops
}

func (p *simPlan) step() simOp {
	p.ids++
	return simOp{
		Kind: "step", ID: p.ids, Takes: oneOf(p.rnd, 0, 300*time.Millisecond, 3*time.Second, 12*time.Second, 30*time.Second),
		Delay: oneOf(p.rnd, 0, 3*time.Second, 25*time.Second),
		Fails: oneOf(p.rnd, 0, 0, 0, 0, 1, 2), Checkpoints: p.rnd.IntN(3) == 0, Limit: p.rnd.IntN(4) == 0, GivesUp: !p.crashes && p.rnd.IntN(2) == 0,
	}
}

// simProgram is a release of the program that interprets statements. If changed is set, it runs the step of
// a "moved" statement later, and has another step at the end of some branches.
type simProgram struct {
	changed bool
	ledger  *simLedger
	jobs    *workflow.Type[[]simOp, int]
	limit   *workflow.Limit
	// deployed is the type through which clients call. An update replaces it.
	deployed atomic.Pointer[workflow.Type[[]simOp, int]]
}

func newSimProgram(p *simPlan, l *simLedger, changed bool) *simProgram {
	g := &simProgram{changed: changed, ledger: l, limit: workflow.NewLimit("slots", func(string) int { return simSlots })}
	g.jobs = newType("job", g.run)
	g.jobs.AtOnce, g.jobs.Attempts = p.atOnce, 10
	g.jobs.Passivation.MaxEntities = p.maxEntities
	g.deployed.Store(g.jobs)
	return g
}

func (g *simProgram) types() []persistence.Bindable { return []persistence.Bindable{g.jobs, g.limit} }

func simSignal(id int) workflow.SignalName[int] { return workflow.Signal[int](fmt.Sprint(id)) }

func (g *simProgram) run(ctx context.Context, w *workflow.Run, ops []simOp) (sum int, _ error) {
	for _, op := range ops {
		n, err := g.statement(ctx, w, op)
		if err != nil {
			return 0, err
		}
		sum = (31*sum + n) % 1_000_003
	}
	return sum, nil
}

func (g *simProgram) statement(ctx context.Context, w *workflow.Run, op simOp) (sum int, failed error) {
	add := func(n int, err error) { sum, failed = sum+n, errors.Join(failed, err) }
	change := fmt.Sprint("change", op.ID)
	switch op.Kind {
	case "sleep":
		add(op.ID, w.Sleep(ctx, op.Takes))
	case "signal":
		add(simSignal(op.ID).Receive(ctx, w, 24*time.Hour))
	case "child":
		add(g.jobs.Run(ctx, w, fmt.Sprint("child", op.ID), op.Parts[0]))
	case "moved":
		if !g.changed || !w.Changed(change) {
			add(g.step(ctx, w, op))
		}
		add(g.run(ctx, w, op.Parts[0]))
		if g.changed && w.Changed(change) {
			add(g.step(ctx, w, op))
		}
	case "branches":
		var branches []*workflow.Future[int]
		for i, part := range op.Parts {
			branches = append(branches, workflow.Go(ctx, w, "part", func(ctx context.Context, w *workflow.Run) (int, error) {
				n, err := g.run(ctx, w, part)
				if err == nil && i == 0 && g.changed && w.Changed(change) {
					_, err = g.step(ctx, w, simOp{ID: -op.ID}) // it must precede the step op.ID
				}
				return n, err
			}))
		}
		for _, b := range branches {
			add(b.Get(ctx))
		}
		add(g.step(ctx, w, op))
	default:
		add(g.step(ctx, w, op))
	}
	return sum, failed
}

func (g *simProgram) step(ctx context.Context, w *workflow.Run, op simOp) (int, error) {
	options := []workflow.Option{workflow.FirstDelay(op.Delay)}
	if op.Limit {
		options = append(options, g.limit.For("all"))
	}
	if op.GivesUp {
		options = append(options, workflow.GiveUpAfter(op.Fails+1))
	}

	return workflow.Step(ctx, w, fmt.Sprint(op.ID), func(ctx context.Context) (int, error) {
		return op.ID, g.ledger.attempt(ctx, w.ID(), op, func() error {
			if !op.Checkpoints {
				return work(ctx, op.Takes)
			}
			for part, _ := workflow.LastCheckpoint[int](ctx); part < 10; part++ {
				if err := work(ctx, op.Takes/10); err != nil {
					return err
				}
				if err := workflow.Checkpoint(ctx, part+1); err != nil {
					return err
				}
			}
			return nil
		})
	}, options...)
}

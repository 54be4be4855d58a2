package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// window is the time in which faults begin.
	window = 30 * time.Second
	// leaveBudget is how long an orderly shutdown may take.
	leaveBudget    = 110 * time.Second
	passivateAfter = 3 * time.Second
	// look is the time between two checks of all processes.
	look = 10 * time.Millisecond
	// liveWithin is the time after the last fault by which every shard must be served.
	liveWithin = 90 * time.Second
	// realLimit is the limit of a history in real time. It takes a second or two, and ten
	// times that with the race detector on a busy machine.
	realLimit = 5 * time.Minute
)

// Options of one history.
type Options struct {
	// Seed decides the scenario: nodes, faults, callers.
	Seed uint64
	// Log gets the logs of the nodes. Defaults to none.
	Log *slog.Logger
}

// Stats of one history or of many.
type Stats struct {
	Histories, Faults, Starts, Generations, Leaders                int
	Calls, Replies, NotRun, Unknown                                int
	Executions, Activations, Writes, Refused                       int
	Transactions                                                   int
	CommandBatches, TransactionBatches, FailedBatches, Transferred int
	Virtual, Real, SlowestHeal                                     time.Duration
}

// Report of one history.
type Report struct {
	Seed       uint64
	Violations []Violation
	// Timeline of the faults, and of the starts and ends of processes.
	Timeline []string
	Stats    Stats
}

// world is one history.
type world struct {
	seed     uint64
	rig      *rig.Rig
	store    *store
	bank     *bank
	entities []string
	oracle   *oracle
	tasks    sync.WaitGroup

	mu       sync.Mutex
	procs    []*process // those that have not ended
	timeline []string
}

// Run runs one history in a bubble of its own.
func Run(t *testing.T, o Options) (r Report) {
	t.Helper()
	began := time.Now()
	// Code in the bubble cannot notice that virtual time has stopped, or that it runs on
	// because a goroutine never ends.
	watchdog := time.AfterFunc(realLimit, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("simulation: the history of seed %d has not ended after %v", o.Seed, realLimit))
	})
	defer watchdog.Stop()

	synctest.Test(t, func(t *testing.T) {
		w := newWorld(o)
		w.run()
		r = Report{Seed: o.Seed, Violations: w.oracle.violations, Timeline: w.timeline, Stats: w.oracle.stats}
		r.Stats.Histories, r.Stats.Virtual = 1, time.Since(w.oracle.began)
	})
	r.Stats.Real = time.Since(began)
	return r
}

func newWorld(o Options) *world {
	rnd := rand.New(rand.NewPCG(o.Seed, 0))
	w := &world{seed: o.Seed, bank: newBank(), oracle: newOracle()}
	w.store = &store{Store: memory.New(), oracle: w.oracle}
	log := o.Log
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if o.Seed%4 < 2 {
		w.bank.typ.Handoff = sharding.HandoffTransfer
	}

	var timing cluster.Timing
	if rnd.IntN(2) == 0 {
		timing = cluster.FastTiming()
	}
	for i := range 3 + rnd.IntN(10) {
		w.entities = append(w.entities, fmt.Sprintf("acc-%d", i))
	}

	w.rig = rig.New(rig.Config{
		Seed: o.Seed, Nodes: 3 + rnd.IntN(4), Spares: 2, Store: w.store, Dependencies: w.attachOracle, Note: w.note,
		Node: func(p *rig.Process) holdfast.Config {
			return holdfast.Config{
				Cluster: "sim", Entities: []sharding.Entity{w.bank.typ}, Timing: timing, Zone: fmt.Sprintf("z%d", p.Place.Index%3),
				Logger: log.With(slog.String("node", string(p.ID))),
			}
		},
	})
	w.bank.services.outage = func() { w.rig.For(rig.StoreDown(nil), time.Second) }
	return w
}

// note adds a line to the timeline.
func (w *world) note(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timeline = append(w.timeline, fmt.Sprintf("%9s  %s", time.Since(w.oracle.began).Round(time.Millisecond), text))
}

// liveProcesses returns the processes that are still running.
func (w *world) liveProcesses() []*process {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]*process, 0, len(w.procs))
	for _, p := range w.procs {
		if !p.isDead() {
			out = append(out, p)
		}
	}
	return out
}

// anyProcess returns a process that accepts calls, or nil.
func (w *world) anyProcess(rnd interface{ IntN(n int) int }) *process {
	var out []*process
	for _, p := range w.liveProcesses() {
		if !p.isGone() {
			out = append(out, p)
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out[rnd.IntN(len(out))]
}

// run is the history: it injects faults, waits until the cluster has recovered, and
// compares the journal with the replies that the callers got.
func (w *world) run() {
	var callers, watcher sync.WaitGroup
	callCtx, stopCallers := context.WithCancel(context.Background())
	defer stopCallers()
	watchCtx, stopWatcher := context.WithCancel(context.Background())
	defer stopWatcher()

	watcher.Go(func() { w.watch(watchCtx) })
	for i := range 5 {
		callers.Go(func() { w.newCaller(i).run(callCtx) })
	}
	for i := range 3 {
		callers.Go(func() { w.newCaller(200 + i).runTransfers(callCtx) })
	}

	// Payers stop before the other callers, so that their open payments can be settled while the cluster still runs.
	payCtx, stopPayers := context.WithCancel(callCtx)
	defer stopPayers()
	var payers sync.WaitGroup
	for i := range 2 {
		payers.Go(func() { w.newCaller(100 + i).runPayments(payCtx) })
	}

	if w.awaitLive("formed") {
		w.rig.Hurt(callCtx, window)
		w.bank.services.heal()
		w.rig.Heal()
		stopPayers()
		began := time.Now()
		if w.awaitLive("live again") {
			w.oracle.stats.SlowestHeal = time.Since(began)
			payers.Wait()
			w.checkServed()
			w.settlePayments(rand.New(rand.NewPCG(w.seed, 1)))
		}
	}

	stopCallers()
	payers.Wait()
	callers.Wait()

	// Half of the histories also test a graceful shutdown of all nodes.
	if w.seed%2 == 0 && !w.oracle.hasViolation() {
		w.stopAll()
	}

	stopWatcher()
	watcher.Wait()
	w.oracle.stats.Faults = w.rig.Faults()
	w.rig.Close()
	w.tasks.Wait()

	w.oracle.verify(w.store.Store, w.entities, &w.bank.services)
	w.verifyTransfers()
}

// stopAll shuts all nodes down in order, at once.
func (w *world) stopAll() {
	w.note("all are stopped")
	for _, at := range w.rig.Places() {
		at.Want(false, 0)
	}
	for _, p := range w.rig.Living() {
		p.Leave()
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveBudget)
	defer cancel()
	for len(w.rig.Living()) > 0 {
		if !rig.Sleep(ctx, 20*time.Millisecond) {
			w.oracle.report("I10", "%d nodes have not stopped after %v", len(w.rig.Living()), leaveBudget)
			return
		}
	}
}

// watch lets the oracle check all processes at moments when no goroutine runs.
func (w *world) watch(ctx context.Context) {
	for rig.Sleep(ctx, look) {
		synctest.Wait()
		w.oracle.checkProcesses(w.liveProcesses())
	}
}

// awaitLive waits until one cluster has all the wanted nodes and serves every shard, and
// reports a violation if that takes too long.
func (w *world) awaitLive(what string) bool {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), liveWithin)
	defer cancel()
	if err := w.rig.Live(ctx); err != nil {
		w.oracle.report("I7", "not %s %v after the last fault: %v", what, liveWithin, err)
		return false
	}
	w.note(fmt.Sprintf("%s after %v", what, time.Since(began).Round(time.Millisecond)))
	return !w.oracle.hasViolation()
}

// checkServed calls every account through every node.
func (w *world) checkServed() {
	var wg sync.WaitGroup
	for i, p := range w.liveProcesses() {
		if p.isGone() {
			continue
		}
		for _, id := range w.entities {
			wg.Go(func() {
				// A payment may still keep the account busy for some seconds.
				c := &op{id: fmt.Sprintf("last-%d", i), entity: id, kind: keyed, amount: 1, timeout: 30 * time.Second, via: p}
				w.do(c)
				if c.outcome != done {
					w.oracle.report("I7", "%s failed although everything is well: %v", c, c.err)
				}
			})
		}
	}
	wg.Wait()
}

// Add adds the figures of another history.
func (s *Stats) Add(o Stats) {
	s.Histories += o.Histories
	s.Faults += o.Faults
	s.Starts += o.Starts
	s.Generations += o.Generations
	s.Leaders += o.Leaders
	s.Calls += o.Calls
	s.Replies += o.Replies
	s.NotRun += o.NotRun
	s.Unknown += o.Unknown
	s.Executions += o.Executions
	s.Activations += o.Activations
	s.Writes += o.Writes
	s.Refused += o.Refused
	s.Transactions += o.Transactions
	s.CommandBatches += o.CommandBatches
	s.TransactionBatches += o.TransactionBatches
	s.FailedBatches += o.FailedBatches
	s.Transferred += o.Transferred
	s.Virtual += o.Virtual
	s.Real += o.Real
	s.SlowestHeal = max(s.SlowestHeal, o.SlowestHeal)
}

// String gives the figures on one line.
func (s Stats) String() string {
	return fmt.Sprintf("%d histories, %v virtual in %v: %d faults, %d starts, %d generations, %d leaders; %d calls: %d answered, %d not run, %d open; "+
		"%d executions in %d activations, %d writes, %d refused by the store; %d transactions committed; "+
		"%d batches of commands, %d of transactions, %d failed; %d states transferred; slowest recovery %v",
		s.Histories, s.Virtual.Round(time.Second), s.Real.Round(time.Millisecond), s.Faults, s.Starts, s.Generations, s.Leaders,
		s.Calls, s.Replies, s.NotRun, s.Unknown, s.Executions, s.Activations, s.Writes, s.Refused, s.Transactions,
		s.CommandBatches, s.TransactionBatches, s.FailedBatches, s.Transferred, s.SlowestHeal.Round(time.Millisecond))
}

package experiment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// routingDelay is how long a load balancer may take to send connections to a new task.
	routingDelay = 5 * time.Minute
	// recoveryPatience also exceeds the two minutes for which a load balancer can send connections to a dead task.
	recoveryPatience = routingDelay
	// faultMargin extends the faults that take no time, so that requests can overlap with them.
	faultMargin = time.Second
	// localCalm and remoteCalm are how long all requests must succeed after a fault.
	localCalm, remoteCalm = time.Second, 30 * time.Second
	// remoteSettleTimeout is how long a platform may take to replace its tasks.
	remoteSettleTimeout = 15 * time.Minute

	expectedInChange = "no failure during a planned change"
)

func isDeployment(f nemesis.Fault) bool {
	return f.Kind == nemesis.RollAll || f.Kind == nemesis.RollOne
}

func isDisruptive(f nemesis.Fault) bool {
	trait, _ := nemesis.TraitOf(f.Kind)
	return !trait.Planned
}

// allowsMemoryState reports whether the plan suits services that lose their state in a crash.
func (r *run) allowsMemoryState() bool { return !slices.ContainsFunc(r.Plan.Faults, isDisruptive) }

func countDeployments(faults []nemesis.Fault) int {
	return len(faults) - len(slices.DeleteFunc(slices.Clone(faults), isDeployment))
}

// describeVictims returns the nodes that a fault affects, or the purpose of a deployment.
func (r *run) describeVictims(d nemesis.Done) string {
	if n := countDeployments(r.Plan.Faults[:d.N]); r.Updates && isDeployment(d.Fault) && n <= 2 {
		return []string{"update", "rollback"}[n-1]
	}
	return d.On
}

func (r *run) describeFault(d nemesis.Done) string {
	return strings.TrimSuffix(fmt.Sprintf("fault %d of %d: %s, %s", d.N, len(r.Plan.Faults), d.Kind, r.describeVictims(d)), ", ")
}

// injectFaults runs the plan under load.
func (r *run) injectFaults(ctx context.Context) error {
	var current nemesis.Done
	cfg := nemesis.Config{Target: r.Target, Plan: r.Plan, Now: r.now}
	cfg.Begins = func(d nemesis.Done) {
		r.recordPhase(phase{from: d.From, name: r.describeFault(d), planned: !isDisruptive(d.Fault)})
		current = d
	}
	cfg.Settled = func(ctx context.Context) { r.fail(r.finishFault(ctx, current)) }
	if r.nodes == nil {
		cfg.SettleWithin = remoteSettleTimeout
	}

	runner, err := nemesis.New(cfg)
	if err != nil {
		return err
	}

	r.startLoad(ctx)
	done, err := runner.Run(ctx)
	r.fail(err)
	r.finishLoad()

	for _, d := range done {
		d.On = r.describeVictims(d)
		if d.Error != "" {
			d.Error = "the run was stopped" // the verdict has the cause, without credentials
		}
		r.result.Faults = append(r.result.Faults, report.Fault{Done: d})
		r.fail(r.checkCoverage(d))
	}

	if r.inconclusive != nil {
		r.skipCheck(subjectResponses, "the machine was overloaded")
		return nil //nolint:nilerr // the verdict reports it after the checks of the data
	}
	return r.recordCheck(ctx, nil, subjectResponses, "all responses are as expected, and no planned change fails a request; "+describeLateReads(r.lateReads.Load()))
}

// finishFault checks the service after a fault, and waits until the next one can start.
func (r *run) finishFault(ctx context.Context, d nemesis.Done) error {
	err := r.awaitRecovery(ctx, d, isDisruptive(d.Fault))
	if err != nil && !isDisruptive(d.Fault) && r.postponeTimeout(ctx, err) == nil {
		err = r.awaitRecovery(ctx, d, true)
	}
	if err != nil {
		return err
	}

	if err := cmp.Or(r.postponeTimeout(ctx, r.checkProblems(ctx)), ctx.Err()); err != nil {
		return err
	}
	if r.describeVictims(d) == "update" {
		return r.checkUpdate(ctx, d.From)
	}

	// A task that is stopped before it has received traffic closes its port, and then refuses the load balancer's first
	// connections. Responses do not identify their tasks, so only waiting can rule that out.
	if r.nodes == nil && !isDeployment(d.Fault) && d.N < len(r.Plan.Faults) && r.Plan.Faults[d.N].Kind == nemesis.StopOne {
		r.printProgress("waiting for the load balancer to add new tasks")
		wait.Sleep(ctx, routingDelay-remoteCalm)
	}
	return nil
}

// checkCoverage returns an error unless a fault has happened under load.
func (r *run) checkCoverage(d nemesis.Done) error {
	if d.Missed != "" {
		return fmt.Errorf("fault %d, %s, was skipped: %s", d.N, d.Kind, d.Missed)
	}

	if !slices.ContainsFunc(r.records, func(e load.Record) bool { return e.Done >= d.From-faultMargin && e.Sent <= d.To+faultMargin }) {
		return fmt.Errorf("fault %d, %s, happened without load; raise --rate", d.N, d.Kind)
	}
	return nil
}

// awaitRecovery waits until requests no longer fail, so that the failures of a fault are not attributed to the next one.
// Unless mayFail is set, it checks that none has failed at all.
func (r *run) awaitRecovery(ctx context.Context, d nemesis.Done, mayFail bool) error {
	calm := localCalm
	if r.nodes == nil {
		calm = remoteCalm
	}

	return r.retry(ctx, recoveryPatience, func() error {
		window := check.Window{From: r.now(), To: r.now() + calm}
		wait.Sleep(ctx, calm)
		if err := r.awaitRequests(ctx, window.To); err != nil {
			return err
		}

		expected := "successful requests after the fault"
		if !mayFail {
			window.From, expected = d.From, expectedInChange
		}
		if e := r.findFailure(window); e != nil {
			v := e.newViolation(check.NoneFailed, expected)
			v.from = max(v.from, d.From)
			v.transient = mayFail
			return v
		}
		return r.awaitSettled(ctx)
	})
}

func (r *run) awaitSettled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryPatience)
	defer cancel()
	return wait.Until(ctx, time.Second, r.Target.Settled)
}

// awaitRequests waits for the attempts that were sent before the given time.
func (r *run) awaitRequests(ctx context.Context, before time.Duration) error {
	return wait.Until(ctx, 100*time.Millisecond, func(context.Context) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.inFlight) > 0 && slices.Min(slices.Collect(maps.Values(r.inFlight))) < before {
			return errors.New("requests are in flight")
		}
		return nil
	})
}

// findFailure returns an attempt that has failed in a window, or nil. It prefers one that no overload can explain.
func (r *run) findFailure(w check.Window) (found *exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, e := range r.failures {
		inWindow := slices.ContainsFunc(check.Planned([]load.Record{e.Record}, w), func(v check.Violation) bool { return v.Rule == check.NoneFailed })
		if inWindow && (found == nil || (found.timeout && !e.timeout)) {
			found = e
		}
	}
	return found
}

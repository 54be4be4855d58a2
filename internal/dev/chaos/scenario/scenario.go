// Package scenario (for Holdfast's own use) runs a fault plan against a target under load and checks
// the results. It combines the other chaos packages.
package scenario

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/owners"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// quietWithin bounds the wait until all transfers have ended.
	quietWithin = 2 * time.Minute
	// searched and searchBudget bound the search of package check.
	searched     = 20
	searchBudget = 20 * time.Second
	// lastly is how long the load goes on after all has settled.
	lastly = 2 * time.Second
	// remoteSettleTimeout is how long a remote target may take to replace its tasks.
	remoteSettleTimeout = 15 * time.Minute
)

// Config of a run.
type Config struct {
	Target chaos.Target
	Plan   nemesis.Plan
	Load   load.Config
	// Registry that the entities of the target report to; nil for none.
	Registry *owners.Registry
	// Histories reads the accounts from the store in the end; nil when nobody can.
	Histories func(ctx context.Context) (check.Histories, error)
	// Explain adds details from the store to the violations of transfers. Optional.
	Explain func(ctx context.Context, found []check.Violation) error
	// Remote marks a service in a cloud, whose tasks start slowly and whose Settled method cannot see the load balancer.
	Remote bool
	// Preflight is called when the target has formed. An error stops the run before any fault or load. Optional.
	Preflight func(ctx context.Context) error
	Logger    *slog.Logger
}

// sharded is a target that knows where shards are.
type sharded interface {
	Shards(ctx context.Context) (map[string]int, error)
}

// Run executes the plan under load, and returns the result and all requests. An error means that the run could not be
// completed as planned. The observations up to that point are still checked.
func Run(ctx context.Context, cfg Config) (*report.Result, []load.Record, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Load.Target = cfg.Target
	l, err := load.New(cfg.Load)
	if err != nil {
		return nil, nil, err
	}

	// If clients do not recover from a fault, the remaining faults are canceled.
	injecting, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	asks := &operator{target: cfg.Target, now: l.Now, log: cfg.Logger}
	faults := nemesis.Config{Target: cfg.Target, Plan: cfg.Plan, Now: l.Now, Begins: asks.onFaultStart, Repeat: asks.shouldRepeat, Logger: cfg.Logger}
	faults.Settled = func(ctx context.Context) {
		asks.awaitNoProblems(ctx)
		f := asks.fault // only this goroutine writes it
		if err := awaitRecovery(ctx, cfg, l, f.Kind); err != nil {
			abort(fmt.Errorf("the service has not recovered from fault %d, %s: %w", f.N, f.Kind, err))
		}
	}
	if cfg.Remote {
		faults.SettleWithin = remoteSettleTimeout
	}

	runner, err := nemesis.New(faults)
	if err != nil {
		return nil, nil, err
	}

	result := &report.Result{Target: cfg.Target.Name(), Seed: cfg.Plan.Seed, Rate: cfg.Load.Rate, Connections: string(cfg.Load.Connections), Began: l.Began()}
	if err := awaitFormation(ctx, cfg.Target); err != nil {
		return nil, nil, err
	}
	if cfg.Preflight != nil {
		if err := cfg.Preflight(ctx); err != nil {
			return nil, nil, fmt.Errorf("no fault was injected: %w", err)
		}
	}

	awaitRouting(ctx, cfg)

	result.Formed = l.Now()
	tasks, err := cfg.Target.Tasks(ctx)
	if err != nil {
		return nil, nil, err
	}
	result.Tasks = len(tasks)

	var wg sync.WaitGroup
	loading, stop := context.WithCancel(ctx)
	defer stop()
	var loaded error
	wg.Go(func() { loaded = l.Run(loading) })
	wg.Go(func() { result.Shards = sampleShards(loading, cfg.Target, l.Now) })
	wg.Go(func() { asks.run(loading) })
	done, failed := runner.Run(injecting)
	if ctx.Err() == nil {
		wait.Sleep(ctx, lastly)
	}
	stop()
	wg.Wait()

	for _, d := range done {
		result.Faults = append(result.Faults, report.Fault{Done: d})
	}
	result.Took, result.Late = l.Now(), l.Late()
	records := l.Records()
	result.Summarize(records)
	err = errors.Join(loaded, failed, checkCoverage(cfg.Plan, result.Faults, records))
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		err = errors.Join(cause, err)
	}

	// Without access to the store, only a final read can reveal lost writes. These reads come after the summary, so that
	// they do not count as load.
	if cfg.Histories == nil {
		err = errors.Join(err, readAccounts(ctx, l))
		records = append(records, l.Records()[len(records):]...)
	}

	// An interrupted run is checked too.
	err = errors.Join(err, runCheckers(context.WithoutCancel(ctx), cfg, result, records, asks))
	if err != nil {
		result.Incomplete = err.Error()
	}
	return result, records, err
}

// awaitFormation waits until the target is whole the first time.
func awaitFormation(ctx context.Context, t chaos.Target) error {
	within, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	if err := wait.Until(within, 100*time.Millisecond, t.Settled); err != nil {
		return fmt.Errorf("scenario: the target has not recovered: %w", err)
	}
	return nil
}

// sampleShards samples where the shards are.
func sampleShards(ctx context.Context, t chaos.Target, now func() time.Duration) []report.Shards {
	s, ok := t.(sharded)
	if !ok {
		return nil
	}
	var all []report.Shards
	for wait.Sleep(ctx, time.Second) {
		if of, err := s.Shards(ctx); err == nil {
			all = append(all, report.Shards{At: now(), Of: of})
		}
	}
	return all
}

// runCheckers runs all checkers. Missing evidence is not a violation, so it is returned as an error.
func runCheckers(ctx context.Context, cfg Config, result *report.Result, records []load.Record, asks *operator) error {
	var missing error
	add := func(name string, found []check.Violation) {
		found = slices.DeleteFunc(found, func(v check.Violation) bool {
			if v.Rule == check.Seen {
				missing = errors.Join(missing, fmt.Errorf("%s: %s", v.About, v.Text))
			}
			return v.Rule == check.Seen
		})
		result.Checks = append(result.Checks, report.Check{Name: name, Found: len(found)})
		result.Violations = append(result.Violations, found...)
	}

	add("enough", check.Enough(records))
	add("planned", check.Planned(records, plannedWindows(cfg.Plan, result)...))
	if cfg.Plan.InTurn && slices.ContainsFunc(result.Faults, func(f report.Fault) bool { return f.Kind == nemesis.BlockLogs }) {
		add("exits", findExits(result.Faults))
	}

	if _, can := cfg.Target.(telling); can && cfg.Plan.InTurn {
		told, found := check.Told(asks.heard, asks.causes(result.Faults)...)
		for i, t := range told[:len(result.Faults)] {
			if t.After > 0 {
				result.Faults[i].Named, result.Faults[i].Told = t.After, &t
			}
		}
		add("named", slices.Concat(found, asks.found))
	}

	if _, can := cfg.Target.(telling); can {
		found := findUnreported(records, asks.heard)
		if !cfg.Plan.InTurn || len(result.Faults) == 0 { // otherwise "named" has checked it
			found = append(found, asks.falseAlarms(result)...)
		}
		add("reported", found)
	}

	if cfg.Registry != nil {
		result.Owners = cfg.Registry.Summary()
		add("owners", check.Owners(cfg.Registry))
	}

	if cfg.Histories == nil {
		found, done := check.Responses(records, searchBudget)
		result.Searched = done
		add("linear", found)
		return missing
	}

	found, done := check.Linear(records, searched, searchBudget)
	result.Searched = done
	add("linear", found)

	histories, err := readSettledHistories(ctx, cfg, records)
	if err != nil {
		return errors.Join(missing, fmt.Errorf("the data was not checked, because the store cannot be read: %w", err))
	}

	add("ledger", check.Ledger(records, histories))
	found = check.Transfers(records, histories)
	if len(found) > 0 && cfg.Explain != nil {
		err = cfg.Explain(ctx, found)
	}
	add("transfers", found)
	return errors.Join(missing, err)
}

// findExits returns a violation for each fault during which healthy nodes have exited.
func findExits(faults []report.Fault) (found []check.Violation) {
	for _, f := range faults {
		if f.Exited != "" {
			found = append(found, check.Violation{Rule: check.NoneExited, About: fmt.Sprintf("fault %d, %s", f.N, f.Kind), Text: "healthy nodes have exited: " + f.Exited})
		}
	}
	return found
}

// readSettledHistories returns the histories once all transfers have finished. After quietWithin, it returns them even
// if they have not settled.
func readSettledHistories(ctx context.Context, cfg Config, records []load.Record) (check.Histories, error) {
	deadline := time.Now().Add(quietWithin)
	for {
		histories, err := cfg.Histories(ctx)
		if err != nil || len(check.Transfers(records, histories)) == 0 || time.Now().After(deadline) {
			return histories, err
		}
		wait.Sleep(ctx, time.Second)
	}
}

// plannedWindows returns the time windows of routine admin operations. If faults run in turn, each planned fault has a
// window. Otherwise, a run with only planned faults is a single window.
func plannedWindows(p nemesis.Plan, result *report.Result) []check.Window {
	planned := func(k nemesis.Kind) bool {
		t, _ := nemesis.TraitOf(k)
		return t.Planned
	}
	var found []check.Window
	if !p.InTurn && !slices.ContainsFunc(p.Faults, func(f nemesis.Fault) bool { return !planned(f.Kind) }) {
		return []check.Window{{Name: "the whole run", Since: result.Formed, From: result.Formed, To: result.Took}}
	}

	since := result.Formed
	for _, f := range result.Faults {
		if p.InTurn && planned(f.Kind) && f.Missed == "" {
			found = append(found, check.Window{Name: fmt.Sprintf("fault %d, %s", f.N, f.Kind), Since: since, From: f.From, To: max(f.To, f.Settled)})
		}
		since = f.Settled
	}
	return found
}

package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// finalReaders is the number of concurrent reads at the end of a run.
	finalReaders = 8
	// finalReadTimeout limits the attempts to read one account.
	finalReadTimeout = 30 * time.Second
)

// checkCoverage returns an error that lists the planned faults that have not happened under load.
func checkCoverage(plan nemesis.Plan, done []report.Fault, records []load.Record) error {
	var errs []error
	for _, planned := range plan.Faults {
		i := slices.IndexFunc(done, func(f report.Fault) bool { return f.N == planned.N })
		isConcurrent := func(r load.Record) bool { // the margin is for faults that take no time
			return r.Done >= done[i].From-time.Second && r.Sent <= done[i].To+time.Second
		}

		switch {
		case i < 0:
			errs = append(errs, fmt.Errorf("fault %d, %s, was not started", planned.N, planned.Kind))
		case done[i].Missed != "":
			errs = append(errs, fmt.Errorf("fault %d, %s, was skipped: %s", planned.N, planned.Kind, done[i].Missed))
		case !slices.ContainsFunc(records, isConcurrent):
			errs = append(errs, fmt.Errorf("fault %d, %s, happened without load", planned.N, planned.Kind))
		}
	}
	return errors.Join(errs...)
}

// readAccounts reads every account that the load has written to. Without access to the store, nothing else would
// reveal the loss of an account's last writes.
func readAccounts(ctx context.Context, l *load.Load) error {
	accounts := map[string]bool{}
	for _, r := range l.Records() {
		if r.Kind != load.Read {
			accounts[r.Account] = true
		}
		if r.Kind == load.Transfer {
			accounts[r.To] = true
		}
	}

	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(finalReaders)
	for account := range accounts {
		readers.Go(func() error { return readAccount(ctx, l, account) })
	}
	return readers.Wait()
}

func readAccount(ctx context.Context, l *load.Load, account string) error {
	if ctx.Err() != nil {
		return errors.New("the final balances were not read")
	}

	ctx, cancel := context.WithTimeout(ctx, finalReadTimeout)
	defer cancel()
	return wait.Until(ctx, time.Second, func(ctx context.Context) error {
		if r := l.Read(ctx, account, chaos.Endpoint{}); r.Class != load.OK {
			return fmt.Errorf("the final balance of account %s cannot be read: %s", account, r.Error)
		}
		return nil
	})
}

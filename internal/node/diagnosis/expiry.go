package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/problems"
)

const (
	// expiryDelayedAfter is how long a sweep must have been failing to be reported.
	expiryDelayedAfter = 20 * time.Minute
	// clockCheckTimeout limits CheckClocks.
	clockCheckTimeout = 5 * time.Second
)

// checkExpiries finds the types whose entities cannot expire.
func (w *Watch) checkExpiries(_ context.Context, now time.Time) []problems.Problem {
	var out []problems.Problem
	for _, s := range w.cfg.Sweeps.Progress() {
		if s.Declared && !s.Since.IsZero() && now.Sub(s.Since) >= expiryDelayedAfter {
			p := problems.New(problems.ExpiryDelayed, s.Type, "idle entities of type %s are not expiring, because %s", s.Type, s.Obstacle)
			p.Since, p.Cause = s.Since, firstLine(s.Cause)
			out = append(out, p)
		}
	}
	return out
}

// expiries returns the progress of this node's sweeps. It omits workflow types with nothing to report.
func (w *Watch) expiries() []problems.Expiry {
	var out []problems.Expiry
	for _, s := range w.cfg.Sweeps.Progress() {
		if s.Declared || s.Total > 0 || !s.Since.IsZero() {
			out = append(out, problems.Expiry{Type: s.Type, Expired: s.Total, Postponed: s.Postponed, Reached: s.Reached, LagSeconds: int64(s.Lag.Seconds()), Obstacle: s.Obstacle})
		}
	}
	return out
}

// mergeExpiries combines the entries of each type, and sorts them.
func mergeExpiries(all []problems.Expiry) (out []problems.Expiry) {
	slices.SortFunc(all, func(a, b problems.Expiry) int {
		return cmp.Or(strings.Compare(a.Type, b.Type), cmp.Compare(b.LagSeconds, a.LagSeconds))
	})
	for _, e := range all {
		if len(out) == 0 || out[len(out)-1].Type != e.Type {
			out = append(out, e)
			continue
		}
		sum := &out[len(out)-1]
		sum.Expired, sum.Postponed, sum.Obstacle = sum.Expired+e.Expired, sum.Postponed+e.Postponed, cmp.Or(sum.Obstacle, e.Obstacle)
		if sum.Reached.IsZero() {
			sum.Reached = e.Reached
		}
	}
	return out
}

// CheckClocks returns an error if the clock of another member differs from this node's, if a member does not
// respond, or if any member reports a wrong clock.
func (w *Watch) CheckClocks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, clockCheckTimeout)
	defer cancel()
	var mu sync.Mutex
	failure := wrongClockIn(w.book.List().Problems)
	w.queryMembers(ctx, func(m member.Member, a answer, took time.Duration, err error) {
		if err != nil {
			err = fmt.Errorf("the clock of %s cannot be read: %w", m.Name(), err)
		} else if ahead, differs := w.clockOffset(&a, took); differs {
			err = fmt.Errorf("the clocks of %s and %s differ by %s", w.self, m.Name(), formatDuration(ahead.Abs()))
		}
		mu.Lock()
		defer mu.Unlock()
		failure = cmp.Or(failure, err, wrongClockIn(a.Problems))
	})
	return failure
}

func wrongClockIn(list []problems.Problem) error {
	if i := slices.IndexFunc(list, func(p problems.Problem) bool { return p.Kind == problems.ClockWrong }); i >= 0 {
		return errors.New(list[i].What)
	}
	return nil
}

package experiment

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cmd/chaos/internal/httpfile"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	ruleTotal check.Rule = "correct total"

	causeWrongTotal = "a write was lost, overwritten by a concurrent one or applied twice, the node's response is stale, " +
		"or the file's @adds do not describe all changes of this number\n" +
		"if users or tenants have their own entities or keys at the same URL, end it with a fragment such as #{{user}}"
)

// total is a number that writes change by the amounts in their @adds.
type total struct {
	field string
	// ready is closed when the attempt to set start has finished. No write is sent before that.
	ready chan struct{}
	// start is the read that has returned the initial value. If it is nil, err is the reason.
	start *exchange
	err   error
	// seen is set once a response has contained the number.
	seen atomic.Bool
}

// identifyTotal returns the key of an addition's total. It omits headers, because each session may have its own token.
func identifyTotal(a httpfile.Addition) string {
	return a.Read.Path + "#" + a.Read.Fragment + " " + a.Field
}

// readValue returns the number in a response. A missing entity or field counts as zero.
func (t *total) readValue(e *exchange) *big.Rat {
	value, found := httpfile.SelectNumber(e.response.Body, t.field)
	if !found || e.Class != load.OK {
		return new(big.Rat)
	}

	t.seen.Store(true)
	return value
}

// prepareTotals waits until the initial values of the totals that a request changes are known.
func (r *run) prepareTotals(ctx context.Context, q *httpfile.Request) error {
	for _, a := range q.Additions {
		r.mu.Lock()
		t, exists := r.totals[identifyTotal(a)]
		if !exists {
			t = &total{field: a.Field, ready: make(chan struct{})}
			r.totals[identifyTotal(a)] = t
		}
		r.mu.Unlock()

		if !exists {
			t.start, t.err = r.readStart(ctx, t, a.Read)
			close(t.ready)
		}

		<-t.ready // readStart returns when the run stops
		if t.err != nil {
			return t.err
		}
	}
	return nil
}

// readStart reads a total until it is stable, because a view may still be catching up with earlier writes.
func (r *run) readStart(ctx context.Context, t *total, read *httpfile.Request) (*exchange, error) {
	var last *exchange
	err := r.retry(ctx, sessionPatience, func() error {
		if last != nil {
			wait.Sleep(ctx, auditDelay)
		}
		e, err := r.sendRequest(ctx, read, anyNode)
		if err != nil {
			return err
		}

		if e.isFinal() && e.Status != http.StatusUnauthorized {
			if last != nil && t.readValue(last).Cmp(t.readValue(e)) == 0 {
				return nil
			}
			last = e
		}

		v := e.newViolation(ruleExpected, "a stable value of "+t.field+" before the first write")
		v.transient = true
		return v
	})
	if err != nil {
		return nil, err
	}
	return last, nil
}

// tally is the range of values that the writes allow for a total.
type tally struct {
	*total

	low, high big.Rat
	// unit is the smallest magnitude among the amounts, and at most 1.
	unit   big.Rat
	counts [acknowledged + 1]int
	// suspect is the write whose session a violation shows: one that may be partial, or else the one with the most attempts.
	suspect *write
}

func (t *tally) addWrite(w *write, amount *big.Rat) {
	t.counts[w.outcome]++
	if w.outcome == acknowledged || (w.outcome == unknown && amount.Sign() < 0) {
		t.low.Add(&t.low, amount)
	}
	if w.outcome == acknowledged || (w.outcome == unknown && amount.Sign() > 0) {
		t.high.Add(&t.high, amount)
	}

	if size := new(big.Rat).Abs(amount); size.Sign() > 0 && size.Cmp(&t.unit) < 0 {
		t.unit.Set(size)
	}
	if t.suspect == nil || w.mayBePartial || (!t.suspect.mayBePartial && w.attempts > t.suspect.attempts) {
		t.suspect = w
	}
}

func (t *tally) verifyRead(e *exchange) *violationError {
	// The tolerance covers the rounding errors of a service that adds floating-point numbers, but cannot hide a write.
	tolerance := new(big.Rat).Mul(&t.unit, big.NewRat(1, 1000))
	value := t.readValue(e)
	if new(big.Rat).Sub(&t.low, value).Cmp(tolerance) <= 0 && new(big.Rat).Sub(value, &t.high).Cmp(tolerance) <= 0 {
		return nil
	}

	want := formatNumber(&t.low)
	if t.low.Cmp(&t.high) != 0 {
		want += " to " + formatNumber(&t.high)
	}
	v := e.newViolation(ruleTotal, fmt.Sprintf("%s is %s\ninitial value %s (status %d); writes: %d acknowledged, %d unknown, %d rejected",
		t.field, want, formatNumber(t.readValue(t.start)), t.start.Status, t.counts[acknowledged], t.counts[unknown], t.counts[rejected]))
	v.transient = true
	v.history = t.suspect.history
	v.cause = causeWrongTotal
	if !t.seen.Load() {
		v.rule = ruleExpected
		v.cause = "no response has contained a number at " + t.field
	}
	return v
}

func formatNumber(n *big.Rat) string {
	digits, _ := n.FloatPrec() // sums of decimals are exact
	return n.FloatString(digits)
}

// tallyWrites returns the tallies of the totals by their initial reads. No session may be running.
func (r *run) tallyWrites() map[*exchange]*tally {
	tallies := map[*exchange]*tally{}
	for _, w := range r.outcomes {
		for id, amount := range w.amounts {
			start := r.totals[id].start
			if tallies[start] == nil {
				t := &tally{total: r.totals[id]}
				t.low.Set(t.readValue(start))
				t.high.Set(&t.low)
				t.unit.SetInt64(1)
				tallies[start] = t
			}
			tallies[start].addWrite(w, amount)
		}
	}
	return tallies
}

// verifyTotals waits until every node returns totals that the writes can explain. No session may be running.
func (r *run) verifyTotals(ctx context.Context, patience time.Duration) error {
	tallies := r.tallyWrites()
	reads := slices.SortedFunc(maps.Keys(tallies), func(a, b *exchange) int { return cmp.Compare(a.N, b.N) })
	return r.repeatUntilAuthorized(ctx, round{requests: reads, everyNode: true, patience: patience, verify: func(start, e *exchange) *violationError {
		return tallies[start].verifyRead(e)
	}})
}

// checkUpdatedTotals checks the totals on the new build, because the rollback would hide that it misreads them.
// It suspends the load, because a wrong value could otherwise be mistaken for a view that is behind.
func (r *run) checkUpdatedTotals(ctx context.Context) error {
	r.mu.Lock()
	hasTotals := len(r.totals) > 0
	r.mu.Unlock()
	if !hasTotals {
		return nil
	}

	r.finishLoad()
	r.startCheck(subjectUpdate, "comparing the totals with the writes on the new build")
	if err := r.postponeUnauthorized(r.verifyTotals(ctx, sessionPatience)); err != nil {
		return err
	}

	// The next fault needs writes, and sessions first wait for the initial values of any new totals.
	r.startLoad(ctx)
	wait.Sleep(ctx, auditDelay)
	return nil
}

// checkTotals checks the totals after the faults.
func (r *run) checkTotals(ctx context.Context) error {
	if len(r.totals) == 0 {
		r.skipCheck(subjectTotals, "no write has @adds")
		return nil
	}

	r.startCheck(subjectTotals, "comparing the totals with the writes")
	if err := r.verifyTotals(ctx, catchUp); err != nil {
		return r.postponeUnauthorized(err)
	}

	var numbers int
	var counts [acknowledged + 1]int
	for _, t := range r.tallyWrites() {
		if t.seen.Load() {
			numbers++
			for i, n := range t.counts {
				counts[i] += n
			}
		}
	}
	if numbers == 0 {
		r.skipCheck(subjectTotals, "no response has contained their numbers")
		return nil
	}

	return r.recordCheck(ctx, nil, subjectTotals, fmt.Sprintf("%s the additions: %d acknowledged, %d unknown, %d rejected",
		formatCount(numbers, "total matches", "totals match"), counts[acknowledged], counts[unknown], counts[rejected]))
}

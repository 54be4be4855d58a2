package legacy

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/internal/encoding/clip"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// answerWithin is how long a call waits for the remittance to finish before it returns the current state.
	answerWithin = time.Second
	// recordTimeout limits the duration of a call to the book.
	recordTimeout = 5 * time.Second
	// searchHistoryAfter is the age after which a step first searches the account's history for its posting. It is much
	// shorter than the retention of command IDs.
	searchHistoryAfter = time.Hour
	// maxError is the maximum length of a stored error in bytes.
	maxError = 300
)

// remitter executes one remittance.
//
//	looks ──under way, remit, resolve──> works ──settled or stuck──> bars ──> idle ──> leaves
type remitter struct {
	saga       *Saga
	activation *sharding.Activation
	cancel     context.CancelFunc
	done       chan struct{}
	// wake has a capacity of one.
	wake chan struct{}

	mu   sync.Mutex
	idle bool
	// changed is closed and replaced when idle becomes true.
	changed chan struct{}
	last    Booked
	// asking is set while a request to start or resume the remittance is in flight. The caller wakes run
	// afterwards, even if the request fails.
	asking bool
	// lost is the turn of the latest such request that got no reply, and may therefore still arrive.
	lost Turn
}

// Start implements sharding.Behavior.
func (w *remitter) Start(_ context.Context, a *sharding.Activation) error {
	w.activation, w.wake, w.done, w.changed = a, make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background()) // canceled by Stop
	w.cancel = cancel
	go w.run(ctx) //nolint:contextcheck // see above
	return nil
}

// Handle implements sharding.Behavior.
func (w *remitter) Handle(ctx context.Context, c *sharding.Call) (any, error) {
	invoke, ok := c.Method.Invoke.(remitterInvoke)
	if !ok {
		return nil, sharding.Errorf(sharding.UnknownMethod, "method %q was made for another entity type", c.Method.Name)
	}
	tenant, _, _ := strings.Cut(w.activation.ID, "/")
	return invoke(w, bank.ForTenant(ctx, tenant), c.Request)
}

// Stop implements sharding.Behavior. It needs no deadline, because run exits when it is canceled.
func (w *remitter) Stop(context.Context) {
	w.cancel()
	<-w.done
}

// remit starts the remittance unless it exists, and waits up to answerWithin for it to finish.
func (w *remitter) remit(ctx context.Context, q bank.Remit) (Booked, error) {
	return w.sendCommand(ctx, func(t Turn) (Booked, error) {
		return w.saga.book.begin.Ask(ctx, w.activation.Router, w.activation.ID, begin{Remit: q, Key: rand.Text(), Patience: w.saga.cfg.Deadline, Turn: t})
	})
}

// resolve applies an admin operation, and waits like remit.
func (w *remitter) resolve(ctx context.Context, q Ordered) (Booked, error) {
	return w.sendCommand(ctx, func(t Turn) (Booked, error) {
		q.Turn = t
		now, err := w.saga.book.resolve.Ask(ctx, w.activation.Router, w.activation.ID, q)
		if err == nil {
			w.saga.cfg.Logger.WarnContext(ctx, "operator resolves a remittance", slog.String("remittance", w.activation.ID), slog.String("action", string(q.Action)))
		}
		return now, err
	})
}

// sendCommand sends a command to the book, wakes run, and waits up to answerWithin for the result.
func (w *remitter) sendCommand(ctx context.Context, ask func(Turn) (Booked, error)) (Booked, error) {
	w.mu.Lock()
	turn := w.nextTurn()
	w.asking = true
	w.mu.Unlock()
	now, err := ask(turn)
	if errors.Is(err, errReplaced) {
		err = sharding.Errorf(sharding.Unavailable, "another node sees to the remittance now")
	}

	changed := w.onCommandSent(ctx, turn, now, err)
	if err != nil || !now.isInProgress() {
		return now, err
	}
	wait := time.NewTimer(answerWithin)
	defer wait.Stop()

	select {
	case <-changed:
	case <-wait.C:
	case <-ctx.Done():
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.idle {
		_ = sharding.Passivate(ctx) // fails only outside a call
	}
	return w.last, nil
}

// nextTurn returns this node's next turn.
func (w *remitter) nextTurn() Turn {
	return Turn{Generation: w.activation.Generation, Epoch: w.activation.Epoch, Number: w.saga.turns.Add(1)}
}

// onCommandSent makes run reload the book, whether or not the request got a reply, and cancels any pending
// passivation. The returned channel is closed when the remitter becomes idle.
func (w *remitter) onCommandSent(ctx context.Context, turn Turn, now Booked, err error) (changed <-chan struct{}) {
	_ = sharding.Stay(ctx) // an earlier call may have requested passivation
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asking, w.idle = false, false
	switch {
	case err == nil:
		w.last = now
	case sharding.MayHaveRun(err):
		w.lost = turn
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return w.changed
}

// passivateIfIdle passivates the remitter if it is idle, which also removes it from the remembered entities.
func (w *remitter) passivateIfIdle(ctx context.Context, _ struct{}) (struct{}, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.idle {
		return struct{}{}, sharding.Passivate(ctx)
	}
	return struct{}{}, nil
}

// run executes pending work until Stop is called.
func (w *remitter) run(ctx context.Context) {
	defer close(w.done)
	for {
		now, ok := w.loadBook(ctx)
		for ok {
			now, ok = w.fenceEarlierTurns(ctx, now)
			if !ok || !now.isInProgress() {
				break
			}
			w.saga.cfg.Events.Active(1)
			now = w.executeRemittance(ctx, now)
			w.saga.cfg.Events.Active(-1)
			ok = ctx.Err() == nil
		}

		if !ok {
			return
		}
		w.becomeIdle(ctx, now)
		select {
		case <-w.wake:
		case <-ctx.Done():
			return
		}
	}
}

// becomeIdle marks the remitter as idle and requests passivation.
func (w *remitter) becomeIdle(ctx context.Context, now Booked) {
	w.mu.Lock()
	// A pending wakeup means that a command has been sent, so the state may be outdated.
	if len(w.wake) == 0 {
		w.idle, w.last = true, now
		close(w.changed)
		w.changed = make(chan struct{})
	}
	w.mu.Unlock()
	// If this message is lost, the remitter stays in memory until it moves or receives another call.
	_ = w.saga.leave.Tell(ctx, w.activation.Router, w.activation.ID, struct{}{})
}

// loadBook reads the book, retrying until it succeeds. It returns false if ctx is done.
func (w *remitter) loadBook(ctx context.Context) (Booked, bool) {
	for n := 0; ; n++ {
		ask, cancel := context.WithTimeout(ctx, recordTimeout)
		now, err := w.saga.book.status.Ask(ask, w.activation.Router, w.activation.ID, struct{}{})
		cancel()
		if err == nil {
			return now, true
		}
		if !sleepOrWake(ctx, w.saga.backoff(n), nil) {
			return now, false
		}
	}
}

// fenceEarlierTurns prevents an earlier remitter or an abandoned request from starting or resuming an idle
// remittance. It returns the latest state, which may turn out to have work. ok is false if ctx is done.
func (w *remitter) fenceEarlierTurns(ctx context.Context, now Booked) (_ Booked, ok bool) {
	for n := 0; !now.isInProgress() && !now.Settled(); {
		w.mu.Lock()
		asking, lost, turn := w.asking, w.lost, w.nextTurn()
		w.mu.Unlock()
		// A fence could reject this remitter's own request, so wait until that has returned.
		if asking {
			select {
			case <-w.wake:
			case <-ctx.Done():
			}
			now, ok = w.loadBook(ctx)
			if !ok {
				return now, false
			}
			continue
		}

		if b := now.Barred; b.Generation == turn.Generation && b.Epoch == turn.Epoch && !b.before(lost) {
			break // every request since the last bar has had a reply
		}
		ask, cancel := context.WithTimeout(ctx, recordTimeout)
		next, err := w.saga.book.bar.Ask(ask, w.activation.Router, w.activation.ID, bar{Turn: turn})
		cancel()
		if err == nil {
			return next, true
		}
		if !sleepOrWake(ctx, w.saga.backoff(n), w.wake) {
			return now, false
		}
		n++
	}
	return now, true
}

// executeRemittance executes the remittance until it is settled or stuck, or ctx is done.
func (w *remitter) executeRemittance(ctx context.Context, now Booked) Booked {
	cfg := &w.saga.cfg
	inFlight := int64(0)
	setInFlight := func(n int64) { cfg.Events.InFlight(n - inFlight); inFlight = n }
	defer setInFlight(0)

	// now.Next may come from another node's clock, so the wait is capped at Backoff.
	var next time.Time
	for seen := uint64(0); ; {
		setInFlight(now.InFlight())
		if now.Sequence != seen {
			seen, next = now.Sequence, time.Now().Add(min(time.Until(now.Next), cfg.Backoff))
		}

		// Wait for the next attempt, but wake at the deadline to record that the remittance is overdue.
		due := time.Until(next)
		late := !now.Overdue && time.Now().After(now.Deadline)
		if due > 0 && !late {
			if !now.Overdue {
				due = min(due, time.Until(now.Deadline)+time.Millisecond)
			}
			if !sleepOrWake(ctx, due, w.wake) {
				return now
			}
			if latest, ok := w.loadBook(ctx); ok { // an operator may have intervened
				now = latest
			}
			if now.Settled() || ctx.Err() != nil {
				return now
			}
			continue
		}

		rec := record{At: now.Sequence, Overdue: late}
		if due <= 0 {
			moved, err := w.attempt(ctx, now)
			rec.Moved = moved
			after := now
			for _, m := range moved {
				after = after.Apply(m)
			}
			if err != nil && ctx.Err() == nil {
				rec.Tried = &Tried{Error: truncateError(err.Error()), Next: time.Now().Add(w.saga.backoff(after.Attempts)).UTC().Round(0)}
				rec.Stuck = after.Attempts+1 >= cfg.Attempts
			}
		}

		if ctx.Err() != nil && len(rec.Moved) == 0 {
			return now
		}
		latest, ok := w.recordAttempt(ctx, rec, now)
		if !ok {
			return now
		}
		now = latest
		if now.Settled() || now.Stuck {
			return now
		}
	}
}

// recordAttempt stores the outcome of an attempt, and updates logs and metrics.
func (w *remitter) recordAttempt(ctx context.Context, rec record, was Booked) (Booked, bool) {
	cfg := &w.saga.cfg
	ask, cancel := context.WithTimeout(ctx, recordTimeout)
	now, err := w.saga.book.record.Ask(ask, w.activation.Router, w.activation.ID, rec)
	cancel()
	if err != nil { // the write may have succeeded, so reload; if it has not, the steps are safe to repeat
		if !errors.Is(err, errMoved) && !sleepOrWake(ctx, w.saga.backoff(0), nil) {
			return was, false
		}
		now, ok := w.loadBook(ctx)
		if ok {
			w.alert(ctx, was, now)
		}
		return now, ok
	}

	if rec.Tried != nil {
		cfg.Events.Tried(now.Stage)
		w.logger(now).WarnContext(ctx, "attempt at a remittance failed", slog.Int("attempt", now.Attempts), slog.String("error", rec.Tried.Error))
	}
	w.alert(ctx, was, now)
	if now.Settled() {
		cfg.Events.Ended(now.Stage, now.Reason, time.Since(now.Begun))
	}
	return now, true
}

// alert reports a remittance that has become overdue or stuck.
func (w *remitter) alert(ctx context.Context, was, now Booked) {
	cfg := &w.saga.cfg
	if now.Overdue && !was.Overdue && !now.Settled() {
		cfg.Events.Overdue(now.Stage)
		w.logger(now).ErrorContext(ctx, "remittance is overdue", slog.Time("begun", now.Begun), slog.Int64("in_flight", now.InFlight()), slog.String("error", now.Error))
	}
	if now.Stuck && !was.Stuck {
		cfg.Events.Stuck(now.Stage)
		w.logger(now).ErrorContext(ctx, "remittance is stuck: resolve it", slog.Int("attempts", now.Attempts), slog.Int64("in_flight", now.InFlight()), slog.String("error", now.Error))
	}
}

func (w *remitter) logger(now Booked) *slog.Logger {
	return w.saga.cfg.Logger.With(slog.String("remittance", w.activation.ID), slog.String("stage", string(now.Stage)))
}

// sleepOrWake waits for d or for wake. It returns false if ctx is done.
func sleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func truncateError(text string) string {
	return clip.Text(text, maxError)
}

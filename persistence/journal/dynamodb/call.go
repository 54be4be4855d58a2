package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/polling"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// backoffMin and backoffMax limit the pause before a retry. The pause is random, up to a limit that
	// doubles.
	backoffMin = 25 * time.Millisecond
	backoffMax = time.Second
	// arbiterRequests is the maximum number of concurrent requests for claim rows.
	arbiterRequests = 8
	// bulkTimeout limits how long one request of a tool is retried while the table throttles it.
	bulkTimeout = 15 * time.Minute
	// bulkTimeoutUnanswered applies instead if the request gets no response, which may also mean a wrong endpoint.
	bulkTimeoutUnanswered = 2 * time.Minute
)

// forArbiter is the context key that marks requests for claim rows, so that they do not wait for other requests.
type forArbiter struct{}

// failure is the reason why a request did not succeed.
type failure struct {
	// maybeRan: one of the attempts may have run.
	maybeRan bool
	// condition: the last attempt did not run, because its condition did not hold.
	condition bool
	// throttled: the table was throttling requests when Config.Patience expired.
	throttled bool
	// timedOut: Config.Patience has expired, and an attempt or the wait for a slot has timed out.
	timedOut bool
	err      error
}

// writeError returns the error for a caller that has written.
func (f *failure) writeError() error {
	if f.maybeRan {
		return unknownResultError(f.err)
	}
	return unavailableError(f.err)
}

// readError returns the error for a caller that has read, or that can repeat its write.
func (f *failure) readError() error { return unavailableError(f.err) }

// call sends a request and retries it until it runs or is refused, or until ctx or Config.Patience ends.
// Every request of the store can be sent twice. It is a read, or a write whose condition fails after it has
// run; the writer then recognises its own item. For a ctx from bulk.Patient, throttling and timeouts extend
// the patience.
func call[I, O any](ctx context.Context, s *Store, action string, in I, send func(context.Context, I, ...func(*sdk.Options)) (O, error)) (O, *failure) {
	units := bulk.MeterOf(ctx)
	if units != nil {
		requestUnits(in)
	}

	for began, maybeRan := time.Now(), false; ; {
		out, f := callWithTimeout(ctx, s, action, in, send)
		if f == nil {
			if units != nil {
				*units += consumedUnits(out)
			}
			return out, nil
		}
		f.maybeRan = f.maybeRan || maybeRan
		took := time.Since(began)
		mayRetry := (f.throttled && took <= bulkTimeout) || (f.timedOut && took <= bulkTimeoutUnanswered)
		if !mayRetry || !bulk.IsPatient(ctx) || ctx.Err() != nil {
			return out, f
		}
		maybeRan = f.maybeRan
	}
}

// callWithTimeout waits for a request slot, and then sends a request with retries, all within Config.Patience.
func callWithTimeout[I, O any](ctx context.Context, s *Store, action string, in I, send func(context.Context, I, ...func(*sdk.Options)) (O, error)) (O, *failure) {
	var none O
	if ctx.Err() != nil {
		return none, &failure{err: contextError(ctx)}
	}
	patience, cancel := context.WithTimeout(ctx, s.cfg.Patience)
	defer cancel()

	// Requests for the claim rows have their own slots, so that they do not queue behind reads and appends.
	slots, throttledBefore := s.slots, s.throttled.Load()
	if ctx.Value(forArbiter{}) != nil {
		slots = s.arbiterSlots
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-patience.Done():
		err := fmt.Errorf("dynamodb:%s waited for one of %d requests in flight (Config.Concurrency): %w",
			action, cap(slots), contextError(patience))
		return none, &failure{throttled: s.throttled.Load() > throttledBefore, timedOut: true, err: err}
	}

	f := &failure{}
	retry := wait.Backoff{Min: s.cfg.pause, Max: backoffMax, Jitter: 1}
	var slow error // set while the last response was a request to slow down
	for {
		attempt, cancel := context.WithTimeout(patience, s.cfg.AttemptTimeout)
		out, err := send(attempt, in)
		cancel()
		if err == nil {
			return out, nil
		}
		// An attempt that was cut off by the overall timeout does not show that the throttling has stopped.
		if patience.Err() == nil {
			slow = nil
		}

		f.timedOut = f.timedOut || errors.Is(err, context.DeadlineExceeded)
		switch classify(err) {
		case condition:
			f.condition, f.timedOut, f.err = true, false, err
			return none, f
		case refused:
			f.timedOut, f.err = false, withRemedy(action, s.cfg.Table, err)
			if errors.Is(f.err, ErrDenied) {
				s.refreshClient(ctx)
			}
			return none, f
		case unanswered:
			f.maybeRan = true
		case throttled:
			s.throttled.Add(1)
			polling.Throttled(ctx)
			slow = journal.ErrSlow
		case unreached:
			s.refreshClient(ctx)
		case skewed:
		}

		if !wait.Sleep(patience, retry.Next()) {
			f.throttled = s.throttled.Load() > throttledBefore // it may have waited for its slot until now
			f.err = withRemedy(action, s.cfg.Table, errors.Join(slow, err, contextError(patience)))
			return none, f
		}
	}
}

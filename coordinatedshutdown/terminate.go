package coordinatedshutdown

import (
	"context"
	"fmt"
	"time"
)

// AddTermination adds a task that stops a component, such as a consumer, a client or an
// actor. The task calls stop once, and then waits for done to be closed. For an actor,
// pass the Stop method and the Done channel of its Ref.
//
// stop must not block, and may be nil. The task does not call stop if done is already
// closed.
//
// The timeout and the errors are the same as for [Shutdown.AddTask]. AddTermination also
// returns [ErrTaskInvalid] if done is nil.
func (s *Shutdown) AddTermination(phase, name string, timeout time.Duration, stop func(), done <-chan struct{}) (cancel func(), err error) {
	if done == nil {
		return nil, fmt.Errorf("%w: %s in phase %s has a nil done channel", ErrTaskInvalid, name, phase)
	}
	return s.AddTask(phase, name, timeout, func(ctx context.Context) error {
		select {
		case <-done:
			return nil
		default:
		}
		if stop != nil {
			stop()
		}
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("coordinatedshutdown: %s has not stopped: %w", name, ctx.Err())
		}
	})
}

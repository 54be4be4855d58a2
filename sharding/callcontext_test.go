package sharding

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A context that is derived from a run's context is canceled synchronously, so it has no goroutine.
func TestDerivedContextNeedsNoGoroutine(t *testing.T) {
	type key struct{}
	run := &callContext{Context: context.WithValue(t.Context(), key{}, "outer"), deadline: time.Now().Add(time.Hour)}
	run.withTimer()
	derived, cancel := context.WithCancel(doneOnly{run})
	defer cancel()

	run.cancel()
	if err, value := derived.Err(), derived.Value(key{}); !errors.Is(err, context.Canceled) || value != "outer" {
		t.Errorf("got %v and the value %v, want context.Canceled and outer", err, value)
	}
}

// doneOnly omits the side effect of callContext.Done, which needs an entity.
type doneOnly struct{ *callContext }

func (c doneOnly) Done() <-chan struct{} { return c.withTimer().Done() }

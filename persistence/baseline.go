package persistence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// A function receives the state by value, but can still write to its maps and
// slices before it rejects the command. Copying the state for every command would
// make commands slower as the state grows. Instead, the first rejection loads a
// second copy from the journal, and every rejection compares the state with it.
// Settings.CleanRejections limits this to tests.

// maxPending is the number of events without a rejection after which an entity
// releases its baseline.
const maxPending = 256

// baseline is a copy of the state that only Apply has accessed.
type baseline struct {
	state any
	// pending are the events that have not been applied to state yet.
	pending []journal.Event
}

// after returns the baseline that results from storing events, or nil to release it.
func (l *baseline) after(events []journal.Event, replaces, newHistory bool) *baseline {
	if newHistory {
		return nil
	}
	if l == nil || len(events) == 0 {
		return l
	}
	if replaces {
		l.state, l.pending = nil, l.pending[:0]
	}
	if l.pending = append(l.pending, events...); len(l.pending) > maxPending {
		return nil
	}
	return l
}

// discardChanges reverts any changes that a function has made to the state in
// place, and returns outcome. If that fails, it adds sharding.ErrStop, so that the
// entity is loaded again.
func (e *entity) discardChanges(ctx context.Context, method string, outcome error) error {
	if !e.b.states.Shares() || e.seq == 0 || errors.Is(outcome, sharding.ErrStop) {
		return outcome
	}
	// A transaction has no outcome here, and may roll back a function that has succeeded.
	declared := e.b.cleanRejections && outcome != nil
	if declared && e.b.check == nil {
		return outcome
	}
	if !e.updateBaseline(ctx) {
		return errors.Join(outcome, sharding.ErrStop)
	}
	if d := valuediff.Compare(e.rare.baseline.state, e.state); d != nil {
		e.state, e.rare.baseline = e.rare.baseline.state, nil
		if declared {
			e.b.check(fmt.Errorf("method %q modifies the state before it returns an error, although the type sets CleanRejections: %s", method, d.Says("was", "is")))
		}
		e.b.loggedChange.Do(func() {
			e.b.log.WarnContext(ctx, "reverted a state that was modified without storing an event",
				slog.String("entity_type", e.b.name), slog.String("method", method), slog.String("field", d.Field))
		})
	}
	return outcome
}

// updateBaseline brings the baseline up to the entity's last event, and reports
// whether it has succeeded.
func (e *entity) updateBaseline(ctx context.Context) bool {
	l := e.needRare().baseline
	e.rare.baseline = nil
	if l == nil {
		if l = e.loadBaseline(ctx); l == nil {
			return false
		}
	}
	for _, stored := range l.pending {
		event, err := e.b.events.decode(e.b.codec, journal.Recorded{Event: stored})
		if err != nil {
			return false
		}
		l.state = e.b.next(l.state, event)
	}
	l.pending, e.rare.baseline = nil, l
	return true
}

func (e *entity) loadBaseline(ctx context.Context) *baseline {
	stored, err := e.b.load(e.b.appendTimeout.Detached(ctx), e.stream())
	if err != nil {
		return nil
	}
	l := &baseline{state: stored.State}
	if e.openBatch != nil {
		for _, a := range e.openBatch.appends {
			l.pending = append(l.pending, a.Events...)
		}
	}
	if stored.Seq+uint64(len(l.pending)) != e.seq {
		return nil
	}
	return l
}

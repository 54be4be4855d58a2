package projection

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// This file removes the type parameters from a Config.

// event is an envelope whose event has been converted to any.
type event = Envelope[any]

// config is a Config without its type parameters.
type config struct {
	erasedView

	Name                                                  string
	Version, Processes, Batch, Parallel                   int
	Source                                                interface{ Name() string }
	Schema, Indexes                                       []string
	AllowGaps                                             bool
	Timeout, PollFrom, PollTo, Gather, RetryFrom, RetryTo time.Duration
	Observe                                               func(SliceStats)
	Reset                                                 func(ctx context.Context, tx any) error
	Handle                                                func(ctx context.Context, tx any, e event) error
	HandleAll                                             func(ctx context.Context, tx any, events []event) error

	// decoder returns the function that decodes the source's events.
	decoder func(journal.Streams) decoder
	// releaseSlow is set if slow handlers stop counting toward Parallel.
	releaseSlow bool
	// single is set if one process replaces the default number.
	single bool
	// growBatch is set if a slice that is behind may have more than Batch events in a transaction.
	growBatch bool
	// defaultPoll is set if the program has chosen no polling interval.
	defaultPoll bool
	// explicitPollTo is set if the program has chosen PollTo.
	explicitPollTo bool
	// react replaces Handle and HandleAll in a reaction.
	react *reactionConfig
}

// erasedView is a View without its type parameter.
type erasedView struct {
	// View is the program's value, so its optional interfaces remain visible.
	View interface {
		Claim(ctx context.Context, k Key, generation, epoch uint64, owner string) (Row, error)
		Report(ctx context.Context, k Key, held journal.Token, s Stuck) (Row, error)
		Rows(ctx context.Context, name string, version int) ([]Row, error)
		Skip(ctx context.Context, k Key, id EventID) error
		Switch(ctx context.Context, name string, version int) (active int, err error)
	}
	update func(ctx context.Context, k Key, held journal.Token, from, to Position, f func(context.Context, any) error) error
	// turns and resetter are nil unless the view implements them.
	turns    turnsView[any]
	resetter resetter[any]
	// withStore is nil unless the view keeps its positions in the journal.
	withStore func(store journal.Journal, source string) erasedView
}

func eraseConfig[E, Tx any](c Config[E, Tx]) *config {
	e := &config{
		erasedView: eraseView(c.View), Name: c.Name, Version: c.Version, Processes: c.Processes, Batch: c.Batch, Parallel: c.Parallel,
		Source: c.Source, Schema: c.Schema, Indexes: c.Indexes, AllowGaps: c.AllowGaps, Timeout: c.Timeout, PollFrom: c.PollFrom,
		PollTo: c.PollTo, Gather: c.Gather, RetryFrom: c.RetryFrom, RetryTo: c.RetryTo, Observe: c.Observe, decoder: eraseSource(c.Source),
	}
	if c.Reset != nil {
		e.Reset = func(ctx context.Context, tx any) error { return c.Reset(ctx, typed[Tx](tx)) }
	}

	if c.Handle != nil {
		e.Handle = func(ctx context.Context, tx any, e event) error {
			return c.Handle(ctx, typed[Tx](tx), typedEnvelope[E](e))
		}
	}

	if c.HandleAll != nil {
		e.HandleAll = func(ctx context.Context, tx any, events []event) error {
			all := make([]Envelope[E], len(events))
			for i := range events {
				all[i] = typedEnvelope[E](events[i])
			}
			return c.HandleAll(ctx, typed[Tx](tx), all)
		}
	}
	return e
}

func eraseSource[E any](source Source[E]) func(journal.Streams) decoder {
	return func(store journal.Streams) decoder {
		decode := source.Decoder()
		return decoderOf(source, store, func(rec journal.Recorded) (any, error) { return decode(rec) })
	}
}

func eraseView[Tx any](v View[Tx]) erasedView {
	e := erasedView{View: v}
	e.update = func(ctx context.Context, k Key, held journal.Token, from, to Position, f func(context.Context, any) error) error {
		return v.Update(ctx, k, held, from, to, typedFunc[Tx](f))
	}
	if t, ok := v.(turnsView[Tx]); ok {
		e.turns = erasedTurns[Tx]{t}
	}
	if r, ok := v.(resetter[Tx]); ok {
		e.resetter = erasedResetter[Tx]{r}
	}

	if s, ok := v.(interface {
		withStore(store journal.Journal, source string) View[Tx]
	}); ok {
		e.withStore = func(store journal.Journal, source string) erasedView { return eraseView(s.withStore(store, source)) }
	}
	return e
}

type erasedTurns[Tx any] struct{ turnsView[Tx] }

func (v erasedTurns[Tx]) updateAll(ctx context.Context, moves []move, idle time.Duration, f func(context.Context, any) error) error {
	return v.turnsView.updateAll(ctx, moves, idle, typedFunc[Tx](f))
}

type erasedResetter[Tx any] struct{ view resetter[Tx] }

func (v erasedResetter[Tx]) reset(ctx context.Context, name string, version int, defect Defect, f func(context.Context, any) error) error {
	return v.view.reset(ctx, name, version, defect, typedFunc[Tx](f))
}

// typedFunc returns nil if f is nil, because views treat that as a change without a handler.
func typedFunc[Tx any](f func(context.Context, any) error) func(context.Context, Tx) error {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, tx Tx) error { return f(ctx, tx) }
}

func typedEnvelope[E any](e event) Envelope[E] {
	return Envelope[E]{Entity: e.Entity, Seq: e.Seq, Type: e.Type, Version: e.Version, Event: typed[E](e.Event), Time: e.Time, Slice: e.Slice}
}

// typed returns the zero T if v is nil.
func typed[T any](v any) T {
	t, _ := v.(T)
	return t
}

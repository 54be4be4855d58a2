package persistence

import (
	"context"

	"github.com/holdfast-go/holdfast/sharding"
)

// Done describes a completed command. [HandleDone] passes it to the reply function.
type Done[S, E, Q any] struct {
	// Result is the entity after the events have been applied.
	Result[S]
	// Request is the command's request.
	Request Q
	// Events are the events that the command produced, in order. The slice is empty if the
	// command changed nothing, and must not be modified.
	Events []E
}

// HandleDone is like [HandleResult], but the reply function also receives the request and
// the events. Use it when the reply must describe what the command did, such as which seats
// it booked. If the command has an ID, a retry receives the original reply even if the
// entity has changed since.
//
//	book := persistence.HandleDone(shows, "book", Show.Book,
//		func(d persistence.Done[Show, Event, Book]) Booking {
//			return Booking{Guest: d.Request.Guest, Seats: seatsOf(d.Events)}
//		})
func HandleDone[S, E, Q, R any](
	t *Type[S, E], name string,
	decide func(ctx context.Context, r Result[S], q Q) ([]E, error),
	reply func(d Done[S, E, Q]) R,
) sharding.Method[Q, R] {
	m := method{
		decide: decideAs(decide), seesEvents: true,
		reply: func(r Result[any], q any, events eventList) any {
			request, _ := requestAs[Q](q) // decide has already checked its type
			return reply(Done[S, E, Q]{Result: typedResult[S](r), Request: request, Events: typed[list[E]](events)})
		},
	}
	return declareMethod[S, E, Q, R](t, name, m, decide != nil && reply != nil)
}

// decideAs calls decide with the request in its own type.
//
//go:noinline
func decideAs[S, E, Q any](decide func(ctx context.Context, r Result[S], q Q) ([]E, error)) func(context.Context, Result[any], any) (eventList, error) {
	return func(ctx context.Context, r Result[any], q any) (eventList, error) {
		request, err := requestAs[Q](q)
		if err != nil {
			return nil, err
		}
		events, err := decide(ctx, typedResult[S](r), request)
		return list[E](events), err
	}
}

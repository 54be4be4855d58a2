package projection

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/persistence/internal/pipeline"
)

// unpipelinedFor is how long a view sends one statement at a time after a pipelined one has failed. The repeated
// transaction then shows the error to the right event's handler, and a handler that expects errors wastes little work.
const unpipelinedFor = time.Minute

// errPipelineFailed rolls back a transaction whose events must be repeated without a pipeline.
var errPipelineFailed = errors.New("projection: a pipelined statement has failed")

// allowPipeline returns the context for a transaction with a number of events. A single event is never pipelined, so
// a slice can only get stuck with an error that its handler has seen.
func (eng *engine) allowPipeline(ctx context.Context, events int) context.Context {
	v, ok := eng.cfg.View.(*SQL)
	if !ok || !v.postgres || events < 2 || time.Now().UnixNano() < v.unpipelinedUntil.Load() {
		return ctx
	}
	return pipeline.Allow(ctx)
}

// handleAll is like callHandler, but also waits for the handler's pipelined statements.
func (eng *engine) handleAll(ctx context.Context, tx any, events []event, enter func([]event) error) (bad int, err error) {
	bad, err = eng.callHandler(ctx, tx, events, enter)
	failure := pipeline.Flush(ctx, tx)
	switch {
	case failure == nil:
		return bad, err
	case ctx.Err() != nil: // the statement of any event may have been slow
		return 0, failure
	}

	if v, ok := eng.cfg.View.(*SQL); ok {
		v.unpipelinedUntil.Store(time.Now().Add(unpipelinedFor).UnixNano())
	}
	eng.log.DebugContext(ctx, "projection repeats a transaction without a pipeline", slog.Any("error", failure))
	return 0, fmt.Errorf("%w: %w", errPipelineFailed, failure)
}

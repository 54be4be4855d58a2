package schedule

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/wiring/scheduled"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// storeTimeout limits each use of the journal.
const storeTimeout = 5 * time.Second

// progress is the stored state of a schedule.
type progress struct {
	// Done is the time up to which all occurrences have finished or were skipped.
	Done time.Time `json:"done"`
	// Expression and Zone define the occurrences after Done, until a node with others takes over.
	Expression string `json:"expression"`
	Zone       string `json:"zone"`
	// Cluster is the cluster of the last writer. Older nodes remove this field and the following ones; see
	// docs/internals/formats.md.
	Cluster string `json:"cluster,omitempty"`
	// Upgraded is when a node last found that those fields were missing.
	Upgraded time.Time `json:"upgraded,omitzero"`
	// Current is stored before the function is first called for a run. Last is the previous run.
	Current *scheduled.Run `json:"current,omitempty"`
	Last    *scheduled.Run `json:"last,omitempty"`
}

// cursor is a schedule's stream, as claimed by one process. It has one event, which each write replaces.
type cursor struct {
	progress

	store  journal.Streams
	stream journal.Stream
	token  journal.Token
	// seq is 0 if nothing has been stored yet.
	seq uint64
}

// claimCursor fences the previous owner of a stream and reads its progress.
func claimCursor(ctx context.Context, store journal.Streams, stream journal.Stream, p daemon.Process) (*cursor, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	token, err := store.Claim(ctx, stream.Shard, p.Generation, p.Epoch, p.Node)
	if err != nil {
		return nil, fmt.Errorf("claim the schedule: %w", err)
	}
	r := &cursor{store: store, stream: stream, token: token}
	if r.seq, _, err = record.Latest(ctx, store, stream, &r.progress); err != nil {
		return nil, fmt.Errorf("read the schedule's progress: %w", err)
	}
	return r, nil
}

// save stores p. It continues after ctx is canceled, so that an occurrence that finishes during a
// move is not repeated. After an error, the stream must be claimed again.
func (r *cursor) save(ctx context.Context, p progress) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
	defer cancel()
	p.Done = p.Done.UTC()
	if err := record.Replace(ctx, r.store, r.stream, r.token, r.seq, "progress", p); err != nil {
		return fmt.Errorf("store the schedule's progress: %w", err)
	}
	r.progress, r.seq = p, r.seq+1
	return nil
}

// advance stores that all occurrences up to t are finished or dropped.
func (r *cursor) advance(ctx context.Context, t time.Time) error {
	p := r.progress
	p.Done, p.Current = t, nil
	return r.save(ctx, p)
}

// setCurrent stores the run in progress.
func (r *cursor) setCurrent(ctx context.Context, run scheduled.Run) error {
	p := r.progress
	p.Current = &run
	return r.save(ctx, p)
}

// finish stores the outcome of a run.
func (r *cursor) finish(ctx context.Context, run scheduled.Run, outcome string) error {
	p := r.progress
	run.Finished, run.Outcome, run.Cause = time.Now().UTC(), outcome, ""
	p.Current, p.Last = nil, &run
	if !run.Manual {
		p.Done = run.Due
	}
	return r.save(ctx, p)
}

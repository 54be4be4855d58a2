package sweep

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// A Candidate is an event that may be the last one of an idle stream.
type Candidate struct {
	ID   string    `json:"id"`
	Seq  uint64    `json:"seq"`
	Time time.Time `json:"time"`
}

// Config describes the sweep of one entity type on one node.
type Config struct {
	Type   string
	Shards int
	Store  journal.Journal
	// After is the age at which an event is due.
	After time.Duration
	// First is the delay before the first round, and Every is the delay between rounds. Retry replaces Every
	// after a failure.
	First, Every, Retry time.Duration
	// AtOnce limits the concurrent calls of Delete.
	AtOnce int
	// Declared is set for persistence.Expire. Such a sweep waits for projections and correct clocks, pauses
	// between its calls, and reports delays as a problem.
	Declared bool
	// IncludeErased is set if Delete accepts erased entities. After a change, the sweep reads all events again.
	IncludeErased bool
	// Held is set if the sweep must not run.
	Held bool
	// Select reports whether an event is a candidate, and returns the time from which its age is counted. If
	// Select is nil, all events are candidates.
	Select func(e *journal.Tailed) (time.Time, bool)
	// Delete deletes the history of a candidate, or decides to keep it. The candidate's time precedes before.
	// After an error, the candidate is tried again later. See [ErrEntity].
	Delete func(ctx context.Context, r sharding.Router, c Candidate, before time.Time) (deleted bool, err error)
	Now    func() time.Time
	Logger *slog.Logger
}

// Sweep follows the slices of one entity type whose shards are on this node.
type Sweep struct {
	cfg     Config
	node    *Node
	deleted atomic.Uint64

	// The following fields belong to Run. An element of owned is nil if another node sweeps that slice.
	owned  [journal.Slices]*slice
	origin *origin
	logged time.Time

	mu       sync.Mutex
	statuses [journal.Slices]*status
}

// Run sweeps until ctx is done.
func (s *Sweep) Run(ctx context.Context, l sharding.Local) {
	if s.cfg.Held {
		return
	}
	for delay := s.cfg.First; wait.Sleep(ctx, delay); {
		s.updateSlices(l)
		delay = s.runRound(ctx)
	}
}

// updateSlices updates the set of slices that this node sweeps.
func (s *Sweep) updateSlices(l sharding.Local) {
	hosted := map[int]sharding.LocalShard{}
	for shard := range l.Hosted() {
		if shard.Shard < journal.Slices {
			hosted[shard.Shard] = shard
		}
	}

	for i, x := range s.owned {
		shard, ok := hosted[i%s.cfg.Shards]
		if ok && x != nil && x.shard == shard {
			continue
		}
		s.owned[i] = nil
		s.publish(i, nil)
		if ok {
			s.owned[i] = &slice{Sweep: s, index: i, shard: shard, router: l.Router(), limit: minPage}
		}
	}
}

// runRound visits each slice that may have work, and returns the delay before the next round.
func (s *Sweep) runRound(ctx context.Context) time.Duration {
	delay := s.cfg.Every
	for _, x := range s.owned {
		if x == nil || ctx.Err() != nil {
			continue
		}
		valid := x.shard.Valid()
		if valid && x.isDue() && x.visit(ctx) {
			delay = 0
		}
		if !valid || x.dirty || x.obstacle != nil || x.failures() > 0 {
			delay = min(delay, s.cfg.Retry)
		}
	}
	return delay
}

// warn logs at most one failure per retry interval.
func (s *Sweep) warn(ctx context.Context, err error) {
	if ctx.Err() == nil && (s.logged.IsZero() || time.Since(s.logged) >= s.cfg.Retry) {
		s.logged = time.Now()
		s.cfg.Logger.WarnContext(ctx, "some old histories cannot be deleted yet, retrying later", slog.String("entity_type", s.cfg.Type), slog.Any("error", err))
	}
}

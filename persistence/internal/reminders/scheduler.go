package reminders

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/internal/shardlog"
	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// remindPoll is how often a node checks which shards it has, and the clock, which may have been set.
	remindPoll = 250 * time.Millisecond
	// rescanEvery is how often a node visits its shards and their indexes if it knows of no change.
	rescanEvery = 10 * time.Second
	// CallTimeout limits the duration of one call that runs an entity's reminders.
	CallTimeout = 10 * time.Second
	// For each type, maxFiring limits the concurrent calls of entities, and maxIndexing limits the concurrent reads and
	// writes of indexes.
	maxFiring   = 64
	maxIndexing = 8
	// A reminder that takes longer than slowAfter probably waits for something slow. Then another reminder
	// may start, as long as at most maxWaiting are in progress.
	slowAfter  = 250 * time.Millisecond
	maxWaiting = 10_000
	// roundEvery is the least time between two rounds. With many commands per second, rounds would otherwise
	// take most of the time.
	roundEvery = 10 * time.Millisecond
	// flushAfter is the time between two writes of an index that only make times later, or never. Usually
	// another reminder is recorded earlier, and its write includes them.
	flushAfter = 3 * time.Second
	// Those writes can wait, so a slow store delays them by flushYields times its latency.
	flushYields = 20
	// FirstRetry is the delay after a reminder has failed. It doubles with each failure.
	FirstRetry = time.Second
	// LastRetry is the maximum delay after a reminder has failed.
	LastRetry = time.Minute
	// keptFor is the delay before the next call of an entity that has kept its reminder.
	keptFor = 5 * time.Second
)

// Config describes the reminders of one entity type on a node. All fields except Steady are required.
type Config struct {
	// Type is the name of the entity type, and Shards is its number of shards.
	Type   string
	Shards int
	// Store holds the indexes, and Timeout limits each operation on them.
	Store   journal.Streams
	Timeout *storeio.Timeout
	// Fire calls an entity to run its due reminders. kept reports that their work continues in the background.
	Fire func(ctx context.Context, r sharding.Router, id string) (kept bool, err error)
	// Now is the clock. Steady promises that it never jumps, so that it is checked less often.
	Now    func() time.Time
	Steady bool
	// Logger receives the failures.
	Logger *slog.Logger
}

// A Scheduler fires the reminders of one type on a node. It is safe for concurrent use.
type Scheduler struct {
	cfg  Config
	logs *shardlog.Logs
	// poll is the longest time between two rounds.
	poll time.Duration
	// wakeup wakes the goroutine that fires, which will check the clock at planned anyway. While full is set,
	// that goroutine waits until some calls have finished.
	wakeup  wait.Signal
	planned atomic.Int64
	full    atomic.Bool
	// changed is set when the times in an index have changed, and added when an index has been added to shards.
	changed, added atomic.Bool
	// received is notified when the node has received the first shard, whose owner scans the entities.
	received wait.Signal

	mu     sync.Mutex
	shards map[int]*Index
}

// New returns a Scheduler. It fires no reminders until [Scheduler.Run] is called.
func New(cfg Config) *Scheduler {
	poll := remindPoll
	if cfg.Steady {
		poll = steadyPoll
	}
	logs := shardlog.NewLogs(cfg.Store, shardlog.Config{Type: cfg.Type, Suffix: record.RemindersSuffix, Shards: cfg.Shards, StreamID: record.IndexID, Timeout: cfg.Timeout.After})
	return &Scheduler{cfg: cfg, logs: logs, poll: poll, wakeup: wait.NewSignal(), received: wait.NewSignal(), shards: map[int]*Index{}}
}

const (
	// steadyPoll replaces remindPoll if Config.Steady is set.
	steadyPoll = time.Minute
	// WholePoll replaces steadyPoll while the node has all shards.
	WholePoll = 5 * time.Minute
)

// wakeFor wakes the goroutine that fires if something is due before its next round. With many commands per
// second and many shards, a round for each would take most of the time. It must be called after every
// change of an entity's time.
func (r *Scheduler) wakeFor(due int64) {
	if !r.changed.Load() { // concurrent commands would contend for a store
		r.changed.Store(true)
	}
	if due < r.planned.Load() {
		r.wakeup.Notify()
	}
}

// Index returns the index of an entity's shard.
func (r *Scheduler) Index(a *sharding.Activation) *Index {
	return r.index(a.Shard, shardlog.Assignment{Generation: a.Generation, Epoch: a.Epoch})
}

// index returns the index of an assignment. For an assignment older than the known one it returns a separate
// index, whose writes the store rejects.
func (r *Scheduler) index(shard int, a shardlog.Assignment) *Index {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.shards[shard]
	switch {
	case x == nil, x.assignment.Before(a):
		x = newIndex(r, shard, a)
		r.shards[shard] = x
		r.added.Store(true)
	case x.assignment != a:
		return newIndex(r, shard, a)
	}
	return x
}

// isReplaced reports whether the shard now has another index for the same assignment as x.
func (r *Scheduler) isReplaced(shard int, x *Index) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	current := r.shards[shard]
	return current != nil && current != x && current.assignment == x.assignment
}

// RecordDue adds a reminder to the stored index. It must be called before the events that set the reminder are stored.
// unread reports that the entity was not loaded, and may have an earlier reminder. If the store has fenced the index,
// RecordDue stops the shard. Its errors are of type *sharding.Error.
func (r *Scheduler) RecordDue(ctx context.Context, a *sharding.Activation, due int64, unread bool) error {
	ctx = context.WithoutCancel(ctx) // the index limits each of its operations
	defer r.wakeFor(due)
	var err error
	for {
		x := r.Index(a)
		if err = x.recordDue(ctx, a.Node, a.ID, due, unread); err != nil {
			break
		}
		// A replacement may have read the log before this write. One that is created later will see the write, and
		// must not be created here: if the node has lost the shard, it would be dropped and read again without end.
		if !r.isReplaced(a.Shard, x) {
			return nil
		}
	}

	if fenced, ok := errors.AsType[*journal.FencedError](err); ok {
		a.StopShard(fenced)
	}
	if coded, ok := errors.AsType[*sharding.Error](err); ok {
		return coded
	}

	code := sharding.Unavailable
	if storeio.IsUnreadable(err) || errors.Is(err, record.ErrIndex) {
		code = sharding.Unreadable
	}
	return sharding.Errorf(code, "nothing was written: the reminder cannot be noted: %w", err)
}

// SetDue sets the time of an entity's first reminder after one was removed or postponed. The stored index is updated
// later.
func (r *Scheduler) SetDue(a *sharding.Activation, due int64) {
	r.Index(a).setDue(a.ID, due)
	r.wakeFor(due)
}

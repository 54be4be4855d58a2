package resume

import (
	"container/heap"
	"context"
	"math"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

const (
	// maxStarting limits the runs that wait for their first permit, and maxResuming the calls that load workflows.
	maxStarting = 128
	maxResuming = 32
	// While the node rejects work for lack of memory, a type with more than fewRuns runs starts another one
	// only after rejectingEvery. It cannot stop altogether, because the runs may be waiting for that one.
	fewRuns        = 100
	rejectingEvery = 500 * time.Millisecond

	// A retry costs a load and three writes if its workflow is suspended, and none otherwise. If memory is short
	// with more than manyRetries of them, one is resumed per retryEvery, and two more for each success.
	manyRetries = 2000
	retryEvery  = 20 * time.Millisecond
	// FewFailures is the number of failures after which even short delays are suspended under pressure.
	FewFailures = 4
	// firstPause is the delay after a failed call, which doubles up to lastPause.
	firstPause = time.Second
	lastPause  = time.Minute
	// forever is the result of next if no workflow waits.
	forever time.Duration = math.MaxInt64
	// spreadPerRun spreads the suspensions after a change of the pressure.
	spreadPerRun = 2 * time.Millisecond
)

// A Scheduler decides when the workflows of one type start to run on a node. It holds only the IDs of workflows that
// are suspended or wait for their turn. After a move or a crash, the index of reminders supplies them again.
type Scheduler struct {
	memory *admission.Memory
	wakeup wait.Signal

	mu      sync.Mutex
	entries map[string]*resumption
	// served is sharding.Local.Served.
	served func() uint64
	// queues has the entries that are not being called.
	queues [lanes]resumptions
	// runs counts the runs in memory, starting those without their first permit, and calls the calls in progress.
	runs, starting, calls int
	// paced is set while retries are limited by retryEvery. credit is the number of retries that are exempt.
	paced  bool
	credit int
	// lastRetry and lastCall are when the latest retry and the latest workflow of any kind were called.
	lastRetry, lastCall time.Time
}

// A Lane is a queue of workflows with its own conditions for starting a run.
type Lane int

const (
	// Ordinary waits while maxStarting runs wait for their first permit.
	Ordinary Lane = iota
	// Retrying is for workflows with a failing step. It may also be paced.
	Retrying
	// Awaiting is for workflows that wait for another workflow or a condition. In memory, they would react to a
	// result, a deadline or Cancel without a permit, so a backlog must not delay their replay either.
	Awaiting
	lanes
)

// laneOfDue returns the lane for a due time in the index of reminders. Only the history shows whether a workflow that
// was in memory on an earlier owner is waiting, so it is loaded once, and may then change its lane.
func laneOfDue(due int64) Lane {
	switch due {
	case history.RetryingDue:
		return Retrying
	case history.SuspendedDue, history.AwakeDue:
		return Awaiting
	}
	return Ordinary
}

// New returns a Scheduler for a node with the given memory pressure.
func New(memory *admission.Memory) *Scheduler {
	return &Scheduler{memory: memory, wakeup: wait.NewSignal(), entries: map[string]*resumption{}, served: func() uint64 { return 0 }}
}

// Attach connects the Scheduler to its node. served is sharding.Local.Served. Attach must be called before the node
// fires reminders.
func (q *Scheduler) Attach(served func() uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.served = served
}

// Short reports whether the node is short of memory.
func (q *Scheduler) Short() bool { return q.memory.Pressure() > admission.NoPressure }

func (q *Scheduler) queueOf(e *resumption) *resumptions { return &q.queues[e.lane] }

// add replaces the entry of a workflow. q.mu must be held.
func (q *Scheduler) add(e *resumption) {
	q.remove(e.id)
	q.entries[e.id], e.served = e, q.served()
	heap.Push(q.queueOf(e), e)
	if e.index == 0 {
		q.wakeup.Notify()
	}
}

// remove deletes the entry of a workflow. q.mu must be held.
func (q *Scheduler) remove(id string) {
	if e := q.entries[id]; e != nil && e.index >= 0 {
		heap.Remove(q.queueOf(e), e.index)
	}
	delete(q.entries, id)
}

// Schedule arranges for a workflow to be called after d.
func (q *Scheduler) Schedule(id string, d time.Duration, l Lane) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(&resumption{id: id, at: time.Now().Add(d), lane: l})
}

// Recall arranges for a workflow to be called soon, unless a call is already scheduled.
func (q *Scheduler) Recall(id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.entries[id]; e == nil || e.index < 0 {
		q.add(&resumption{id: id, at: time.Now().Add(firstPause), lane: Awaiting})
	}
}

// Forget cancels the call of a workflow.
func (q *Scheduler) Forget(id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.remove(id)
}

// isRationed reports whether rejectingEvery applies. q.mu must be held.
func (q *Scheduler) isRationed() bool {
	return q.memory.Pressure() == admission.Rejecting && q.runs+q.calls >= fewRuns
}

// isFull reports whether another run has to wait for its turn. q.mu must be held.
func (q *Scheduler) isFull() bool { return q.starting+q.calls >= maxStarting || q.isRationed() }

// hasRoom reports whether another run may replay without a permit. The margin above the share is for runs that
// only store a result and stop again. q.mu must be held.
func (q *Scheduler) hasRoom() bool {
	n := q.runs + q.calls - 2*maxStarting
	return n <= fewRuns || n <= runsInShare()*3/2
}

// Spread returns a random delay with which a waiting step reacts to a change of the pressure.
func (q *Scheduler) Spread() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return wait.Jitter(time.Duration(q.runs)*spreadPerRun, 1)
}

// updatePacing updates and returns q.paced. It outlasts the pressure, which would otherwise return immediately.
// q.mu must be held.
func (q *Scheduler) updatePacing() bool {
	n := len(q.queues[Retrying])
	q.paced = (n >= manyRetries && q.isCrowded()) || (q.paced && n >= manyRetries/2)
	return q.paced
}

// Recovered is called when a step has finished after a suspension.
func (q *Scheduler) Recovered() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.paced {
		q.credit = min(q.credit+2, maxStarting)
		q.wakeup.Notify()
	}
}

// Admit reports whether a workflow may run now. If not, Admit queues it for a later call. early is set if the replay
// needs no permit.
func (q *Scheduler) Admit(id string, l Lane) (ok, early bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[id]
	early = l == Awaiting && q.hasRoom()

	// A workflow that the scheduler is calling has its turn. The exception is one that has bypassed the backlog in the
	// lane Awaiting, and turns out to belong to another lane.
	called := e != nil && e.index < 0 && (e.lane != Awaiting || l == Awaiting || q.starting < maxStarting)
	if called || (early && !q.isRationed()) || (!q.isFull() && (l != Retrying || !q.updatePacing())) {
		return true, early
	}

	if now := time.Now(); e == nil || e.lane != l || e.at.After(now) {
		q.add(&resumption{id: id, at: now, lane: l})
	}
	return false, false
}

// Count adjusts the number of runs in memory, and the number of runs that wait for their first permit. The arguments
// may be negative.
func (q *Scheduler) Count(runs, starting int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.isFull() {
		q.wakeup.Notify()
	}
	q.runs += runs
	q.starting += starting
}

// Postpone takes over the reminder of a workflow that is not in memory, if it is suspended or could not run now. due
// is its time in the index of reminders. Postpone returns how long the reminder should wait, or 0 if it should fire.
func (q *Scheduler) Postpone(id string, due int64) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch e := q.entries[id]; {
	case e != nil && e.failures >= FewFailures: // the reminder reports the failure to operators
		return 0
	case e != nil && e.served != q.served() && (time.Until(e.at) > 0 || (e.lane == Retrying && due != history.RetryingDue)): // another owner may have changed it
		q.add(&resumption{id: id, at: time.Now(), lane: laneOfDue(due)})
		return lastPause
	case e != nil:
		return max(time.Until(e.at), 0) + lastPause
	case due == history.RetryingDue || due == history.SuspendedDue || q.isFull():
		q.add(&resumption{id: id, at: time.Now(), lane: laneOfDue(due)})
		return lastPause
	}
	return 0
}

// next returns a workflow to call now, or else how long to wait unless wakeup is notified.
func (q *Scheduler) next() (*resumption, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.calls >= maxResuming {
		return nil, forever
	}

	// Find the earliest entry of all lanes. During a backlog, only the lane Awaiting is served, because its replays need
	// no permit.
	var first *resumption
	left, backlog := forever, q.starting+q.calls >= maxStarting
	for _, queue := range q.queues {
		if len(queue) == 0 || (backlog && (queue[0].lane != Awaiting || !q.hasRoom())) {
			continue
		}
		d := time.Until(queue[0].at)
		if retry := queue[0].lane == Retrying; retry && q.updatePacing() && q.credit == 0 {
			d = max(d, retryEvery-time.Since(q.lastRetry))
		} else if retry && q.paced {
			d = max(d, -time.Since(q.lastRetry)) // the backlog must not delay other workflows
		}
		if d < left {
			first, left = queue[0], d
		}
	}

	if q.isRationed() {
		left = max(left, rejectingEvery-time.Since(q.lastCall))
	}
	if left > 0 {
		return nil, left
	}

	heap.Pop(q.queueOf(first))
	q.calls++
	q.lastCall = time.Now()
	if first.lane == Retrying {
		q.lastRetry, q.credit = q.lastCall, max(q.credit-1, 0)
	}
	return first, 0
}

// finishCall records the result of a call.
func (q *Scheduler) finishCall(e *resumption, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.calls--
	q.wakeup.Notify()
	if q.entries[e.id] != e {
		return
	}
	q.remove(e.id)
	if err != nil {
		retry := wait.Backoff{Min: firstPause, Max: lastPause, Jitter: 0.5}
		e.failures++
		e.at = time.Now().Add(retry.After(e.failures))
		q.add(e)
	}
}

// dropIfMoved cancels the call of a paced retry whose workflow now belongs to another node, and reports whether it has done
// so. That node has its own entry. The call would use up a turn and earn no credit, so that the workflows of a moved shard
// would delay the recovery of the others by minutes.
func (q *Scheduler) dropIfMoved(e *resumption, hasMoved func(id string) bool) bool {
	q.mu.Lock()
	paced := q.paced && e.lane == Retrying
	q.mu.Unlock()
	if !paced || !hasMoved(e.id) {
		return false
	}

	q.finishCall(e, nil)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.credit = min(q.credit+1, maxStarting)
	return true
}

// Run invokes call with the ID of each workflow that is due, until ctx is done. Calls run concurrently, and failed
// calls are retried with backoff. Run waits for them before it returns. hasMoved reports whether another node owns a workflow.
func (q *Scheduler) Run(ctx context.Context, hasMoved func(id string) bool, call func(ctx context.Context, id string) error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	timer := time.NewTimer(forever)
	defer timer.Stop()
	for ctx.Err() == nil {
		e, left := q.next()
		if e != nil && q.dropIfMoved(e, hasMoved) {
			continue
		}
		if e != nil {
			calls.Go(func() {
				err := call(ctx, e.id)
				if err != nil && e.failures < FewFailures {
					wait.Sleep(ctx, firstPause) // an outage must not make every entry fail
				}
				q.finishCall(e, err)
			})
			continue
		}

		timer.Stop()
		if left < forever {
			timer.Reset(left)
		}
		select {
		case <-timer.C:
		case <-q.wakeup:
		case <-ctx.Done():
		}
	}
}

package workflow

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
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
	// fewFailures is the number of failures after which even short delays are suspended under pressure.
	fewFailures = 4
	// spreadPerRun spreads the suspensions after a change of the pressure.
	spreadPerRun = 2 * time.Millisecond
)

// resumer decides when the workflows of one type start to run on a node. It holds only the IDs of workflows that
// are suspended or wait for their turn. After a move or a crash, the index of reminders supplies them again.
type resumer struct {
	memory *admission.Memory
	policy *once.Policy
	bell   wait.Bell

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

// A lane is a queue of workflows with its own conditions for starting a run.
type lane int

const (
	// ordinaryLane waits while maxStarting runs wait for their first permit.
	ordinaryLane lane = iota
	// retryLane is for workflows with a failing step. It may also be paced.
	retryLane
	// awaitingLane is for workflows that wait for another workflow or a condition. In memory, they would react to a
	// result, a deadline or Cancel without a permit, so a backlog must not delay their replay either.
	awaitingLane
	lanes
)

// laneOfDue returns the lane for a due time in the index of reminders. Only the history shows whether a workflow that
// was in memory on an earlier owner is waiting, so it is loaded once, and may then change its lane.
func laneOfDue(due int64) lane {
	switch due {
	case history.RetryingDue:
		return retryLane
	case history.SuspendedDue, history.AwakeDue:
		return awaitingLane
	}
	return ordinaryLane
}

func laneOf(h *history.History) lane {
	if h.Awaits() {
		return awaitingLane
	}
	if s := h.Suspended(); s != nil && s.Name == history.RetryingName {
		return retryLane
	}
	return ordinaryLane
}

// resumption is a workflow that has to be called.
type resumption struct {
	id string
	at time.Time
	// served is the result of resumer.served when the entry was added.
	served uint64
	// index is the position in its queue, or -1 during the call.
	index    int
	failures int
	lane     lane
}

// resumptions is a heap that is ordered by time.
type resumptions []*resumption

// Len implements heap.Interface.
func (h *resumptions) Len() int { return len(*h) }

// Less implements heap.Interface.
func (h *resumptions) Less(i, j int) bool { return (*h)[i].at.Before((*h)[j].at) }

// Swap implements heap.Interface.
func (h *resumptions) Swap(i, j int) {
	s := *h
	s[i], s[j] = s[j], s[i]
	s[i].index, s[j].index = i, j
}

// Push implements heap.Interface.
func (h *resumptions) Push(v any) {
	e, _ := v.(*resumption)
	e.index, *h = len(*h), append(*h, e)
}

// Pop implements heap.Interface.
func (h *resumptions) Pop() any {
	s, last := *h, len(*h)-1
	e := s[last]
	e.index, s[last], *h = -1, nil, s[:last]
	return e
}

func newResumer(memory *admission.Memory, policy *once.Policy) *resumer {
	return &resumer{memory: memory, policy: policy, bell: wait.NewBell(), entries: map[string]*resumption{}, served: func() uint64 { return 0 }}
}

// attach is called before the node fires reminders.
func (q *resumer) attach(l sharding.Local) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.served = l.Served
}

// short reports whether the node is short of memory.
func (q *resumer) short() bool { return q.memory.Pressure() > admission.NoPressure }

func (q *resumer) queueOf(e *resumption) *resumptions { return &q.queues[e.lane] }

// add replaces the entry of a workflow. q.mu must be held.
func (q *resumer) add(e *resumption) {
	q.remove(e.id)
	q.entries[e.id], e.served = e, q.served()
	if heap.Push(q.queueOf(e), e); e.index == 0 {
		q.bell.Ring()
	}
}

// remove deletes the entry of a workflow. q.mu must be held.
func (q *resumer) remove(id string) {
	if e := q.entries[id]; e != nil && e.index >= 0 {
		heap.Remove(q.queueOf(e), e.index)
	}
	delete(q.entries, id)
}

// schedule arranges for a workflow to be called after d.
func (q *resumer) schedule(id string, d time.Duration, l lane) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(&resumption{id: id, at: time.Now().Add(d), lane: l})
}

// recall arranges for a workflow to be called soon, unless a call is already scheduled.
func (q *resumer) recall(id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.entries[id]; e == nil || e.index < 0 {
		q.add(&resumption{id: id, at: time.Now().Add(wakePause), lane: awaitingLane})
	}
}

// forget cancels the call of a workflow.
func (q *resumer) forget(id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.remove(id)
}

// rationed reports whether rejectingEvery applies. q.mu must be held.
func (q *resumer) rationed() bool {
	return q.memory.Pressure() == admission.Rejecting && q.runs+q.calls >= fewRuns
}

// full reports whether another run has to wait for its turn. q.mu must be held.
func (q *resumer) full() bool { return q.starting+q.calls >= maxStarting || q.rationed() }

// hasRoomFor reports whether another run may replay without a permit. The margin above the share is for runs that
// only store a result and stop again. q.mu must be held.
func (q *resumer) hasRoom() bool {
	n := q.runs + q.calls - 2*maxStarting
	return n <= fewRuns || n <= runsInShare()*3/2
}

// spread returns a random delay with which a waiting step reacts to a change of the pressure.
func (q *resumer) spread() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return wait.Jitter(time.Duration(q.runs)*spreadPerRun, 1)
}

// pacing updates and returns q.paced. It outlasts the pressure, which would otherwise return immediately.
// q.mu must be held.
func (q *resumer) pacing() bool {
	n := len(q.queues[retryLane])
	q.paced = n >= manyRetries && q.crowded() || q.paced && n >= manyRetries/2
	return q.paced
}

// recovered is called when a step has finished after a suspension.
func (q *resumer) recovered() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.paced {
		q.credit = min(q.credit+2, maxStarting)
		q.bell.Ring()
	}
}

// admit reports whether a workflow may run now. If not, it is called when it is its turn. early is set if the
// replay needs no permit.
func (q *resumer) admit(id string, l lane) (ok, early bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[id]
	early = l == awaitingLane && q.hasRoom()
	called := e != nil && e.index < 0 && (e.lane != awaitingLane || l == awaitingLane || q.starting < maxStarting)
	if called || early && !q.rationed() || !q.full() && (l != retryLane || !q.pacing()) {
		return true, early
	}
	if now := time.Now(); e == nil || e.lane != l || e.at.After(now) {
		q.add(&resumption{id: id, at: now, lane: l})
	}
	return false, false
}

// count adds to the numbers of runs and of starting runs.
func (q *resumer) count(runs, starting int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.full() {
		q.bell.Ring()
	}
	q.runs += runs
	q.starting += starting
}

// postpone implements admission.Postponer. It takes over the reminders of suspended workflows, and of
// workflows that could not run now. It also delays the reminders of runs that wait in memory.
func (b *bound) postpone(id string, due int64) time.Duration {
	b.counting.Lock()
	loaded := b.apart[id]
	b.counting.Unlock()
	if due == history.NotifyingDue {
		return 0
	}
	if loaded != nil {
		return loaded.postpone()
	}
	q := b.resumer
	q.mu.Lock()
	defer q.mu.Unlock()
	switch e := q.entries[id]; {
	case e != nil && e.failures >= fewFailures: // the reminder reports the failure to operators
		return 0
	case e != nil && e.served != q.served() && (time.Until(e.at) > 0 || e.lane == retryLane && due != history.RetryingDue): // another owner may have changed it
		q.add(&resumption{id: id, at: time.Now(), lane: laneOfDue(due)})
		return lastPause
	case e != nil:
		return max(time.Until(e.at), 0) + lastPause
	case due == history.RetryingDue || due == history.SuspendedDue || q.full():
		q.add(&resumption{id: id, at: time.Now(), lane: laneOfDue(due)})
		return lastPause
	}
	return 0
}

// postpone returns how long a workflow in memory needs no reminder. If its run waits, the delay grows with the
// run's age, and the resumer calls the workflow instead if the run stops unexpectedly.
func (l *live) postpone() time.Duration {
	l.mu.Lock()
	x := l.x
	l.mu.Unlock()
	if x == nil {
		return 0
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	age := time.Since(x.started)
	if x.active > 0 || x.steps.Err() != nil || age < lastPause {
		return 0
	}
	x.recall = true
	return min(age/2, longestChildPoll)
}

// next returns a workflow to call now, or else how long to wait unless the bell rings.
func (q *resumer) next() (*resumption, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.calls >= maxResuming {
		return nil, century
	}
	var first *resumption
	left, backlog := century, q.starting+q.calls >= maxStarting
	for _, queue := range q.queues {
		if len(queue) == 0 || backlog && (queue[0].lane != awaitingLane || !q.hasRoom()) {
			continue
		}
		d := time.Until(queue[0].at)
		if retry := queue[0].lane == retryLane; retry && q.pacing() && q.credit == 0 {
			d = max(d, retryEvery-time.Since(q.lastRetry))
		} else if retry && q.paced {
			d = max(d, -time.Since(q.lastRetry)) // the backlog must not delay other workflows
		}
		if d < left {
			first, left = queue[0], d
		}
	}
	if q.rationed() {
		left = max(left, rejectingEvery-time.Since(q.lastCall))
	}
	if left > 0 {
		return nil, left
	}
	heap.Pop(q.queueOf(first))
	q.calls++
	if q.lastCall = time.Now(); first.lane == retryLane {
		q.lastRetry, q.credit = q.lastCall, max(q.credit-1, 0)
	}
	return first, 0
}

// called records the result of a call.
func (q *resumer) called(e *resumption, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.calls--
	if q.bell.Ring(); q.entries[e.id] != e {
		return
	}
	if q.remove(e.id); err != nil {
		retry := wait.Backoff{Min: wakePause, Max: lastPause, Jitter: 0.5}
		e.failures++
		e.at = time.Now().Add(retry.After(e.failures))
		q.add(e)
	}
}

// resume calls the workflows whose turn has come, until ctx is done.
func (b *bound) resume(ctx context.Context, r sharding.Router) {
	var calls sync.WaitGroup
	defer calls.Wait()
	timer := time.NewTimer(century)
	defer timer.Stop()
	for q := b.resumer; ctx.Err() == nil; {
		e, left := q.next()
		if e != nil {
			calls.Go(func() {
				_, err := b.look.Ask(ctx, r, e.id, struct{}{})
				if err != nil && e.failures < fewFailures {
					wait.Sleep(ctx, wakePause) // an outage must not make every entry fail
				}
				q.called(e, err)
			})
			continue
		}
		if timer.Stop(); left < century {
			timer.Reset(left)
		}
		select {
		case <-timer.C:
		case <-q.bell:
		case <-ctx.Done():
		}
	}
}

// due reports whether a workflow without a run has work to do. It schedules a suspended one that has none.
func (r *runner) due(h *history.History) bool {
	now, s := r.b.now().UnixMilli(), h.Suspended()
	if s == nil {
		return !h.Asleep || now >= h.Due
	}
	if now >= s.Until || now < s.At-inMemory.Milliseconds() { // the last means that a clock was ahead
		return true
	}
	r.b.resumer.schedule(r.a.ID, time.Duration(s.Until-now)*time.Millisecond, laneOf(h))
	return false
}

// admitted reports whether a workflow that is due may run now, and whether its replay needs no permit. One with an
// attempt on an earlier owner always may, because that node may be shutting down.
func (r *runner) admitted(h *history.History) (ok, early bool) {
	if ok, early = r.b.resumer.admit(r.a.ID, laneOf(h)); ok {
		return true, early
	}
	for _, step := range h.Places() {
		if step.Tries().Token != "" {
			return true, false
		}
	}
	return false, false
}

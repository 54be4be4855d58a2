package workflow

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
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
	// A type whose runs take 1/runShare of the memory limit, at runBytes each, treats its retries as under pressure.
	// If it waited for real pressure, it would have to suspend thousands of runs when it can least afford that.
	runShare = 8
	runBytes = 40 << 10
	// Runs that take at most 1/smallShare of the limit are not the cause of memory pressure.
	smallShare = 100
	// spreadPerRun spreads the suspensions after a change of the pressure.
	spreadPerRun = 2 * time.Millisecond
)

// resumer decides when the workflows of one type start to run on a node. It holds only the IDs of workflows that
// are suspended or wait for their turn. After a move or a crash, the index of reminders supplies them again.
type resumer struct {
	memory *admission.Memory
	bell   wait.Bell

	mu      sync.Mutex
	entries map[string]*resumption
	// served is sharding.Local.Served.
	served func() uint64
	// retries has the workflows with a failing step, and others the rest.
	retries, others resumptions
	// runs counts the runs in memory, starting those without their first permit, and calls the calls in progress.
	runs, starting, calls int
	// paced is set while retries are limited by retryEvery. credit is the number of retries that are exempt.
	paced  bool
	credit int
	// lastRetry and lastCall are when the latest retry and the latest workflow of any kind were called.
	lastRetry, lastCall time.Time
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
	retry    bool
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

func newResumer(memory *admission.Memory) *resumer {
	return &resumer{memory: memory, bell: wait.NewBell(), entries: map[string]*resumption{}, served: func() uint64 { return 0 }}
}

// attach is called before the node fires reminders.
func (q *resumer) attach(l sharding.Local) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.served = l.Served
}

// short reports whether the node is short of memory.
func (q *resumer) short() bool { return q.memory.Pressure() > admission.NoPressure }

func (q *resumer) queueOf(e *resumption) *resumptions {
	if e.retry {
		return &q.retries
	}
	return &q.others
}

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
func (q *resumer) schedule(id string, d time.Duration, retry bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(&resumption{id: id, at: time.Now().Add(d), retry: retry})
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

// crowded reports whether memory does not suffice for more retries. q.mu must be held.
func (q *resumer) crowded() bool {
	if q.short() || q.runs <= fewRuns {
		return q.short()
	}
	limit := admission.MemoryLimit()
	return limit > 0 && int64(q.runs)*runBytes > limit/runShare
}

// holdsLittle reports whether the runs are too few to matter for a node that only evicts. q.mu must be held.
func (q *resumer) holdsLittle() bool {
	return q.memory.Pressure() == admission.Evicting && !q.memory.Forced() && int64(q.runs)*runBytes <= admission.MemoryLimit()/smallShare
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
	q.paced = len(q.retries) >= manyRetries && q.crowded() || q.paced && len(q.retries) >= manyRetries/2
	return q.paced
}

// suspendsRetry reports whether a workflow should leave memory for the delay after a number of failures.
// A suspension resets the local variables in which a function may count its attempts. Unless it is needed to
// save memory, it is therefore limited to the delays above backoff, which come from FirstDelay or RetryAfter.
func (q *resumer) suspendsRetry(delay, backoff time.Duration, failures int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.pacing() || q.crowded() && !q.holdsLittle() {
		return delay > inMemory || failures >= fewFailures && (q.paced || q.runs > fewRuns)
	}
	return delay > max(backoff, lastPause)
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

// admit reports whether a workflow may run now. If not, it is called when it is its turn.
func (q *resumer) admit(id string, retry bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[id]
	if e != nil && e.index < 0 || !q.full() && (!retry || !q.pacing()) {
		return true
	}
	if now := time.Now(); e == nil || e.retry != retry || e.at.After(now) {
		q.add(&resumption{id: id, at: now, retry: retry})
	}
	return false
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
// workflows that could not run now.
func (b *bound) postpone(id string, due int64) time.Duration {
	b.counting.Lock()
	loaded := b.apart[id] != nil
	b.counting.Unlock()
	if loaded || due == notifyingDue {
		return 0
	}
	q := b.resumer
	q.mu.Lock()
	defer q.mu.Unlock()
	switch e := q.entries[id]; {
	case e != nil && e.failures >= fewFailures: // the reminder reports the failure to operators
		return 0
	case e != nil && e.served != q.served() && (time.Until(e.at) > 0 || e.retry && due != retryingDue): // another owner may have changed it
		q.add(&resumption{id: id, at: time.Now(), retry: due == retryingDue})
		return lastPause
	case e != nil:
		return max(time.Until(e.at), 0) + lastPause
	case due == retryingDue || due == suspendedDue || q.full():
		q.add(&resumption{id: id, at: time.Now(), retry: due == retryingDue})
		return lastPause
	}
	return 0
}

// next returns a workflow to call now, or else how long to wait unless the bell rings.
func (q *resumer) next() (*resumption, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.calls >= maxResuming || q.starting+q.calls >= maxStarting {
		return nil, century
	}
	var first *resumption
	left := century
	if len(q.others) > 0 {
		first, left = q.others[0], time.Until(q.others[0].at)
	}
	if len(q.retries) > 0 {
		d := time.Until(q.retries[0].at)
		if q.pacing() && q.credit == 0 {
			d = max(d, retryEvery-time.Since(q.lastRetry))
		} else if q.paced {
			d = max(d, -time.Since(q.lastRetry)) // the backlog must not delay other workflows
		}
		if d < left {
			first, left = q.retries[0], d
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
	if q.lastCall = time.Now(); first.retry {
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
func (r *runner) due(h *history) bool {
	now, s := r.b.now().UnixMilli(), h.suspended()
	if s == nil {
		return !h.Asleep || now >= h.Due
	}
	if now >= s.Until || now < s.At-inMemory.Milliseconds() { // the last means that a clock was ahead
		return true
	}
	r.b.resumer.schedule(r.a.ID, time.Duration(s.Until-now)*time.Millisecond, s.Name == retryingName)
	return false
}

// admitted reports whether a workflow that is due may run now. One with an attempt on an earlier owner always
// may, because that node may be shutting down.
func (r *runner) admitted(h *history) bool {
	s := h.suspended()
	if r.b.resumer.admit(r.a.ID, s != nil && s.Name == retryingName) {
		return true
	}
	for _, step := range h.places() {
		if step.tries().Token != "" {
			return true
		}
	}
	return false
}

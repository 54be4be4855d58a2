package workflow

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// A run belongs to its node and not to its entity. If the entity stops after a failed write, or because its
// shard was revoked, the run is detached. Its attempts continue and its records stay in memory, but no new
// attempt starts. The run calls the entity until that has been loaded again:
//
//	attached ──> detached ──┬─ loaded on this node ────> attached
//	                        ├─ loaded on another node ─> leaves as in a move, and sends its records there
//	                        └─ another run has written ─> stops
//
// The open record of a Step identifies the run that executes it. A newly loaded entity waits for that run
// only while its node is alive, so recovery from a crash is not delayed.

const (
	// probeNumber is the Number of a report that only looks for the entity.
	probeNumber = -1
	// detachedFor is how long a detached run continues without contact to the owner of its shard.
	detachedFor = time.Minute
	// predecessorFor is how long an entity waits for the next call of a detached run. An overloaded node or a slow
	// store can keep several calls from reaching the entity, so it waits as long as for a handed-over attempt.
	predecessorFor = remoteTimeout
)

// detachedRuns holds the runs of a node that an entity can attach to, by workflow ID.
type detachedRuns struct {
	mu   sync.Mutex
	runs map[string]*detachment
}

// detachment is one period during which a run has no entity.
type detachment struct {
	x *execution
	// attached is closed when an entity has attached to x.
	attached chan struct{}
}

func (all *detachedRuns) add(d *detachment) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.runs == nil {
		all.runs = map[string]*detachment{}
	}
	if earlier := all.runs[d.x.activation.ID]; earlier != nil {
		earlier.x.end()
	}
	all.runs[d.x.activation.ID] = d
}

// attach returns the detached run of a workflow, or nil if there is none that can continue from h.
func (all *detachedRuns) attach(id string, h *history.History) *execution {
	all.mu.Lock()
	defer all.mu.Unlock()
	d := all.runs[id]
	if d == nil {
		return nil
	}

	delete(all.runs, id)
	x := d.x
	if x.isStopped() || !x.wroteLast(h) {
		x.end()
		return nil
	}

	x.attempts.renewRemote()
	x.deliverMessages(h)
	x.detached.Store(nil)
	close(d.attached)
	return x
}

// remove prevents entities from attaching to the run of d. It returns false if one already has.
func (all *detachedRuns) remove(d *detachment) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.runs[d.x.activation.ID] == d {
		delete(all.runs, d.x.activation.ID)
	}
	return !isClosed(d.attached)
}

// wroteLast reports whether h has all confirmed writes of the run, and no later write of another run.
func (x *execution) wroteLast(h *history.History) bool {
	if was := x.initial.Begun; h.Begun == nil || h.Begun.Key != was.Key || h.Begun.Round != was.Round || h.Compactions() != x.initial.Compactions() {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return (h.Writes == x.number && h.End == nil) || (x.sending != nil && endsWith(h, x.sending))
}

// endsWith reports whether q is the latest write in h.
func endsWith(h *history.History, q *report) bool {
	from := len(h.Steps) - len(q.Steps)
	// The number alone could also belong to another run's write, so q must have contents that can be compared.
	if h.Writes != q.Number || from < 0 || q.Again != nil || (len(q.Steps) == 0 && q.End == nil && q.Block == nil) {
		return false
	}
	stored, err1 := json.Marshal(history.Event{Steps: h.Steps[from:], Block: h.Block, End: h.End})
	sent, err2 := json.Marshal(history.Event{Steps: q.Steps, Block: q.Block, End: q.End})
	return err1 == nil && err2 == nil && bytes.Equal(stored, sent)
}

// detach keeps the run alive after its entity has stopped. It returns false if the run must stop.
func (x *execution) detach() bool {
	b := x.hosted
	x.mu.Lock()
	step, hasWork := x.lastStep, (x.lastStep.Attempt > 0 && x.working > 0) || x.stored < x.results
	x.mu.Unlock()
	if x.isStopped() || b.life.Err() != nil || (hasWork && !b.held.Add(&step, x.end)) { // a shutdown waits for b.held
		return false
	}

	d := &detachment{x, make(chan struct{})}
	x.detached.Store(d)
	x.attempts.streams.dropReaders()
	if x.mailbox.Err() == nil {
		b.detached.add(d)
	}

	go func() {
		defer b.held.Remove(&step)
		defer context.AfterFunc(b.life, x.end)()
		d.findEntity()
		if b.detached.remove(d) {
			x.attempts.streams.stop()
			x.discard(0)
		}
	}()
	return true
}

// findEntity calls the workflow's entity until it has attached to the run, or the run must stop.
func (d *detachment) findEntity() {
	x, b := d.x, d.x.hosted
	retry := wait.Backoff{Min: heartbeatPause, Max: heartbeatEvery, Jitter: 0.5}
	for contact := time.Now(); time.Since(contact) < detachedFor; {
		select {
		case <-time.After(retry.Next()):
		case <-d.attached:
			return
		case <-x.life.Done():
			return
		}

		ctx, cancel := context.WithTimeout(x.life, heartbeatTimeout)
		reply, err := b.write.Ask(ctx, x.activation.Router, x.activation.ID, report{Run: x.name, Number: probeNumber})
		cancel()
		if errors.Is(err, errReplaced) {
			return
		}
		if err == nil || awaitsStore(x.life, x.activation.Router, b.name, x.activation.ID, err) {
			contact = time.Now()
		}
		if reply.Moved && b.detached.remove(d) && x.mailbox.Err() == nil {
			x.startLeaving(true, time.Now())
			close(x.entityGone)
		}
	}
	b.log.Warn("owner of a workflow cannot be reached, so its steps on this node are canceled", slog.String("entity_type", b.name), slog.String("entity_id", x.activation.ID))
}

// awaitAttached blocks while the run is detached, unless ctx is done.
func (x *execution) awaitAttached(ctx context.Context) {
	if d := x.detached.Load(); d != nil {
		select {
		case <-d.attached:
		case <-ctx.Done():
		}
	}
}

// peeker is a Router that can look for an entity without loading it.
type peeker interface {
	PeekEntity(ctx context.Context, entityType, id string) (sharding.Peeked, error)
}

var _ peeker = (*sharding.Regions)(nil)

// awaitsStore reports whether the owner of an entity, to which a call has failed with err, responds but has
// not loaded the entity. That renews a lease like a reply, because an entity counts the time of a lease from
// its own start.
func awaitsStore(ctx context.Context, r sharding.Router, entityType, id string, err error) bool {
	node, ok := r.(peeker)
	if !ok || sharding.CodeOf(err) == sharding.Unreadable {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatEvery)
	defer cancel()
	found, err := node.PeekEntity(ctx, entityType, id)
	return err == nil && !found.InMemory
}

// attachRun connects the entity to the workflow's detached run, if this node has one.
func (r *runner) attachRun(h *history.History) {
	x := r.hosted.detached.attach(r.activation.ID, h)
	if x == nil {
		return
	}
	r.attempts.streams.stop()
	r.x, r.attempts, r.expectUntil = x, x.attempts, time.Time{}
	if h.End != nil { // the response to the last write was lost
		r.live.set(*h, nil)
		r.hosted.reportEnd(r.activation.ID, h)
	}
}

// expectsPredecessor reports whether a detached run may still send records, so that nothing else may write.
func (r *runner) expectsPredecessor(h *history.History) bool {
	if r.activation.Alive != nil && time.Now().Before(r.expectUntil) {
		for run, node := range h.Executors() {
			if _, local := r.hosted.runs.Load(run); !r.activation.Alive(node) || (node == r.activation.Node && !local) {
				continue
			}
			if r.expectTimer != nil {
				r.expectTimer.Stop()
			}
			r.expectTimer = r.hosted.wakeAfter(&r.activation, heartbeatEvery) // the node may fail in the meantime
			return true
		}
	}
	r.expectUntil = time.Time{}
	return false
}

// writeForPredecessor handles a report of a run that the entity has not attached to.
func (r *runner) writeForPredecessor(ctx context.Context, c *sharding.Call, q report) (any, error) {
	h, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	if r.x != nil || h.Executors()[q.Run] == "" || (q.Number == h.Writes && !endsWith(&h, &q)) {
		return nil, errReplaced
	}

	var reply any = written{Moved: true}
	if q.Number != probeNumber {
		if reply, err = r.storeReport(ctx, c, q); err != nil {
			return nil, err
		}
	}

	r.expectUntil = time.Now().Add(predecessorFor)
	_ = r.syncExecution(ctx) // after an error, the workflow's reminder tries again
	return reply, nil
}

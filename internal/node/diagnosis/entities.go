package diagnosis

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// maxNamed is the maximum number of entities tracked for each kind of problem.
const maxNamed = 20

// forgetDamaged is how long after the last call such an entity is forgotten.
const forgetDamaged = time.Hour

// damaged tracks entities that cannot be loaded from their stored data.
type damaged struct {
	wake     func()
	hasMoved func(entityType, id string) bool

	mu sync.Mutex
	by map[string]*unreadable // by type/id
}

type unreadable struct {
	entityType, id string
	since, last    time.Time
	cause          string
}

// onStartFailed is called for each entity that failed to start.
func (d *damaged) onStartFailed(entityType, id string, err error) {
	if sharding.CodeOf(err) != sharding.Unreadable {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()

	name, now := entityType+"/"+id, time.Now()
	if e := d.by[name]; e != nil {
		e.last = now
		return
	}
	if len(d.by) == maxNamed {
		return
	}
	if d.by == nil {
		d.by = map[string]*unreadable{}
	}

	_, cause, _ := strings.Cut(err.Error(), "cannot be loaded: ")
	d.by[name] = &unreadable{entityType, id, now, now, firstLine(cause)}
	d.wake()
}

// onStarted is called for each entity that was loaded.
func (d *damaged) onStarted(entityType, id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.by) > 0 {
		delete(d.by, entityType+"/"+id)
	}
}

// findMoved returns the tracked entities that another node owns now.
func (d *damaged) findMoved() map[string]*unreadable {
	d.mu.Lock()
	moved := maps.Clone(d.by)
	d.mu.Unlock()

	// hasMoved locks a shard, and shards call the hooks that lock d.mu.
	maps.DeleteFunc(moved, func(_ string, e *unreadable) bool { return !d.hasMoved(e.entityType, e.id) })
	return moved
}

func (d *damaged) findProblems(_ context.Context, now time.Time) []problems.Problem {
	moved := d.findMoved()
	d.mu.Lock()
	defer d.mu.Unlock()

	var out []problems.Problem
	for name, e := range d.by {
		p := problems.New(problems.EntityDamaged, name, "%s cannot be loaded", name)
		p.Since, p.Cause = e.since, e.cause
		switch {
		case moved[name] != nil: // this node would never see it load
			delete(d.by, name)
			p.Ended, p.Outcome = now, "it has moved to another node, which reports it if the next call fails"
		case now.Sub(e.last) > forgetDamaged:
			delete(d.by, name)
			p.Ended, p.Outcome = now, "it has not been called for an hour"
		}
		out = append(out, p)
	}
	return out
}

// hasMoved reports whether another node owns an entity.
func (w *Watch) hasMoved(entityType, id string) bool {
	owner := w.cfg.Regions.Owner(entityType, id)
	return owner != "" && owner != w.cfg.Transport.Self().ID
}

// EntityFailed implements the hook of the same name in sharding.Events.
func (w *Watch) EntityFailed(entityType, id string, err error) {
	w.damaged.onStartFailed(entityType, id, err)
}

// EntityStarted implements the hook of the same name in sharding.Events.
func (w *Watch) EntityStarted(entityType, id string) { w.damaged.onStarted(entityType, id) }

// checkStuckEntities finds entities whose code does not return. It ignores them while the store is unavailable
// or the node lacks CPU, because many are slow then and freeing them would not help.
func (w *Watch) checkStuckEntities(_ context.Context, now time.Time) []problems.Problem {
	// A node that only reads does not notice an outage until its probe has timed out.
	if w.cfg.StorePending() > unanswered {
		return nil
	}
	var out []problems.Problem
	for _, e := range w.cfg.Regions.StuckEntities() {
		name := e.Type + "/" + e.ID
		p := problems.New(problems.EntityStuck, name, "%s is stuck in method %s", name, e.Method)
		p.Since = now.Add(-e.For)
		if !w.outage.explains(now, p.Since) && !w.pace.isLagging() {
			out = append(out, p)
		}
	}
	return out
}

package sharding

import (
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// memoryTimeout is how long an activation waits for eviction to make room.
	memoryTimeout = time.Second
	// maxAwaitingMemory limits the activations that wait on a node.
	maxAwaitingMemory = 1024
	// A type may always have fewEntities in memory, if they use at most 1/fewShare of the limit. Otherwise one
	// type, or the program's own data, could stop all other types, even if running work depends on them.
	fewEntities, fewShare = 32, 100
)

// nodeMemory is the memory state that all entity types of a node share.
type nodeMemory struct {
	// Memory is nil if the Regions do not belong to a node.
	*admission.Memory

	// limit is the Go memory limit, or 0.
	limit atomic.Int64
	// waiting counts the activations in AwaitMemory.
	waiting atomic.Int32
	// collect requests a garbage collection.
	collect wait.Signal
}

func (m *nodeMemory) isRejecting() bool {
	return m.Memory != nil && m.Pressure() == admission.Rejecting
}

// holdsLittle reports whether the type's entities are too few and too small to matter.
func (r *region) holdsLittle() bool {
	limit, waiting := r.regions.memory.limit.Load(), r.awaitingMemory.Load()
	return r.stats.entities.Load()-waiting < fewEntities && (limit == 0 || r.passivator.bytes.Load()-waiting*entityBytes <= limit/fewShare)
}

// AwaitMemory implements admission.Activator for the context of a start. Residents and remembered entities
// always restart.
func (c *callContext) AwaitMemory(by admission.Caller) error {
	r := c.entity.host.slot.region
	if !r.regions.memory.isRejecting() || r.def.Residents != nil || c.call.def == r.regions.wakeMethod {
		return nil
	}
	by.Deadline = c.call.runDeadline()

	// Work that has already started neither waits nor fails. A patient caller, such as a tell, waits but never fails.
	if (by.Started && !by.Patient) || r.awaitRoom(by) || by.Patient {
		return nil
	}
	return Errorf(Overloaded, "the entity was not started: %w", admission.ErrMemory)
}

// awaitRoom reports whether there is room for another entity before the wait times out.
func (r *region) awaitRoom(c admission.Caller) bool {
	m := &r.regions.memory
	r.awaitingMemory.Add(1)
	defer r.awaitingMemory.Add(-1)
	timeout := memoryTimeout - c.Waited
	if !c.Deadline.IsZero() {
		timeout = min(timeout, time.Until(c.Deadline)/2)
	}
	if m.waiting.Add(1) > maxAwaitingMemory {
		timeout = 0
	}
	defer m.waiting.Add(-1)

	for end := time.Now().Add(timeout); m.isRejecting() && !r.holdsLittle(); {
		left := time.Until(end)
		if left <= 0 {
			return false
		}
		select {
		case <-c.Done:
			return true // the shard has stopped, which the activation reports
		case <-time.After(min(left, memoryEvery)):
		}
	}
	return true
}

// admitStart delays or rejects the start of an entity without a store. Stored types call AwaitMemory
// themselves, because only they know which of their methods continue accepted work.
func (e *entity) admitStart(ctx *callContext) error {
	s := e.host.slot
	region := s.region
	if !region.regions.memory.isRejecting() || region.def.Stored {
		return nil
	}
	s.mu.Lock()
	received := e.host.hasReceived(e.id)
	s.unlock()
	if received { // its state is already in memory
		return nil
	}
	return ctx.AwaitMemory(ctx.admissionCaller())
}

package sharding

import (
	"math"

	"github.com/holdfast-go/holdfast/sharding/passivation"
)

// Sized is implemented by states and behaviors that can estimate their memory use for
// [Passivation].MaxBytes.
type Sized interface {
	// Size returns the approximate number of bytes in the state's maps, slices and strings.
	// It is called on the entity's goroutine after the start and, if the type sets MaxBytes,
	// after every call, so it should be fast.
	Size() int
}

// measureAfter measures the entity after a call. Without a size limit, the size is only needed
// approximately, so an entity without a store is measured once per tick.
func (e *entity) measureAfter(c *call, loaded bool) {
	region := e.host.slot.region
	k := region.keeper
	if loaded || k.rules.MaxBytes > 0 || region.def.Stored && !c.def.ReadOnly || e.used.Load() != k.clock.Load() {
		e.measure()
	}
}

// measure reports the entity's size to the keeper. It runs on the entity's goroutine.
func (e *entity) measure() {
	k := e.host.slot.region.keeper
	size, old := entityBytes+len(e.id), int(e.size.Load())
	if sized, ok := e.behavior.(Sized); ok {
		size += max(0, e.sizeOf(sized))
	}
	tolerance := 0
	if k.rules.MaxBytes == 0 {
		tolerance = old / 8 // most commands then avoid the keeper's lock
	}
	if size < old-tolerance || size > old+tolerance {
		k.resize(e, uint32(min(size, math.MaxUint32)))
	}
}

// resize records the size of an entity, unless its shard has abandoned it.
func (k *keeper) resize(e *entity, size uint32) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if e.size.Load() == 0 {
		return
	}
	k.bytes.Add(int64(size) - int64(e.size.Swap(size)))
	if k.policy.Resize(e, size); k.policy.Over() != passivation.Rest {
		k.bell.Ring()
	}
}

// sizeOf calls Size. A panic is logged and counts as 0.
func (e *entity) sizeOf(sized Sized) (n int) {
	done := false
	defer func() {
		if !done {
			_ = e.panicked("size", recover())
		}
	}()
	n = sized.Size()
	done = true
	return n
}

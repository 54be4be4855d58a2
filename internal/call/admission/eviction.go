package admission

// These are fractions of the Go memory limit. The remainder is for garbage and the runtime's overhead.
const (
	evictTo     = 0.45
	evictAbove  = 0.6
	rejectAbove = 0.9
	// little is the amount of memory that does not justify a round of eviction.
	little = 0.02
)

// maxShare is the largest fraction of a type's entities that one round evicts. Sizes are only estimates,
// so the effect is measured before more entities are evicted.
const maxShare = 0.5

// PressureAt returns the level of a process whose live memory is the given fraction of its limit.
func PressureAt(used float64) Pressure {
	switch {
	case used > rejectAbove:
		return Rejecting
	case used > evictAbove:
		return Evicting
	}
	return NoPressure
}

// A Round describes which entities to evict. The zero value evicts none.
type Round struct {
	// Share is the fraction of each selected type's entities.
	Share float64
	// AllTypes selects all types, instead of those with the largest estimates.
	AllTypes bool
}

// An Evictor plans rounds of eviction. All amounts are fractions of the memory limit. The zero value is
// ready for use.
//
// If a round frees little, the next one includes all types, because the estimates may be wrong. If that
// frees little too, something other than idle entities holds the memory. The Evictor then accepts the
// current use as its floor, and evicts only the growth above it.
type Evictor struct {
	floor float64
	// last is the previous round, and before the use at its start.
	last   Round
	before float64
}

// Next returns the next round. used is the live memory, measured after the previous round has finished.
// evicted is the estimated size of that round's entities, and held is the size of the remaining ones.
func (v *Evictor) Next(used, evicted, held float64) Round {
	// New entities may already have replaced the evicted ones, so the measurement alone is not enough.
	futile := v.last.Share > 0 && v.before-used < little && evicted < little
	if (futile && v.last.AllTypes) || used < v.floor-v.margin() {
		v.floor = used
	}
	if used <= evictAbove || v.floor < evictTo {
		v.floor = evictTo
	}
	v.last, v.before = Round{}, used
	if used > max(evictAbove, v.floor+v.margin()) {
		v.last = Round{Share: min(maxShare, (used-v.floor)/min(held, used)), AllTypes: futile}
	}
	return v.last
}

// margin returns how far the use may differ from the floor without consequences.
func (v *Evictor) margin() float64 { return max(little, (rejectAbove-v.floor)/3) }

package eviction

import "github.com/holdfast-go/holdfast/sharding/passivation"

// A Policy decides which of its items to evict. Create one with [New].
type Policy[T Item[T]] struct {
	rules Rules
	// lists[0] is unused. With a bound the others are the segments. Without one they are the timing
	// wheel: no item of a list becomes idle before the list's tick.
	lists []list[T]
	n     int
	bytes int64
	// at is the present tick of the wheel. All lists before it are empty.
	at Tick
	// started: at is set.
	started bool
	tiny    *tiny
}

// Segments of a policy with a bound. An LRU has only the probation.
const (
	probation uint8 = 1 + iota
	protected
	window
	segments
)

const (
	// protectedShare of the main part is for items that were used again.
	protectedShare = 0.8
	// maxScanned bounds the items that one Next looks at.
	maxScanned = 64
)

// New returns an empty policy. The rules must be valid.
func New[T Item[T]](r Rules) *Policy[T] {
	p := &Policy[T]{rules: r}
	switch {
	case r.Bounded():
		p.lists = make([]list[T], segments)
	case r.Idle > 0:
		p.lists = make([]list[T], 1+min(r.Idle, MaxIdle)+2)
	}
	if r.Order == passivation.WTinyLFU {
		p.tiny = newTiny()
	}
	return p
}

// Len returns the number of items.
func (p *Policy[T]) Len() int { return p.n }

// Bytes returns the sum of the items' sizes.
func (p *Policy[T]) Bytes() int64 { return p.bytes }

// Over reports whether a bound is exceeded, and which.
func (p *Policy[T]) Over() Verdict {
	switch {
	case p.rules.MaxItems > 0 && p.n > p.rules.MaxItems:
		return TooMany
	case p.rules.MaxBytes > 0 && p.bytes > p.rules.MaxBytes:
		return TooLarge
	}
	return Rest
}

// Add adds an item that has entered memory.
func (p *Policy[T]) Add(x T, size uint32, now Tick) {
	k := x.Links()
	if p.lists == nil || k.list != 0 {
		return
	}
	k.size = size
	p.adjustTotals(x, 1)
	switch {
	case !p.rules.Bounded():
		p.addToWheel(x, now)
	case p.tiny != nil:
		p.tiny.recordMiss(x.Hash(), p.capacity())
		p.push(x, window)
		p.spillWindow()
	default:
		p.push(x, probation)
	}
}

// Used records a use of x. The caller does not have to report every use.
func (p *Policy[T]) Used(x T) {
	at := x.Links().list
	if at == 0 || !p.rules.Bounded() {
		return
	}
	if p.tiny != nil {
		p.tiny.recordHit(x.Hash(), p.capacity())
	}
	p.lists[at].remove(x)
	if at == probation && p.rules.Order != passivation.LRU {
		at = protected
	}
	p.push(x, at)
	p.demoteProtected()
}

// Keep puts x back into the policy. Call it if Next returned x but x cannot be evicted
// now.
func (p *Policy[T]) Keep(x T, now Tick) {
	if p.lists == nil || x.Links().list != 0 {
		return
	}
	p.adjustTotals(x, 1)
	switch {
	case !p.rules.Bounded():
		p.addToWheel(x, now)
	case p.rules.Order == passivation.LRU:
		p.push(x, probation)
	default:
		p.push(x, protected)
		p.demoteProtected()
	}
}

// Resize changes the size of an item, in bytes.
func (p *Policy[T]) Resize(x T, size uint32) {
	k := x.Links()
	if k.list != 0 {
		p.bytes += int64(size) - int64(k.size)
	}
	k.size = size
}

// Remove removes an item, if the policy has it.
func (p *Policy[T]) Remove(x T) {
	if at := x.Links().list; at != 0 {
		p.lists[at].remove(x)
		p.adjustTotals(x, -1)
	}
}

// Next returns an item to evict, and removes that item from the policy. If why is Rest or
// Again, there is no item.
func (p *Policy[T]) Next(now Tick) (x T, why Verdict) {
	if p.lists == nil {
		return x, Rest
	}
	if !p.rules.Bounded() {
		return p.advanceWheel(now)
	}

	why = p.Over()
	if why != Rest {
		x = p.chooseVictim()
	} else {
		x, why = p.findIdle(now)
		if why != Idle {
			return x, why
		}
	}
	p.Remove(x)
	return x, why
}

// Shed is like Next, but returns the item that is next in line even if no rule requires its eviction.
// It returns Rest only if the policy is empty.
func (p *Policy[T]) Shed(now Tick) (x T, why Verdict) {
	var none T
	if p.n == 0 {
		return none, Rest
	}
	if p.rules.Bounded() {
		x = p.chooseVictim()
	}

	for at, wheel := p.at, Tick(len(p.lists)-1); x == none; at++ {
		i := 1 + uint8(at%wheel)
		x = p.lists[i].cold
		if x != none && int32(x.LastUsed()+p.rules.Idle+1-at) > 0 {
			// The item has been used since it was added to this list.
			p.lists[i].remove(x)
			p.addToWheel(x, now)
			if x.Links().list != i {
				return none, Again
			}
		}
	}
	p.Remove(x)
	return x, Pressure
}

// adjustTotals updates the sums for an item that is added (1) or removed (-1).
func (p *Policy[T]) adjustTotals(x T, sign int) {
	p.n += sign
	p.bytes += int64(sign) * int64(x.Links().size)
}

func (p *Policy[T]) push(x T, at uint8) { p.lists[at].push(x, at) }

// capacity is the number of items that the segments are shares of.
func (p *Policy[T]) capacity() int {
	if p.rules.MaxItems > 0 {
		return p.rules.MaxItems
	}
	return p.n
}

// segmentSizes returns how many items the window and the protected segment may have.
func (p *Policy[T]) segmentSizes() (windowed, safe int) {
	base := p.capacity()
	if p.tiny != nil {
		windowed = max(1, int(p.tiny.window*float64(base)))
	}
	return windowed, int(protectedShare * float64(base-windowed))
}

// demoteProtected moves the least recently used protected items to probation if there are too many.
func (p *Policy[T]) demoteProtected() {
	_, safe := p.segmentSizes()
	for i := 0; i < maxScanned && p.lists[protected].n > safe; i++ {
		x := p.lists[protected].cold
		p.lists[protected].remove(x)
		p.push(x, probation)
	}
}

// spillWindow moves items that exceed the window to probation, as long as no item has to leave for that.
func (p *Policy[T]) spillWindow() {
	windowed, _ := p.segmentSizes()
	for range maxScanned {
		if p.lists[window].n <= windowed || p.Over() != Rest {
			return
		}
		x := p.lists[window].cold
		p.lists[window].remove(x)
		p.push(x, probation)
	}
}

// chooseVictim returns the item that leaves because a bound is exceeded.
func (p *Policy[T]) chooseVictim() T {
	var none T
	x := p.lists[probation].cold
	if x == none {
		x = p.lists[protected].cold
	}

	candidate := p.lists[window].cold
	windowed, _ := p.segmentSizes()
	if x == none || candidate == none || p.lists[window].n <= windowed {
		if x == none {
			x = candidate
		}
		return x
	}

	if !p.tiny.admits(candidate.Hash(), x.Hash()) {
		return candidate
	}
	p.lists[window].remove(candidate)
	p.push(candidate, probation)
	return x
}

// findIdle returns an idle item from the least recently used end of a list.
func (p *Policy[T]) findIdle(now Tick) (x T, why Verdict) {
	if p.rules.Idle == 0 {
		return x, Rest
	}
	var none T
	left := maxScanned
	for at := range p.lists {
		l := &p.lists[at]
		for c := l.cold; c != none; c = l.cold {
			if p.isIdle(c, now) {
				return c, Idle
			}
			next := c.Links().next
			if next == none || int32(c.LastUsed()-next.LastUsed()) <= 0 {
				break
			}
			// It was used without a report, and would hide the next one.
			left--
			if left == 0 {
				return none, Again
			}
			l.remove(c)
			l.push(c, uint8(at))
		}
	}
	return none, Rest
}

// isIdle reports whether an item was not used for more than Idle ticks. Ticks wrap around.
func (p *Policy[T]) isIdle(x T, now Tick) bool {
	since := now - x.LastUsed()
	return since > p.rules.Idle && since < 1<<31
}

// addToWheel adds an item to the list of the tick at which it becomes idle.
func (p *Policy[T]) addToWheel(x T, now Tick) {
	if !p.started {
		p.at, p.started = now, true
	}
	// Not the present tick: Next would return an item that cannot leave again and again.
	ahead := int32(x.LastUsed() + p.rules.Idle + 1 - p.at)
	ahead = max(ahead, int32(now-p.at)+1, 1)
	wheel := int32(len(p.lists) - 1)
	ahead = min(ahead, wheel-1)
	p.push(x, 1+uint8((uint32(p.at)+uint32(ahead))%uint32(wheel)))
}

// advanceWheel advances the wheel to now, until it finds an idle item.
func (p *Policy[T]) advanceWheel(now Tick) (x T, why Verdict) {
	var none T
	if !p.started || int32(now-p.at) < 0 {
		return none, Rest
	}
	if p.n == 0 {
		p.at = now
		return none, Rest
	}

	wheel := uint32(len(p.lists) - 1)
	if behind := uint32(now - p.at); behind > wheel {
		// Nothing is further ahead than one turn.
		p.at = now - Tick(wheel)
	}

	for range maxScanned {
		l := &p.lists[1+uint32(p.at)%wheel]
		x = l.cold
		switch {
		case x == none && p.at == now:
			return none, Rest
		case x == none:
			p.at++
			continue
		}

		// A use does not move an item within the wheel, so the item may not be idle yet.
		l.remove(x)
		if p.isIdle(x, now) {
			p.adjustTotals(x, -1)
			return x, Idle
		}
		p.addToWheel(x, now)
	}
	return none, Again
}

package eviction

// Links holds the data that a [Policy] keeps for one item. Each item contains its own
// Links, so that the policy does not need to allocate. The zero value means that the item
// is not in any policy.
type Links[T any] struct {
	next, prev T
	size       uint32
	// list is the index of the policy's list that has the item, 0 for none.
	list uint8
}

// Item is the constraint for the entries of a [Policy]. It must be a pointer type,
// because the policy uses nil to mean "no item".
type Item[T any] interface {
	comparable
	// Links must return the same pointer on every call.
	Links() *Links[T]
	// LastUsed returns the time at which the item was last used.
	LastUsed() Tick
	// Hash returns a hash of the item's name. WTinyLFU uses it to count uses.
	Hash() uint64
}

// list is a linked list in the order of use, the least recently used first.
type list[T Item[T]] struct {
	cold, hot T
	n         int
}

// push adds x as the most recently used. at is the index of the list.
func (l *list[T]) push(x T, at uint8) {
	var none T
	k := x.Links()
	k.list, k.prev, k.next = at, l.hot, none
	if l.hot != none {
		l.hot.Links().next = x
	} else {
		l.cold = x
	}
	l.hot = x
	l.n++
}

func (l *list[T]) remove(x T) {
	var none T
	k := x.Links()
	if k.prev != none {
		k.prev.Links().next = k.next
	} else {
		l.cold = k.next
	}
	if k.next != none {
		k.next.Links().prev = k.prev
	} else {
		l.hot = k.prev
	}
	k.list, k.prev, k.next = 0, none, none
	l.n--
}

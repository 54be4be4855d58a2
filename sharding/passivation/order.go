// Package passivation has the values of sharding.Passivation.Order, which selects the entities that leave memory first
// when a limit is exceeded:
//
//   - LRU evicts the least recently used entity.
//   - SegmentedLRU puts new entities in a probation segment. A second use promotes an entity
//     to a protected segment, which takes up to 80% of the capacity. Items on probation
//     are evicted first, so a scan that uses many entities once does not displace the
//     protected entities.
//   - WTinyLFU puts new entities in a small window in front of a segmented LRU. It compares
//     the next entity to leave the window with the next entity to leave the segmented LRU,
//     and evicts whichever was used less often recently. A small sketch counts the uses.
//     The size of the window adapts to the hit rate.
package passivation

import "fmt"

// Order selects which entities are evicted first when a limit is exceeded.
type Order uint8

// Orders.
const (
	// LRU evicts the least recently used entity. It is the default.
	LRU Order = iota
	// SegmentedLRU first evicts the entities that were used only once, and then the entities
	// that were used repeatedly. Within each group, it evicts the least recently used
	// entity.
	SegmentedLRU
	// WTinyLFU considers how often an entity is used as well as how recently; see the
	// package comment. It needs an additional 8 to 16 bytes per entity.
	WTinyLFU
)

// String returns the name of the order.
func (o Order) String() string {
	switch o {
	case LRU:
		return "lru"
	case SegmentedLRU:
		return "segmented-lru"
	case WTinyLFU:
		return "w-tinylfu"
	}
	return fmt.Sprintf("order %d", uint8(o))
}

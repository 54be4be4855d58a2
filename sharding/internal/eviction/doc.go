// Package eviction decides which entities to evict from memory, either because they are idle
// or because a limit is exceeded.
//
//	p := eviction.New[*entity](eviction.Rules{Idle: 8, MaxItems: 10_000})
//	p.Add(e, size, now)       // when e enters memory
//	p.Used(e)                 // when it is used
//	victim, why := p.Next(now) // repeat until why is Rest
//	p.Keep(victim, now)       // if it is busy and cannot leave
//
// The package reads no clock; the caller passes the time as a [Tick]. A Policy is not
// safe for concurrent use. However, other goroutines may update the value that an item's
// LastUsed method returns.
//
// # Order
//
// When Rules.MaxItems or Rules.MaxBytes is exceeded, a passivation.Order decides which item to evict.
//
// A cache can decline to admit a new item. A Policy cannot, because an entity must be in
// memory to handle a call. Instead, such an item becomes the first candidate for
// eviction.
//
// If neither limit is set, the order is not used. A timing wheel then finds the idle
// items without scanning all items.
//
// # Sources
//
// Segmented LRU: Karedla, Love, Wherry, "Caching strategies to improve disk system performance", IEEE
// Computer 27 (3), 1994. W-TinyLFU and the sketch with counters that age: Einziger, Friedman, Manes,
// "TinyLFU: A Highly Efficient Cache Admission Policy", ACM Transactions on Storage 13 (4), 2017. The
// adaptive window: Einziger, Eytan, Friedman, Manes, "Adaptive Software Cache Management", Middleware 2018.
// The sketch: Cormode, Muthukrishnan, "An Improved Data Stream Summary: The Count-Min Sketch", Journal of
// Algorithms 55 (1), 2005, with conservative aging by halving.
//
// # Guarantees
//
//  1. An item is evicted as idle only after it has been unused for more than Idle ticks.
//  2. Without limits, an idle item is found by the next call to Next. With limits, items
//     are ordered by their reported uses, and finding an idle item may take up to twice the
//     idle time.
//  3. Next reports TooMany or TooLarge for exactly as long as that limit is exceeded.
//  4. A call does a bounded amount of work, apart from halving the sketch once for every ten uses per
//     counter.
//  5. Under a skewed load with scans, WTinyLFU keeps more of the used items than LRU.
package eviction

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestNoEvictionBeforeIdleTime
//   - Guarantee 2: TestIdleItemsAreFoundAtTheirTime, TestIdleEvictionWithLimit
//   - Guarantee 3: TestLimitsUnderRandomOperations
//   - Guarantee 4: TestWorkPerCallIsLimited
//   - Guarantee 5: TestCompositeOrderBeatsLRUUnderScans

package connections

import (
	"math"
	"runtime"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
)

// These are values for Request.Reserve.
const (
	// KernelReserve is the memory that the kernel charges to the container for an idle connection.
	KernelReserve = 4 << 10
	// MessageReserve is for a connection that calls entities. Its calls need large stacks, and many of them wait
	// concurrently during a failover.
	MessageReserve = KernelReserve + 8<<10
)

const (
	// memoryShare is the fraction of the Go memory limit that connections may fill. It is the level at which a node
	// stops loading entities, so the reserves keep the live memory below that level.
	memoryShare = 0.9
	// Connections may always use 1/smallShare of the limit, even if other data has filled the memory.
	smallShare = 100
	// connectionBytes is the assumed size of a connection and its entity until a collection has measured it.
	connectionBytes = 24 << 10
	// handshakeBytes is the assumed heap memory of a request. Its stack is measured without a collection.
	handshakeBytes = 12 << 10
	// measureEvery is the age at which a measurement is replaced although no connection has opened or closed.
	measureEvery = 5 * time.Second
	// Forced collections take at most 1/collectShare of the time.
	collectShare = 10
)

// memory estimates how many more connections fit into the Go memory limit. The size of the live heap is known only
// after a garbage collection, so it adds an estimate for the connections that have arrived since.
type memory struct {
	limit   func() int64
	live    func() (bytes int64, cycles uint64)
	collect func()

	// measured is the number of connections at the collection with the number cycles.
	measured int
	cycles   uint64
	// The latest forced collection was at collected, when usage.changes had the value changes.
	collected, notBefore time.Time
	changes              uint64
}

func processMemory() memory {
	return memory{limit: admission.MemoryLimit, live: admission.LiveMemory, collect: runtime.GC}
}

// room returns the number of additional connections. It may be negative.
func (m *memory) room(u usage) int {
	limit := m.limit()
	if limit == 0 {
		return math.MaxInt32
	}
	live, cycles := m.live()
	if cycles != m.cycles {
		m.cycles, m.measured = cycles, u.open
	}
	const each = connectionBytes + MessageReserve
	used := live + int64(max(u.open-m.measured, 0))*connectionBytes + int64(u.handshakes)*handshakeBytes + u.reserved
	free := max(int64(memoryShare*float64(limit))-used, limit/smallShare-int64(u.open+u.handshakes)*each)
	return int(min(free/each, math.MaxInt32))
}

// hasRoom reports whether another connection fits. It replaces an outdated estimate with a measurement before
// it returns false, because a node that only rejects connections allocates too little to cause a collection.
func (m *memory) hasRoom(u usage) bool {
	if m.room(u) > 0 {
		return true
	}
	began := time.Now()
	if began.Before(m.notBefore) || (u.changes == m.changes && began.Sub(m.collected) < measureEvery) {
		return false
	}
	m.collect()
	m.collected, m.changes = time.Now(), u.changes
	m.notBefore = began.Add(collectShare * m.collected.Sub(began))
	return m.room(u) > 0
}

package services

import (
	"maps"
	"sync"
)

// Counts has a counter for each entity type. The zero value is ready for use, and it is safe for concurrent use.
type Counts struct {
	mu     sync.Mutex
	byType map[string]uint64
}

// Add adds n to the counter of a type.
func (c *Counts) Add(entityType string, n uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.byType == nil {
		c.byType = map[string]uint64{}
	}
	c.byType[entityType] += n
}

// ByType returns a copy of the counters.
func (c *Counts) ByType() map[string]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.byType)
}

package services

import (
	"context"
	"sync"
	"time"
)

// A Reaction handles only the events that are newer than its first deployment.
type Reaction struct {
	Name string
	// Start returns the time of that deployment, or the zero time if it has not happened yet.
	Start func(ctx context.Context) (time.Time, error)
}

// Reactions lists such reactions by the entity type that they read. It is safe for concurrent use.
type Reactions struct {
	mu       sync.Mutex
	bySource map[string][]Reaction
}

// Add adds a reaction to the events of an entity type.
func (r *Reactions) Add(entityType string, reaction Reaction) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bySource == nil {
		r.bySource = map[string][]Reaction{}
	}
	r.bySource[entityType] = append(r.bySource[entityType], reaction)
}

// Of returns the reactions to the events of an entity type.
func (r *Reactions) Of(entityType string) []Reaction {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bySource[entityType]
}

package workflow

import "sync"

// board holds what a workflow's entity knows about attempts beyond its history. It is never stored.
type board struct {
	mu sync.Mutex
	// guests holds the attempts that run on earlier owners, by place.
	guests map[string]*guest
	// streams has its own lock, which is acquired after mu.
	streams streams
}

package workflow

import "sync"

// attemptState holds what a workflow's entity knows about attempts beyond its history. It is never stored.
type attemptState struct {
	mu sync.Mutex
	// remote holds the attempts that run on earlier owners, by place.
	remote map[string]*remoteAttempt
	// streams has its own lock, which is acquired after mu.
	streams streams
}

package workflow

import "sync"

// attemptState holds the information about attempts that is not in the history. It is never stored.
type attemptState struct {
	mu sync.Mutex
	// remote holds the attempts that run on earlier owners, by place.
	remote map[string]*remoteAttempt
	// streams has its own lock, which is acquired after mu.
	streams streams
}

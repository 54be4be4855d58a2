package workflow

import "sync"

// board holds what a workflow's entity knows about attempts beyond its history. It is never stored.
type board struct {
	mu sync.Mutex
	// guests holds the attempts that run on earlier owners, by place.
	guests map[string]*guest
}

// item is a value that an attempt has written to a stream.
type item struct {
	Stream string `json:"s"`
	Value  value  `json:"v"`
}

// maxPart is the approximate size of the output in one message.
const maxPart = 128 << 10

// fitting returns how many of the items go into one message.
func fitting(items []item) int {
	size := 0
	for n := range items {
		if size += len(items[n].Stream) + items[n].Value.size(); n > 0 && size > maxPart {
			return n
		}
	}
	return len(items)
}

// unlock releases p.mu after a change.
func (p *board) unlock() { p.mu.Unlock() }

// begin is called when an attempt starts on this node.
func (p *board) begin(place, token string) {
	p.mu.Lock()
	defer p.unlock()
	p.beginLocked(place, token)
}

// beginLocked is called when an attempt starts, or when the owner learns of a guest.
func (p *board) beginLocked(_, _ string) {}

// addLocked is called with the next output of a guest.
func (p *board) addLocked(_, _ string, _ []item) {}

// finish is called when an attempt has finished.
func (p *board) finish(_, _ string) {}

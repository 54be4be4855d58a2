package shardlog

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// An Assignment identifies one period in which a node owns a shard.
type Assignment struct{ Generation, Epoch uint64 }

// Before reports whether a is older than b.
func (a Assignment) Before(b Assignment) bool {
	return a.Generation < b.Generation || (a.Generation == b.Generation && a.Epoch < b.Epoch)
}

// Fences holds a node's fence for each shard of a type. It is safe for concurrent use.
type Fences struct {
	store   journal.Streams
	typ     string
	timeout time.Duration

	mu     sync.Mutex
	shards map[int]*Fence
}

// A Fence is the right to write to one shard during one assignment. All entities of the shard share it, and read
// its token at each append, because the token is renewed after a write whose result is unknown. The new token
// fences that write, so the next activation reads a final history, and the next append follows it.
type Fence struct {
	assignment Assignment

	mu    sync.Mutex
	token journal.Token
	// held is false before the first token, and after a write whose result is unknown.
	held bool
	// attempt is closed when the current request for a token finishes.
	attempt chan struct{}
}

// NewFences returns the fences of an entity type. timeout limits each request for a token.
func NewFences(store journal.Streams, typ string, timeout time.Duration) *Fences {
	return &Fences{store: store, typ: typ, timeout: timeout, shards: map[int]*Fence{}}
}

// Acquire returns the fence of a shard, and gets a token from the store if it has no valid one. Concurrent
// callers share one request.
func (c *Fences) Acquire(ctx context.Context, shard int, a Assignment, owner string) (*Fence, error) {
	f := c.forAssignment(shard, a)
	for {
		f.mu.Lock()
		if f.held {
			f.mu.Unlock()
			return f, nil
		}

		attempt := f.attempt
		if attempt == nil {
			attempt = make(chan struct{})
			f.attempt = attempt
			f.mu.Unlock()
			// One caller must not cancel the request, because others wait for it too.
			claimCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timeout)
			token, err := c.store.Claim(claimCtx, journal.Shard{Type: c.typ, Index: shard}, a.Generation, a.Epoch, owner)
			cancel()
			f.mu.Lock()
			if err == nil {
				f.token, f.held = token, true
			}
			f.attempt = nil
			close(attempt)
			f.mu.Unlock()
			return f, err
		}
		f.mu.Unlock()

		select {
		case <-attempt: // try again if it has failed
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// forAssignment returns the fence of an assignment. For an older assignment it returns a separate one that is
// not kept, because the store rejects its token.
func (c *Fences) forAssignment(shard int, a Assignment) *Fence {
	c.mu.Lock()
	defer c.mu.Unlock()
	have := c.shards[shard]
	switch {
	case have == nil, have.assignment.Before(a):
		have = &Fence{assignment: a}
		c.shards[shard] = have
	case have.assignment != a:
		return &Fence{assignment: a}
	}
	return have
}

// Token returns the token for appends.
func (f *Fence) Token() journal.Token {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.token
}

// Final returns the token for appends. ok is false if a write with an unknown result may still arrive, or if the fence
// has no token yet.
func (f *Fence) Final() (t journal.Token, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.token, f.held
}

// Invalidate forces the next call of Acquire to get a new token. Call it after a write whose result is unknown.
func (f *Fence) Invalidate() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held = false
}

package persistence

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// claims has the node's fencing token for each shard of a type, so that all entities of a shard share one
// claim.
type claims struct {
	store   journal.Streams
	typ     string
	timeout time.Duration

	mu     sync.Mutex
	shards map[int]*claim
}

// claim is the right to write to one shard during one assignment. Entities keep a pointer to it and read the
// token at each append, because the token is renewed after a write whose result is unknown. The new token
// fences that write, so the next activation reads a final history, and the next append follows it.
type claim struct {
	generation, epoch uint64

	mu    sync.Mutex
	token journal.Token
	// held: the token is valid. It is false before the first claim, and after a write whose result is
	// unknown.
	held bool
	// attempt is closed when the current claim attempt finishes.
	attempt chan struct{}

	ran recentHashes
}

func newClaims(store journal.Streams, typ string, timeout time.Duration) *claims {
	return &claims{store: store, typ: typ, timeout: timeout, shards: map[int]*claim{}}
}

// acquire returns the claim of a shard for an assignment, and makes it if need be. Entities that start
// together share one claim.
func (c *claims) acquire(ctx context.Context, shard int, generation, epoch uint64, owner string) (*claim, error) {
	cl := c.forAssignment(shard, generation, epoch)
	for {
		cl.mu.Lock()
		if cl.held {
			cl.mu.Unlock()
			return cl, nil
		}
		attempt := cl.attempt
		if attempt == nil {
			attempt = make(chan struct{})
			cl.attempt = attempt
			cl.mu.Unlock()
			// Not with the ctx of one entity, because others wait, too.
			claimCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timeout)
			token, err := c.store.Claim(claimCtx, journal.Shard{Type: c.typ, Index: shard}, generation, epoch, owner)
			cancel()
			cl.mu.Lock()
			if err == nil {
				cl.token, cl.held = token, true
			}
			cl.attempt = nil
			close(attempt)
			cl.mu.Unlock()
			return cl, err
		}
		cl.mu.Unlock()
		select {
		case <-attempt: // look again, and claim if it failed
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// forAssignment returns the claim of an assignment. For an older assignment it returns a separate one that is
// not kept, because the store refuses its token.
func (c *claims) forAssignment(shard int, generation, epoch uint64) *claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	have := c.shards[shard]
	switch {
	case have == nil, have.generation < generation, have.generation == generation && have.epoch < epoch:
		have = &claim{generation: generation, epoch: epoch}
		c.shards[shard] = have
	case have.generation != generation || have.epoch != epoch:
		return &claim{generation: generation, epoch: epoch}
	}
	return have
}

// current returns the token for appends.
func (c *claim) current() journal.Token {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.token
}

// final returns the token for appends, and whether no write under an earlier one can still arrive.
func (c *claim) final() (t journal.Token, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.token, c.held
}

// invalidate makes the next activation or append claim the shard again, after a write whose result is unknown.
func (c *claim) invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = false
}

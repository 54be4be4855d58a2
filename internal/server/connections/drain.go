package connections

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// Shed asks up to n arbitrary clients to reconnect. It closes no connection by force.
func (r *Registry) Shed(n int) {
	var chosen []*Conn
	r.mu.Lock()
	for c := range r.open {
		if len(chosen) >= n {
			break
		}
		if !c.asked && c.request.Leave != nil {
			chosen = append(chosen, c)
		}
	}
	r.mu.Unlock()
	for _, c := range chosen {
		c.askToLeave()
	}
}

// Drain implements httpapi.Sockets.Drain.
func (r *Registry) Drain(ctx context.Context) error {
	r.mu.Lock()
	if r.draining {
		r.mu.Unlock()
		return errors.New("httpapi: Sockets.Drain was called twice")
	}

	r.draining = true
	waiting := slices.Collect(maps.Keys(r.open))
	if len(r.open) == 0 {
		close(r.empty)
	}
	r.mu.Unlock()

	rand.Shuffle(len(waiting), func(i, j int) { waiting[i], waiting[j] = waiting[j], waiting[i] })

	// Clients are asked in batches, so that they do not all reconnect concurrently. The last batch must still get its
	// grace period before the deadline.
	spread := r.conf.Spread
	if end, ok := ctx.Deadline(); ok {
		spread = min(spread, max(0, time.Until(end)-r.conf.Grace))
	}
	batches := max(1, int(spread/r.conf.Batch))
	size := max(1, (len(waiting)+batches-1)/batches)
	asked := make([]*Conn, 0, len(waiting))
	timer := time.NewTimer(0)
	defer timer.Stop()

	for {
		select {
		case <-r.empty:
			return nil
		case <-ctx.Done():
			return r.forceCloseAll(ctx)
		case <-timer.C:
		}

		n := min(size, len(waiting))
		for _, c := range waiting[:n] {
			c.drainedAt = time.Now()
			c.askToLeave()
		}
		asked, waiting = append(asked, waiting[:n]...), waiting[n:]

		for len(asked) > 0 && time.Since(asked[0].drainedAt) >= r.conf.Grace {
			asked[0].forceClose()
			asked = asked[1:]
		}
		timer.Reset(r.conf.Batch/2 + rand.N(r.conf.Batch+1))
	}
}

// askToLeave calls Request.Leave, unless the connection has closed or was asked before.
func (c *Conn) askToLeave() {
	c.registry.mu.Lock()
	_, open := c.registry.open[c]
	first := !c.asked
	c.asked = true
	c.registry.mu.Unlock()
	if open && first && c.request.Leave != nil {
		c.request.Leave()
	}
}

// forceClose closes the connection by force, and reports whether it was open.
func (c *Conn) forceClose() (open bool) {
	c.registry.mu.Lock()
	_, open = c.registry.open[c]
	c.registry.mu.Unlock()
	if open && c.request.Cut != nil {
		c.request.Cut()
	}
	c.Done()
	return open
}

func (r *Registry) forceCloseAll(ctx context.Context) error {
	r.mu.Lock()
	left := slices.Collect(maps.Keys(r.open))
	r.mu.Unlock()
	n := 0
	for _, c := range left {
		if c.forceClose() {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	return fmt.Errorf("httpapi: %d long connections were cut: %w", n, context.Cause(ctx))
}

package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/wrap"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// activation is the time from loading an entity into memory until it is unloaded.
type activation struct {
	p          *process
	order      uint64 // activations are numbered as they start
	shard      int
	id         string
	generation uint64
	epoch      uint64
	// valid is the gate that the node itself checks.
	valid func() bool
	// closed is when the oracle first saw the gate closed; guarded by its lock.
	closed time.Time
}

func (a *activation) stream() journal.Stream {
	return journal.Stream{Shard: journal.Shard{Type: "account", Index: a.shard}, ID: a.id}
}

type activationKey struct{}

// activationOf returns the activation that calls the store.
func activationOf(ctx context.Context) *activation {
	a, _ := ctx.Value(activationKey{}).(*activation)
	return a
}

// watched is an entity type that reports its activations and calls to the oracle.
type watched struct{ d *sharding.Definition }

// Definition implements sharding.Entity.
func (w watched) Definition() *sharding.Definition { return w.d }

func watch(e sharding.Entity, p *process) sharding.Entity {
	d := *e.Definition()
	inner := d.New
	rnd := &lockedRand{rnd: rand.New(rand.NewPCG(p.w.seed, uint64(p.Place.Index)<<32|uint64(p.Start)<<8|1))}
	d.New = func() sharding.Behavior { return &probe{Behavior: wrap.Behavior{Behavior: inner()}, p: p, rnd: rnd} }
	return watched{&d}
}

// probe reports to the oracle when an entity runs. It sometimes delays a call, and blocks
// while its process is paused.
type probe struct {
	wrap.Behavior
	p   *process
	rnd *lockedRand
	a   *activation
	// inTransaction is set if the latest call was part of a transaction.
	inTransaction bool
}

// Start implements sharding.Behavior.
func (b *probe) Start(ctx context.Context, a *sharding.Activation) error {
	b.p.AwaitThaw()
	b.a = b.p.w.oracle.onActivated(b.p, a)
	return b.Behavior.Start(context.WithValue(ctx, activationKey{}, b.a), a)
}

// Resume implements sharding.Carrier.
func (b *probe) Resume(ctx context.Context, a *sharding.Activation, state []byte) (used bool, err error) {
	o := b.p.w.oracle
	b.p.AwaitThaw()
	b.a = o.onActivated(b.p, a)
	used, err = b.Behavior.Resume(context.WithValue(ctx, activationKey{}, b.a), a, state)
	if used {
		o.count(&o.stats.Transferred)
	} else if err == nil { // Stop will not be called
		o.onPassivated(b.a)
	}
	return used, err
}

// WriteBatch implements sharding.Batcher.
func (b *probe) WriteBatch(ctx context.Context) []error {
	errs := b.Behavior.WriteBatch(context.WithValue(ctx, activationKey{}, b.a))
	b.p.AwaitThaw()
	switch o := b.p.w.oracle; {
	case errors.Join(errs...) != nil:
		o.count(&o.stats.FailedBatches)
	case len(errs) > 1 && b.inTransaction:
		o.count(&o.stats.TransactionBatches)
	case len(errs) > 1:
		o.count(&o.stats.CommandBatches)
	}
	return errs
}

// Handle implements sharding.Behavior.
func (b *probe) Handle(ctx context.Context, c *sharding.Call) (any, error) {
	o := b.p.w.oracle
	b.inTransaction = c.Method.Holds
	o.onCallStart(b.a)
	defer o.onCallEnd(b.a)
	if b.rnd.IntN(4) == 0 {
		_ = rig.Sleep(ctx, time.Duration(b.rnd.IntN(5000))*time.Microsecond)
	}
	b.p.AwaitThaw()
	reply, err := b.Behavior.Handle(context.WithValue(ctx, activationKey{}, b.a), c)
	b.p.AwaitThaw()
	return reply, err
}

// Stop implements sharding.Behavior.
func (b *probe) Stop(ctx context.Context) {
	b.p.w.oracle.onPassivated(b.a)
	b.Behavior.Stop(context.WithValue(ctx, activationKey{}, b.a)) // it may write a snapshot
}

// lockedRand may be used by many goroutines.
type lockedRand struct {
	mu  sync.Mutex
	rnd *rand.Rand
}

// IntN returns a number in [0, n).
func (r *lockedRand) IntN(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rnd.IntN(n)
}

// sample records when the gate was first seen closed.
func (a *activation) sample() {
	if a.valid() {
		a.closed = time.Time{}
	} else if a.closed.IsZero() {
		a.closed = time.Now()
	}
}

// invalidFor says for how long the gate has been seen closed.
func (a *activation) invalidFor() time.Duration {
	if a.closed.IsZero() {
		return 0
	}
	return time.Since(a.closed)
}

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/sim/serial"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// handleTransfers adds the methods for transactions. They use accounts of their own.
func (b *bank) handleTransfers() {
	b.pool = serial.NewBank(b.typ, func(a account) int64 { return a.Balance },
		func(e serial.Entry) moved { return moved{Op: e.Op, Amount: e.Amount} },
		func(m moved) serial.Entry { return serial.Entry{Op: m.Op, Amount: m.Amount} })
}

// runTransfers runs transactions until ctx is done.
func (c *caller) runTransfers(ctx context.Context) {
	shared := &lockedRand{rnd: rand.New(rand.NewPCG(c.rnd.Uint64(), 0))}
	for rig.Sleep(ctx, time.Duration(5+c.rnd.IntN(120))*time.Millisecond) {
		c.n++
		run := c.w.bank.pool.Run
		if c.n%8 == 0 {
			run = c.w.bank.pool.Rush
		}
		run(fmt.Sprintf("t%d-%d", c.id, c.n), c.rnd, func(send func(context.Context, sharding.Router)) bool {
			via := c.w.anyProcess(shared)
			if via == nil {
				return false
			}
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeouts[shared.IntN(len(timeouts))])
			defer cancel()
			send(ctx, via.Node())
			return !via.isDead()
		})
	}
}

// verifyTransfers checks I13 after all processes have exited.
func (w *world) verifyTransfers() {
	for _, violation := range w.bank.pool.Verify(context.Background(), w.store.Store) {
		w.oracle.report("I13", "%s", violation)
	}
	w.oracle.stats.Transactions = w.bank.pool.Count(serial.Committed)
	if w.oracle.stats.Transactions == 0 {
		w.oracle.report("I13", "no transaction has committed")
	}
}

// AppendAtomic implements journal.Transactor.
func (s *store) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.Store.AppendAtomic(ctx, batch)
	// The last append belongs to the activation that writes.
	s.oracle.onAppended(activationOf(ctx), &batch[len(batch)-1], journal.Result{Err: err})
	return err
}

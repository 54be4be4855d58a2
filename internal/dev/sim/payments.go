package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// payment has other accounts pay first, then a service outside of the cluster, then the
// account itself.
type payment struct {
	Op      string
	Amount  int64
	Refuses bool
	Others  []share
	Service service
	// Told: nobody waits for its outcome, and it may be lost.
	Told bool
}

type share struct {
	Account string
	Payment payment
}

// service is how the service answers.
type service uint8

const (
	unused service = iota
	quick
	slow     // after some seconds
	stubborn // after some seconds, and the function waits although its ctx has ended
	unstored // at once, but then the store is away for a second
	silent   // never
)

// services records who has asked the service, and with which idempotency key.
type services struct {
	mu   sync.Mutex
	keys map[string][]string // by operation
	// outage begins one of the store. It is nil when nothing must be wrong any more.
	outage func()
}

func (s *services) heal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outage = nil
}

func (s *services) ask(ctx context.Context, q payment) error {
	s.mu.Lock()
	s.keys[q.Op] = append(s.keys[q.Op], sharding.Key(ctx))
	if q.Service == unstored && s.outage != nil {
		s.outage()
	}
	s.mu.Unlock()

	var answer <-chan time.Time
	ended := ctx.Done()
	switch q.Service {
	case slow, stubborn:
		answer = time.After(time.Duration(q.Amount) * 150 * time.Millisecond)
	case quick, unstored:
		answer = time.After(time.Millisecond)
	case silent, unused:
	}

	if q.Service == stubborn {
		ended = nil
	}
	select {
	case <-answer:
		return nil
	case <-ended:
		return fmt.Errorf("the service does not answer: %w", context.Cause(ctx))
	}
}

// handlePayments adds the command for payments.
func (b *bank) handlePayments() {
	b.pay = persistence.HandleResult(b.typ, "pay", func(ctx context.Context, _ persistence.Result[account], q payment) ([]moved, error) {
		if q.Refuses {
			return nil, errInsufficient
		}
		for _, o := range q.Others {
			var err error
			if o.Payment.Told {
				err = b.pay.Tell(ctx, sharding.RouterOf(ctx), o.Account, o.Payment)
			} else {
				_, err = b.pay.Ask(ctx, sharding.RouterOf(ctx), o.Account, o.Payment)
			}
			if err != nil {
				return nil, err
			}
		}

		if q.Service != unused {
			if err := b.services.ask(ctx, q); err != nil {
				return nil, err
			}
		}
		return []moved{{Op: q.Op, Amount: q.Amount}}, nil
	}, statementOf)
}

// forEachPaid calls each for every share that is paid once the payment has finished, according to a simple model
// without faults. It returns false if the payment fails.
func (q *payment) forEachPaid(account string, each func(account, op string)) bool {
	if q.Refuses {
		return false
	}
	for _, o := range q.Others {
		if !o.Payment.Told && !o.Payment.forEachPaid(o.Account, each) {
			return false
		}
	}
	each(account, q.Op)
	return q.Service != silent
}

// forEachShare calls each for every share, whether it pays or not.
func (q *payment) forEachShare(account string, each func(account string, q *payment)) {
	for i := range q.Others {
		q.Others[i].Payment.forEachShare(q.Others[i].Account, each)
	}
	each(account, q)
}

// runPayments sends payments until ctx is done.
func (c *caller) runPayments(ctx context.Context) {
	for rig.Sleep(ctx, time.Duration(50+c.rnd.IntN(500))*time.Millisecond) {
		via := c.w.anyProcess(c.rnd)
		if via == nil {
			continue
		}
		c.n++
		p := &op{id: fmt.Sprintf("c%d-%d", c.id, c.n), kind: plain, via: via, timeout: timeouts[1+c.rnd.IntN(len(timeouts)-1)]}
		p.entity, p.payment = c.drawPayment(p.id)
		if c.rnd.IntN(2) == 0 {
			p.kind = keyed
		}
		c.w.do(p) //nolint:contextcheck // each call has a ctx of its own
		if p.kind == keyed && c.rnd.IntN(4) == 0 {
			c.resend(p) //nolint:contextcheck // as above
		}
	}
}

// drawPayment returns a payment of two or three accounts and the first of them. Accounts call only
// those behind them, because payments that wait for each other would end at their deadlines.
func (c *caller) drawPayment(id string) (string, *payment) {
	at := c.rnd.Perm(len(c.w.entities))[:2+c.rnd.IntN(2)]
	slices.Sort(at)
	q := make([]payment, len(at))
	for i := range q {
		q[i] = payment{Op: fmt.Sprintf("%s/%d", id, i), Amount: int64(1 + c.rnd.IntN(60)), Refuses: c.rnd.IntN(10) == 0}
		if c.rnd.IntN(4) == 0 {
			q[i].Service = quick + service(c.rnd.IntN(5))
		}
	}

	q[0].Op = id
	last := len(q) - 1
	q[last].Told = c.rnd.IntN(6) == 0
	if last == 2 && c.rnd.IntN(2) == 0 { // the second one calls the third
		q[1].Others = []share{{c.w.entities[at[2]], q[2]}}
		last = 1
	}

	for i := 1; i <= last; i++ {
		q[0].Others = append(q[0].Others, share{c.w.entities[at[i]], q[i]})
	}
	return c.w.entities[at[0]], &q[0]
}

// settlePayments repeats the payments with an id whose outcome is open, now that everything is well.
func (w *world) settlePayments(rnd *rand.Rand) {
	w.oracle.mu.Lock()
	ops := slices.Clone(w.oracle.ops)
	w.oracle.mu.Unlock()
	for _, p := range ops {
		if p.payment == nil || p.kind != keyed || p.repeat || p.isSettled() || w.oracle.hasViolation() {
			continue
		}
		again := *p
		p.repeated, again.repeat, again.timeout, again.via = true, true, 30*time.Second, w.anyProcess(rnd)
		ends := p.payment.forEachPaid(p.entity, func(string, string) {})
		waits := false
		p.payment.forEachShare(p.entity, func(_ string, q *payment) { waits = waits || q.Service == silent })
		if waits { // it would only end at its deadline again
			continue
		}
		w.do(&again)
		if !again.isSettled() || (again.outcome == done) != ends {
			w.oracle.report("I9", "%s does not end although everything is well: %v", &again, again.err)
		}
	}
}

// isSettled reports whether the outcome of a payment is final.
func (p *op) isSettled() bool {
	return p.outcome == done || p.outcome == rejected || (sharding.CodeOf(p.err) == sharding.Failed && errors.Is(p.err, errInsufficient))
}

// verifyPayments compares who has paid with the plain model. where has what is in the journal by
// account and operation; that nothing is there twice was checked before.
func (o *oracle) verifyPayments(where map[string]map[string]written, s *services) {
	for _, p := range o.ops {
		if p.payment == nil {
			continue
		}
		alone := !p.repeat && !p.repeated
		nothing := p.outcome == rejected || (p.outcome == notRun && alone)
		want := map[string]bool{}
		p.payment.forEachPaid(p.entity, func(_, op string) { want[op] = true })
		p.payment.forEachShare(p.entity, func(account string, q *payment) {
			_, paid := where[account][q.Op]
			keys := s.keys[q.Op]
			switch {
			case nothing && (paid || len(keys) > 0):
				o.reportLocked("I4", "%s has not run, it says (%v), but %s has paid %s: %v, and asked the service %d times", p, p.err, account, q.Op, paid, len(keys))
			case q.Told:
			case p.isSettled() && paid != want[q.Op]:
				o.reportLocked("I9", "%s ended with %v, and %s has paid %s: %v, want %v", p, p.err, account, q.Op, paid, want[q.Op])
			case paid && !want[q.Op]:
				o.reportLocked("I9", "%s: %s has paid %s, which it refuses or never comes to", p, account, q.Op)
			case p.kind == plain && len(keys) > 1:
				o.reportLocked("I9", "%s has no id, but %s asked the service %d times", p, account, len(keys))
			case p.kind == keyed && len(slices.Compact(slices.Sorted(slices.Values(keys)))) > 1, p.kind == keyed && slices.Contains(keys, ""):
				o.reportLocked("I9", "%s: %s asked the service with the keys %q, want one", p, account, keys)
			}
		})
	}
}

package legacy

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	mathrand "math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Saga implements [bank.Register].
type Saga struct {
	cfg      bank.RemitConfig
	accounts *bank.Accounts
	ledger   *bank.Ledger
	book     *book
	turns    atomic.Uint64

	def   *sharding.Definition
	ask   sharding.Method[bank.Remit, Booked]
	order sharding.Method[Ordered, Booked]
	leave sharding.Method[struct{}, struct{}]
}

// New returns a Saga that calls entities through ledger.
func New(cfg bank.RemitConfig, ledger *bank.Ledger) *Saga {
	r := &Saga{cfg: cfg.WithDefaults(), accounts: ledger.Accounts, ledger: ledger, book: newBook()}
	r.def = &sharding.Definition{
		Name: "remitter", Shards: remitterShards, Remember: true, Methods: map[string]*sharding.MethodDef{},
		New: func() sharding.Behavior { return &remitter{saga: r} },
	}
	r.ask = remitterMethod(r, "remit", (*remitter).remit)
	r.order = remitterMethod(r, "resolve", (*remitter).resolve)
	r.leave = remitterMethod(r, "leave", (*remitter).passivateIfIdle)
	return r
}

// Entities implements [bank.Register].
func (r *Saga) Entities() []sharding.Entity { return []sharding.Entity{r.book.typ, r} }

// Definition implements sharding.Entity for the remitters.
func (r *Saga) Definition() *sharding.Definition { return r.def }

type remitterInvoke func(w *remitter, ctx context.Context, q any) (any, error)

func remitterMethod[Q, R any](r *Saga, name string, f func(w *remitter, ctx context.Context, q Q) (R, error)) sharding.Method[Q, R] {
	m, def := sharding.MakeMethod[Q, R](r.def.Name, name, nil, remitterInvoke(func(w *remitter, ctx context.Context, q any) (any, error) {
		request, ok := q.(Q)
		if !ok && q != nil {
			return nil, sharding.Errorf(sharding.Malformed, "request is a %T, want %T", q, request)
		}
		return f(w, ctx, request)
	}))
	r.def.Methods[name] = def
	return m
}

// isHandedOver reports whether the book has only the start of a remittance that a workflow executes. A remitter
// may execute it too if an earlier release has called one. Both use the same command IDs, so each command
// still runs once.
func (b Booked) isHandedOver() bool {
	return strings.HasPrefix(b.Key, journal.KeepPrefix) && b.Stage == bank.Withdrawing && b.Attempts == 0 && !b.Stuck && b.Note == ""
}

// Claim implements [bank.Register].
func (r *Saga) Claim(ctx context.Context, entity string, q bank.Remit) (key string, stored bank.Remittance, err error) {
	// The highest generation passes every Barred, because a workflow needs no remitter.
	b := begin{Remit: q, Key: journal.KeepPrefix + rand.Text(), Patience: r.cfg.Deadline, Turn: Turn{Generation: math.MaxUint64}}
	var lost error
	for {
		now, err := r.book.begin.Ask(ctx, r.ledger.Router, entity, b)
		switch {
		case sharding.CodeOf(err) == sharding.Lost && ctx.Err() == nil: // begin is idempotent
			lost = err
		case err != nil && lost != nil && sharding.CodeOf(err) != sharding.Rejected:
			return "", stored, lost // the earlier attempt may have reserved the ID
		case err != nil:
			return "", stored, err
		case now.isHandedOver():
			return now.Key, stored, nil
		default:
			return "", r.await(ctx, entity, now), nil
		}
	}
}

// await waits until a stored remittance is settled or stuck. If its remitter is unreachable or ctx is about
// to expire, it returns the last known state.
func (r *Saga) await(ctx context.Context, entity string, last Booked) bank.Remittance {
	for last.isInProgress() {
		now, err := r.ask.Ask(ctx, r.ledger.Router, entity, last.Remit)
		if err != nil {
			break
		}
		last = now
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*answerWithin {
			break
		}
	}
	return last.Remittance
}

// Status implements [bank.Register].
func (r *Saga) Status(ctx context.Context, entity string) (bank.Remittance, error) {
	b, err := r.book.status.Ask(ctx, r.ledger.Router, entity, struct{}{})
	switch {
	case err == nil && b.Stage == "":
		err = &sharding.Error{Code: sharding.Rejected, Type: "account", Err: fmt.Errorf("%w: %s", bank.ErrNoRemittance, entity)}
	case err == nil && b.isHandedOver():
		err = bank.ErrWorkflow
	}
	return b.Remittance, err
}

// Resolve implements [bank.Register].
func (r *Saga) Resolve(ctx context.Context, entity string, q bank.Resolve) (bank.Remittance, error) {
	b, err := r.order.Ask(ctx, r.ledger.Router, entity, Ordered{Action: q.Action, Note: q.Note, Patience: r.cfg.Deadline})
	return b.Remittance, err
}

// backoff returns the delay after attempt n, counting from 0.
func (r *Saga) backoff(n int) time.Duration {
	d := min(200*time.Millisecond<<min(n, 20), r.cfg.Backoff)
	return d/2 + mathrand.N(d/2+1)
}

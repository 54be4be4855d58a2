package bank

import (
	"context"
	"crypto/rand"
	"errors"
	"math"
	mathrand "math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// The files legacy*.go implement remittances without workflows. They finish stored remittances, and handle new
// ones while the cluster has nodes of release 2. Once neither is needed, everything except the book's records
// of finished remittances can be removed.

// saga moves money between accounts. Two entities share the work: the
// book, durable, has what was asked for and what became of it; the remitter of
// the same id works on it. The remitter is remembered from before the first
// word is in the book until the last one is, so it begins again by itself
// wherever its node goes. One that finds nothing to do tells the book before it
// is forgotten: the word of its predecessor, on another node, may be on its way,
// and is refused then.
//
//	PUT ──> remitter ──begin──> book          GET ──> book
//	           │ └─withdraw, deposit, refund──> accounts, each under a key of its own
//	           └─record or bar──> book, then it leaves memory and is forgotten
type saga struct {
	cfg      RemitConfig
	accounts *Accounts
	ledger   *Ledger
	book     *book
	turns    atomic.Uint64

	def   *sharding.Definition
	ask   sharding.Method[Remit, booked]
	order sharding.Method[ordered, booked]
	leave sharding.Method[struct{}, struct{}]
}

func newSaga(cfg RemitConfig, ledger *Ledger) *saga {
	r := &saga{cfg: cfg, accounts: ledger.accounts, ledger: ledger, book: newBook()}
	r.def = &sharding.Definition{
		Name: "remitter", Shards: remitterShards, Remember: true, Methods: map[string]*sharding.MethodDef{},
		New: func() sharding.Behavior { return &remitter{r: r} },
	}
	r.ask = remitterMethod(r, "remit", (*remitter).remit)
	r.order = remitterMethod(r, "resolve", (*remitter).resolve)
	r.leave = remitterMethod(r, "leave", (*remitter).leave)
	return r
}

func (r *saga) entities() []sharding.Entity { return []sharding.Entity{r.book.typ, r} }

// Definition implements sharding.Entity: that of the remitters.
func (r *saga) Definition() *sharding.Definition { return r.def }

type remitterInvoke func(w *remitter, ctx context.Context, q any) (any, error)

func remitterMethod[Q, R any](r *saga, name string, f func(w *remitter, ctx context.Context, q Q) (R, error)) sharding.Method[Q, R] {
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

// errHandedOver: a workflow carries the remittance out.
var errHandedOver = errors.New("bank: a workflow has the remittance")

// handedOver reports whether the book has only the start of a remittance that a workflow executes. After a
// rollback, a node without workflows may execute it too. Both use the same command IDs, so each command still
// runs once.
func (b booked) handedOver() bool {
	return strings.HasPrefix(b.Key, journal.KeepPrefix) && b.Stage == Withdrawing && b.Attempts == 0 && !b.Stuck && b.Note == ""
}

// claim has the book note a remittance that a workflow is to carry out, and returns what the
// ids of its commands begin with: "" when it is one for the saga.
func (r *saga) claim(ctx context.Context, entity string, q Remit) (key string, err error) {
	if !r.cfg.Updated() {
		return "", nil
	}
	b := begin{Remit: q, Key: journal.KeepPrefix + rand.Text(), Patience: r.cfg.Deadline, Turn: Turn{Generation: math.MaxUint64}}
	for {
		now, err := r.book.begin.Ask(ctx, r.ledger.Router, entity, b)
		switch {
		case sharding.CodeOf(err) == sharding.Lost && ctx.Err() == nil: // to ask twice is as good as once
		case err != nil || !now.handedOver():
			return "", err
		default:
			return now.Key, nil
		}
	}
}

// remit is Remit for the saga.
func (r *saga) remit(ctx context.Context, entity string, q Remit) (Remittance, error) {
	var last booked
	var lost error // an answer that was: the remittance may have begun
	for {
		now, err := r.ask.Ask(ctx, r.ledger.Router, entity, q)
		switch {
		case err != nil && last.Stage != "":
			return last.Remittance, nil // as far as it was known
		case err != nil && sharding.CodeOf(err) == sharding.Lost && ctx.Err() == nil:
			lost = err
			continue
		case err != nil && lost != nil && sharding.CodeOf(err) != sharding.Rejected:
			return last.Remittance, lost // that it has not run now says nothing of before
		case err != nil:
			return last.Remittance, err
		}
		last = now
		if deadline, ok := ctx.Deadline(); last.Settled() || last.Stuck || ok && time.Until(deadline) < 2*answerWithin {
			return last.Remittance, nil
		}
	}
}

// status returns a remittance of the saga.
func (r *saga) status(ctx context.Context, entity string) (Remittance, error) {
	b, err := r.book.status.Ask(ctx, r.ledger.Router, entity, struct{}{})
	switch {
	case err == nil && b.Stage == "":
		err = rejected(ErrNoRemittance, "%s", entity)
	case err == nil && b.handedOver():
		err = errHandedOver
	}
	return b.Remittance, err
}

// resolve is Resolve for the saga.
func (r *saga) resolve(ctx context.Context, entity string, q Resolve) (Remittance, error) {
	b, err := r.order.Ask(ctx, r.ledger.Router, entity, ordered{Action: q.Action, Note: q.Note, Patience: r.cfg.Deadline})
	return b.Remittance, err
}

// backoff is the wait after the attempt with number n, from 0.
func (r *saga) backoff(n int) time.Duration {
	d := min(200*time.Millisecond<<min(n, 20), r.cfg.Backoff)
	return d/2 + mathrand.N(d/2+1)
}

package bank

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Remittances moves money between accounts. Each remittance is a workflow, so it resumes automatically if its
// node fails.
type Remittances struct {
	cfg       RemitConfig
	ledger    *Ledger
	transfers *workflow.Type[transfer, struct{}]
	register  Register
}

// TransferType is the name of the workflow type that executes remittances.
const TransferType = "transfer"

// transfer is the workflow's input. Key is the prefix of its command IDs.
type transfer struct {
	Remit
	Key string `json:"key"`
}

// NewRemittances declares the workflow, and returns an error if cfg is invalid.
func NewRemittances(cfg RemitConfig, ledger *Ledger, register Register) (*Remittances, error) {
	r := &Remittances{cfg: cfg.WithDefaults(), ledger: ledger, register: register}
	t := workflow.New(TransferType, r.transferAndReport)
	t.Attempts, t.Backoff, t.StepTimeout = r.cfg.Attempts, r.cfg.Backoff, r.cfg.StepTimeout
	t.Deadline, t.KeepEnded = -1, -1 // only attempts are limited, and IDs never expire
	t.Shards = 64                    // each shard loads an index of unfinished workflows when it moves
	t.Events = workflow.Events{Failed: r.onAttemptFailed, Blocked: r.onStuck}
	r.transfers = t
	return r, cfg.Validate()
}

// Entities returns the entity types that the node must host.
func (r *Remittances) Entities() []sharding.Entity { return append(r.register.Entities(), r.transfers) }

// transfer is the workflow. It withdraws from the source and deposits into the destination. If the deposit
// fails, it refunds the withdrawal.
func (r *Remittances) transfer(ctx context.Context, w *workflow.Run, q transfer) error {
	tenant, id, _ := strings.Cut(w.ID(), "/")
	from, to, accounts := EntityID(tenant, q.Source), EntityID(tenant, q.Destination), r.ledger.Accounts
	command := func(ctx context.Context, step string) (context.Context, Origin) {
		return sharding.CommandID(ForTenant(ctx, tenant), q.Key+step), Origin{ID: q.Key + step, Remittance: id}
	}
	at, origin := command(ctx, "-withdraw")
	taken, err := accounts.Withdraw.Ask(at, w, from, Withdraw{q.Amount, origin})
	if err != nil {
		return err
	}

	r.cfg.Events.InFlight(q.Amount)
	defer r.cfg.Events.InFlight(-q.Amount)
	at, origin = command(ctx, "-deposit")
	_, err = accounts.Deposit.Ask(at, w, to, Deposit{q.Amount, origin})
	if err == nil {
		return nil
	}

	at, origin = command(w.Always(ctx), "-refund")
	if _, undo := accounts.Refund.Ask(at, w, from, Refund{q.Amount, taken.Sequence, origin}); undo != nil {
		_, err = workflow.Step(w.Always(ctx), w, "refund by hand", func(context.Context) (struct{}, error) {
			return struct{}{}, fmt.Errorf("the refund was refused: %s", undo.Error()) // an operator has to close it
		}, workflow.Attempts(1))
	}
	return err
}

// Remit starts a remittance unless it already exists. It returns the remittance when it is settled or stuck,
// or when ctx is about to expire. It can return ErrRemittanceReused, ErrSameAccount, ErrAmount and the errors
// of package sharding.
func (r *Remittances) Remit(ctx context.Context, tenant, id string, q Remit) (Remittance, error) {
	ctx = ForTenant(ctx, tenant)
	entity := EntityID(tenant, id)
	if err := q.Validate(); err != nil {
		return Remittance{}, &sharding.Error{Code: sharding.Rejected, Type: TransferType, ID: entity, Err: err}
	}

	key, stored, err := r.register.Claim(ctx, entity, q)
	if err != nil || key == "" {
		return stored, err
	}
	if err := r.transfers.Start(ctx, r.ledger.Router, entity, transfer{q, key}); err != nil {
		return Remittance{}, err
	}

	for {
		now, err := r.await(ctx, entity)
		deadline, ok := ctx.Deadline()
		if err != nil {
			return now, sharding.Errorf(sharding.Lost, "the remittance has started, but its status is unavailable: %w", err)
		} else if now.Settled() || now.Stuck || (ok && time.Until(deadline) < 2*answerWithin) {
			return now, nil
		}
	}
}

// answerWithin is how long a request waits for the workflow to finish before checking its status.
const answerWithin = time.Second

// await waits up to answerWithin for the workflow to finish, and returns the remittance's state.
func (r *Remittances) await(ctx context.Context, entity string) (Remittance, error) {
	wait, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	_, _ = r.transfers.Wait(wait, r.ledger.Router, entity) // the status includes the outcome
	return r.status(ctx, entity)
}

// Status returns a remittance, or ErrNoRemittance if it does not exist.
func (r *Remittances) Status(ctx context.Context, tenant, id string) (Remittance, error) {
	ctx = ForTenant(ctx, tenant)
	if old, err := r.register.Status(ctx, EntityID(tenant, id)); !errors.Is(err, ErrWorkflow) {
		return old, err
	}
	return r.status(ctx, EntityID(tenant, id))
}

// Resolve applies an admin operation. It can return ErrNoRemittance, ErrSettled, ErrNoCancel and the errors of
// package sharding.
func (r *Remittances) Resolve(ctx context.Context, tenant, id string, q Resolve) (Remittance, error) {
	ctx = ForTenant(ctx, tenant)
	entity := EntityID(tenant, id)
	if old, err := r.register.Status(ctx, entity); err == nil {
		return r.register.Resolve(ctx, entity, q)
	} else if !errors.Is(err, ErrWorkflow) {
		return old, err
	}

	now, err := r.status(ctx, entity)
	if err == nil && q.Action == Cancel && now.Stage == Refunding {
		err = rejectionError(ErrNoCancel, "use retry")
	}
	if err != nil {
		return now, err
	}

	apply := map[Action]func(context.Context, sharding.Router, string, string) error{
		Retry: r.transfers.Resume, Cancel: r.transfers.Cancel, Close: r.transfers.Terminate,
	}[q.Action]
	if err := apply(ctx, r.ledger.Router, entity, q.Note); errors.Is(err, workflow.ErrOver) {
		return now, rejectionError(ErrSettled, "it has %s", now.Stage)
	} else if err != nil {
		return now, err
	}

	r.cfg.Logger.WarnContext(ctx, "operator resolves a remittance", slog.String("remittance", entity), slog.String("action", string(q.Action)))
	if q.Action == Close {
		r.cfg.Events.Ended(Failed, ReasonClosed, time.Since(now.Begun))
	}
	return r.await(ctx, entity)
}

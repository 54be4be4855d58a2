package legacy

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/sharding"
)

// attempt executes stages until the remittance is settled or a step fails. It returns the completed stages,
// and an error if a retry is needed. Every command has a fixed ID, so repeating it on any node returns the
// recorded outcome.
func (w *remitter) attempt(ctx context.Context, r Booked) ([]Moved, error) {
	var moved []Moved
	for !r.Settled() {
		m, err := w.runStage(ctx, r)
		if err != nil {
			return moved, err
		}
		moved = append(moved, m)
		r = r.Apply(m)
	}
	return moved, nil
}

// runStage sends the command of the current stage, and returns the transition to the next stage.
func (w *remitter) runStage(ctx context.Context, r Booked) (Moved, error) {
	ctx, cancel := context.WithTimeout(ctx, w.saga.cfg.StepTimeout)
	defer cancel()
	switch r.Stage {
	case bank.Withdrawing:
		line, err := w.postOnce(ctx, r, r.Source, "withdraw", func(ctx context.Context, id string, o bank.Origin) (bank.Statement, error) {
			return w.saga.accounts.Withdraw.Ask(ctx, w.activation.Router, id, bank.Withdraw{Amount: r.Amount, Origin: o})
		})
		return outcome(line, err, bank.Depositing, bank.Failed)
	case bank.Depositing:
		line, err := w.postOnce(ctx, r, r.Destination, "deposit", func(ctx context.Context, id string, o bank.Origin) (bank.Statement, error) {
			return w.saga.accounts.Deposit.Ask(ctx, w.activation.Router, id, bank.Deposit{Amount: r.Amount, Origin: o})
		})
		return outcome(line, err, bank.Succeeded, bank.Refunding)
	case bank.Refunding:
		line, err := w.postOnce(ctx, r, r.Source, "refund", func(ctx context.Context, id string, o bank.Origin) (bank.Statement, error) {
			return w.saga.accounts.Refund.Ask(ctx, w.activation.Router, id, bank.Refund{Amount: r.Amount, Of: r.Withdrawal, Origin: o})
		})
		if err != nil { // even a rejected refund is retried
			return Moved{}, err
		}
		return Moved{To: bank.Failed, Line: line}, nil
	case bank.Succeeded, bank.Failed:
	}
	return Moved{}, errors.New("bank: the remittance is over")
}

// outcome converts the result of a command to the next stage, or returns an error if it must be retried.
func outcome(line uint64, err error, done, refused bank.Stage) (Moved, error) {
	if refusal, ok := sharding.AsRefusal(err); ok {
		return Moved{To: refused, Reason: refusal.Code}, nil
	}
	if err != nil {
		return Moved{}, err
	}
	return Moved{To: done, Line: line}, nil
}

var errCancelled = sharding.Reject(bank.ReasonCancelled)

// postOnce runs a command on an account at most once, and returns the sequence number of its posting. If the
// remittance is being canceled and the command has not run, it prevents the command from ever running.
func (w *remitter) postOnce(ctx context.Context, r Booked, account, step string, run func(ctx context.Context, id string, o bank.Origin) (bank.Statement, error)) (uint64, error) {
	tenant, remittance, _ := strings.Cut(w.activation.ID, "/")
	key := r.Key + "-" + step
	id := bank.EntityID(tenant, account)
	// The account may no longer remember the command ID, so look for the posting in its history.
	if time.Since(r.Begun) > searchHistoryAfter {
		line, err := w.saga.ledger.Find(ctx, tenant, account, key)
		if err == nil {
			return line.Sequence, nil
		}
		if !errors.Is(err, bank.ErrNoTransaction) {
			return 0, err
		}
	}

	ctx = sharding.CommandID(ctx, key)
	if r.Cancelling && r.Stage != bank.Refunding {
		_, err := w.saga.accounts.Void.Ask(ctx, w.activation.Router, id, bank.Void{})
		if err == nil {
			return 0, errCancelled
		}
		if sharding.CodeOf(err) != sharding.CommandReused {
			return 0, err
		}
		// The command has already run. Repeat it to get its outcome.
	}

	s, err := run(ctx, id, bank.Origin{ID: key, Remittance: remittance})
	if sharding.CodeOf(err) == sharding.CommandReused {
		return 0, errCancelled // Void has used the ID
	}
	return s.Sequence, err
}

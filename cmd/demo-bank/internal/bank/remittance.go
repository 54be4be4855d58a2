package bank

import "time"

// Stage of a remittance.
//
//	withdrawing ──> depositing ──> succeeded
//	     │ refused      │ refused, or cancelled before it ran
//	     ▼              ▼
//	   failed <──── refunding
type Stage string

// Stages.
const (
	Withdrawing Stage = "withdrawing"
	Depositing  Stage = "depositing"
	Refunding   Stage = "refunding"
	Succeeded   Stage = "succeeded"
	Failed      Stage = "failed"
)

// ReasonCancelled and ReasonClosed are why an operator ended a remittance.
const (
	ReasonCancelled = "cancelled"
	ReasonClosed    = "closed-by-operator"
)

// Remit asks for a remittance.
type Remit struct {
	Source      string `json:"source"`
	Destination string `json:"destination"`
	Amount      int64  `json:"amount"`
}

// Validate refuses what can never be a remittance.
func (q Remit) Validate() error {
	switch {
	case q.Source == q.Destination:
		return ErrSameAccount
	case q.Amount < 1 || q.Amount > MaxAmount:
		return amountError(q.Amount)
	}
	return nil
}

// Action of an operator.
type Action string

// Actions: Retry begins anew with the attempts, Cancel brings the money home unless it has
// arrived, Close ends the remittance as it is, because the operator has settled it by hand.
const (
	Retry  Action = "retry"
	Cancel Action = "cancel"
	Close  Action = "close"
)

// Resolve is an operator's order.
type Resolve struct {
	Action Action
	Note   string
}

// Remittance is what is told about a remittance.
type Remittance struct {
	Stage Stage `json:"stage"`
	Remit
	// Reason why it failed or will: the code of a refusal, or an operator's order.
	Reason string `json:"reason,omitempty"`
	// Withdrawal, Deposit and Refund are the postings in the accounts' histories.
	Withdrawal uint64 `json:"withdrawal,omitempty"`
	Deposit    uint64 `json:"deposit,omitempty"`
	Refund     uint64 `json:"refund,omitempty"`
	// Attempts that failed at this stage, and in what way the last one did.
	Attempts int       `json:"attempts,omitempty"`
	Error    string    `json:"error,omitempty"`
	Next     time.Time `json:"next,omitzero"`
	Begun    time.Time `json:"begun"`
	Deadline time.Time `json:"deadline"`
	// Overdue: it was not over at its deadline. Stuck: nothing goes on by itself.
	Overdue bool   `json:"overdue,omitempty"`
	Stuck   bool   `json:"stuck,omitempty"`
	Note    string `json:"note,omitempty"`
	// Sequence counts what happened to it.
	Sequence uint64 `json:"sequence"`
}

// Settled reports whether it is over.
func (r Remittance) Settled() bool { return r.Stage == Succeeded || r.Stage == Failed }

// InFlight is the money that has left one account and reached none.
func (r Remittance) InFlight() int64 {
	if r.Stage == Depositing || r.Stage == Refunding {
		return r.Amount
	}
	return 0
}

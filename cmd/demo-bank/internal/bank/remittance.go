package bank

import "time"

// Stage is the stage of a remittance.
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

// ReasonCancelled and ReasonClosed are the failure reasons for the actions Cancel and Close.
const (
	ReasonCancelled = "cancelled"
	ReasonClosed    = "closed-by-operator"
)

// Remit is a request for a remittance.
type Remit struct {
	Source      string `json:"source"`
	Destination string `json:"destination"`
	Amount      int64  `json:"amount"`
}

// Validate returns ErrSameAccount or ErrAmount if q is invalid.
func (q Remit) Validate() error {
	switch {
	case q.Source == q.Destination:
		return ErrSameAccount
	case q.Amount < 1 || q.Amount > MaxAmount:
		return amountError(q.Amount)
	}
	return nil
}

// Action is the kind of an admin operation.
type Action string

// Retry resets the attempt counter. Cancel refunds the money unless it has been deposited. Close marks the
// remittance as failed without moving money, after an operator has settled it manually.
const (
	Retry  Action = "retry"
	Cancel Action = "cancel"
	Close  Action = "close"
)

// Resolve is an admin operation on a remittance.
type Resolve struct {
	Action Action
	Note   string
}

// Remittance describes the state of a remittance.
type Remittance struct {
	Stage Stage `json:"stage"`
	Remit
	// Reason explains why the remittance has failed or will fail. It is a rejection code, ReasonCancelled or
	// ReasonClosed.
	Reason string `json:"reason,omitempty"`
	// Withdrawal, Deposit and Refund are the sequence numbers of the postings.
	Withdrawal uint64 `json:"withdrawal,omitempty"`
	Deposit    uint64 `json:"deposit,omitempty"`
	Refund     uint64 `json:"refund,omitempty"`
	// Attempts counts the failed attempts at the current stage. Error describes the last one.
	Attempts int       `json:"attempts,omitempty"`
	Error    string    `json:"error,omitempty"`
	Next     time.Time `json:"next,omitzero"`
	Begun    time.Time `json:"begun"`
	Deadline time.Time `json:"deadline"`
	// Overdue is set if the remittance missed its deadline, and Stuck if it is waiting for an operator.
	Overdue bool   `json:"overdue,omitempty"`
	Stuck   bool   `json:"stuck,omitempty"`
	Note    string `json:"note,omitempty"`
	// Sequence increases as the remittance makes progress.
	Sequence uint64 `json:"sequence"`
}

// Settled reports whether the remittance has succeeded or failed.
func (r Remittance) Settled() bool { return r.Stage == Succeeded || r.Stage == Failed }

// InFlight returns the amount that has been withdrawn, but neither deposited nor refunded.
func (r Remittance) InFlight() int64 {
	if r.Stage == Depositing || r.Stage == Refunding {
		return r.Amount
	}
	return 0
}

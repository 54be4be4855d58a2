package bank

import (
	"fmt"
	"slices"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/sharding"
)

// Limits of an account. Amounts are in the smallest unit of the currency.
const (
	// MaxBalance is the maximum balance. Only a refund can exceed it.
	MaxBalance = 10_000_000
	// MaxAmount is the maximum amount of one command.
	MaxAmount = 10_000_000
	// MaxRefunds limits the number of refunds per account, because the account remembers each one permanently.
	MaxRefunds = 10_000
	// MaxComment is the maximum length of a comment in characters.
	MaxComment = 500
)

// The bank's rejections. Their codes are part of the HTTP interface.
var (
	// ErrAmount is returned for an amount outside 1..MaxAmount.
	ErrAmount = sharding.Reject("amount-out-of-range")
	// ErrShortBalance is returned if a withdrawal exceeds the balance.
	ErrShortBalance = sharding.Reject("short-balance")
	// ErrExcessBalance is returned if a deposit would raise the balance above MaxBalance.
	ErrExcessBalance = sharding.Reject("excess-balance")
	// ErrRefunded is returned if the withdrawal has already been refunded.
	ErrRefunded = sharding.Reject("already-refunded")
	// ErrRefundExceeds is returned if a refund is larger than its withdrawal.
	ErrRefundExceeds = sharding.Reject("refund-exceeds-withdrawal")
	// ErrNotWithdrawal is returned if the transaction is not a refundable withdrawal.
	ErrNotWithdrawal = sharding.Reject("not-a-withdrawal")
	// ErrRefunds is returned if the account already has MaxRefunds refunds.
	ErrRefunds = sharding.Reject("too-many-refunds")
	// ErrNoTransaction is returned if the account has no such transaction.
	ErrNoTransaction = sharding.Reject("no-such-transaction")
	// ErrComment is returned for a comment that is empty, too long or not valid text.
	ErrComment = sharding.Reject("comment-not-valid")
	// ErrNoComment is returned when deleting a comment that does not exist.
	ErrNoComment = sharding.Reject("no-comment")

	// ErrSameAccount is returned for a remittance from an account to itself.
	ErrSameAccount = sharding.Reject("same-account")
	// ErrRemittanceReused is returned if the ID belongs to a remittance with a different payload.
	ErrRemittanceReused = sharding.Reject("remittance-reused")
	// ErrNoRemittance is returned if no remittance has the ID.
	ErrNoRemittance = sharding.Reject("no-such-remittance")
	// ErrSettled is returned when resolving a remittance that has finished.
	ErrSettled = sharding.Reject("remittance-settled")
	// ErrNoCancel is returned when canceling a remittance that is already being refunded.
	ErrNoCancel = sharding.Reject("remittance-refunding")
)

// Deposit puts money into an account.
type Deposit struct {
	Amount int64 `json:"amount"`
	Origin
}

// Withdraw takes money from an account.
type Withdraw struct {
	Amount int64 `json:"amount"`
	Origin
}

// Refund reverses all or part of a withdrawal from the same account. It may raise the balance above
// MaxBalance. The sender must first check the withdrawal in the account's history, which is immutable.
type Refund struct {
	Amount int64 `json:"amount"`
	// Of is the withdrawal's sequence number.
	Of uint64 `json:"of"`
	Origin
}

// Origin identifies the request that caused a posting.
type Origin struct {
	// ID is the client's idempotency key, which becomes the line's transaction ID.
	ID string `json:"id,omitempty"`
	// Remittance is the id of the remittance that caused the posting.
	Remittance string `json:"remittance,omitempty"`
}

// Void uses up a command ID, so that no other command can run under it. If such a command has already run,
// Void fails with sharding.CommandReused.
type Void struct{}

// Comment writes a comment on a line of the account, or deletes it if the text
// is empty.
type Comment struct {
	// Of is the line's sequence number.
	Of   uint64 `json:"of"`
	Text string `json:"text"`
}

// GetBalance asks for the statement of an account.
type GetBalance struct{}

// Kind is the kind of a posting.
type Kind string

// Kinds of postings.
const (
	Deposited Kind = "deposit"
	Withdrawn Kind = "withdrawal"
	Refunded  Kind = "refund"
)

// Event is an event of an account: [Posted] or [Commented].
type Event interface{ event() }

// Posted records a change of the balance.
type Posted struct {
	// Amount is the change of the balance. It is negative for a withdrawal.
	Amount int64 `json:"amount"`
	Kind   Kind  `json:"kind"`
	// Balance is the balance after the posting, or negative if unknown.
	Balance int64 `json:"balance"`
	// Of is the sequence number of the withdrawal that a refund refunds.
	Of uint64 `json:"of,omitempty"`
	Origin
}

// Commented records a comment on an earlier posting. An empty text deletes the comment.
type Commented struct {
	Of   uint64 `json:"of"`
	Text string `json:"text,omitempty"`
}

func (Posted) event()    {}
func (Commented) event() {}

// Statement is the reply of an account.
type Statement struct {
	Balance int64 `json:"balance"`
	// Sequence is the number of events so far. Clients can use it to order replies.
	Sequence uint64 `json:"sequence"`
}

// Line is one transaction in an account's statement.
type Line struct {
	// Sequence is the posting's place in the account's history.
	Sequence uint64
	Posted
	Comment string
	Time    time.Time
}

// Account is the state of an account. The zero value is a new one.
type Account struct {
	Balance  int64  `json:"balance"`
	Sequence uint64 `json:"sequence"`
	// Refunded holds the sorted sequence numbers of the refunded withdrawals.
	Refunded []uint64 `json:"refunded,omitempty"`
}

// Apply returns the account after e.
func (a Account) Apply(e Event) Account {
	a.Sequence++
	if p, ok := e.(Posted); ok {
		a.Balance += p.Amount
		if p.Of != 0 {
			i, _ := slices.BinarySearch(a.Refunded, p.Of)
			a.Refunded = slices.Insert(slices.Clone(a.Refunded), i, p.Of)
		}
	}
	return a
}

// Deposit returns the posting for d, or a rejection.
func (a Account) Deposit(d Deposit) ([]Event, error) {
	switch {
	case d.Amount < 1 || d.Amount > MaxAmount:
		return nil, amountError(d.Amount)
	case d.Amount > MaxBalance-a.Balance:
		return nil, fmt.Errorf("%w: the account holds %d and may hold %d", ErrExcessBalance, a.Balance, MaxBalance)
	}
	return a.postingEvents(Posted{Amount: d.Amount, Kind: Deposited, Origin: d.Origin})
}

// Withdraw returns the posting for w, or a rejection.
func (a Account) Withdraw(w Withdraw) ([]Event, error) {
	switch {
	case w.Amount < 1 || w.Amount > MaxAmount:
		return nil, amountError(w.Amount)
	case w.Amount > a.Balance:
		return nil, fmt.Errorf("%w: the account holds %d, which is less than %d", ErrShortBalance, a.Balance, w.Amount)
	}
	return a.postingEvents(Posted{Amount: -w.Amount, Kind: Withdrawn, Origin: w.Origin})
}

// Refund returns the posting for r, or a rejection.
func (a Account) Refund(r Refund) ([]Event, error) {
	_, refunded := slices.BinarySearch(a.Refunded, r.Of)
	switch {
	case r.Amount < 1 || r.Amount > MaxAmount:
		return nil, amountError(r.Amount)
	case r.Of < 1 || r.Of > a.Sequence:
		return nil, fmt.Errorf("%w: the account has no line %d", ErrNoTransaction, r.Of)
	case refunded:
		return nil, fmt.Errorf("%w: the withdrawal of line %d", ErrRefunded, r.Of)
	case len(a.Refunded) >= MaxRefunds:
		return nil, fmt.Errorf("%w: %d withdrawals of the account were refunded", ErrRefunds, MaxRefunds)
	}
	return a.postingEvents(Posted{Amount: r.Amount, Kind: Refunded, Of: r.Of, Origin: r.Origin})
}

// Void returns no events. Its only effect is that the command ID is recorded.
func (a Account) Void(Void) ([]Event, error) { return nil, nil }

// Comment returns the event for c, or a rejection.
func (a Account) Comment(c Comment) ([]Event, error) {
	if c.Of < 1 || c.Of > a.Sequence {
		return nil, fmt.Errorf("%w: the account has no line %d", ErrNoTransaction, c.Of)
	}
	if c.Text != "" {
		if err := CheckComment(c.Text); err != nil {
			return nil, err
		}
	}
	return []Event{Commented(c)}, nil
}

// CheckComment returns ErrComment if text is not a valid comment.
func CheckComment(text string) error {
	switch {
	case text == "" || !utf8.ValidString(text) || utf8.RuneCountInString(text) > MaxComment:
		return fmt.Errorf("%w: it must have 1 to %d characters of UTF-8", ErrComment, MaxComment)
	}
	for _, r := range text {
		if unicode.IsControl(r) {
			return fmt.Errorf("%w: it has the control character %U", ErrComment, r)
		}
	}
	return nil
}

func (a Account) postingEvents(p Posted) ([]Event, error) {
	p.Balance = a.Balance + p.Amount
	return []Event{p}, nil
}

func amountError(amount int64) error {
	return fmt.Errorf("%w: %d is not in 1..%d", ErrAmount, amount, MaxAmount)
}

// Statement returns the reply to every command.
func (a Account) Statement() Statement { return Statement{Balance: a.Balance, Sequence: a.Sequence} }

// Answer handles the balance query.
func (a Account) Answer(GetBalance) (Statement, error) { return a.Statement(), nil }

package chaos

import "time"

// Statement is the state that an account reports.
type Statement struct {
	Balance int64 `json:"balance"`
	// Sequence counts the deposits that were executed.
	Sequence uint64 `json:"sequence"`
}

// Deposit is a client's record of one deposit, including all of its attempts.
type Deposit struct {
	Account string
	Key     string
	// Amount is unique among the deposits into an account, so that a change of the balance identifies its
	// deposit.
	Amount int64
	// Start is the start of the first attempt, and End is the end of the last one, on the history's clock.
	Start, End time.Duration
	// Acked reports whether the client received a reply. If so, Reply holds its value and Body its text.
	Acked bool
	Reply Reply
	Body  string
	// Repeats holds the bodies of the replies to requests that repeated the key after the first reply.
	Repeats []string
}

// Reply is the reply to a deposit.
type Reply struct {
	Statement

	AccountNo     string `json:"accountNo"`
	TransactionID string `json:"transactionId"`
}

// Read is a successful query of a balance.
type Read struct {
	Statement

	Account    string
	Start, End time.Duration
}

// History records all requests and replies of the clients. All accounts are initially empty.
type History struct {
	Deposits []Deposit
	Reads    []Read
	// Final holds the state of each account after all clients have stopped.
	Final map[string]Statement
}

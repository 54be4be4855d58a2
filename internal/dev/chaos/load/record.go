package load

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// Kind of a request.
type Kind string

// Kinds.
const (
	Deposit  Kind = "deposit"
	Withdraw Kind = "withdraw"
	Read     Kind = "read"
	Transfer Kind = "transfer"
)

// Class of an outcome: what whoever sent the request knows.
type Class string

// Classes.
const (
	// OK is a success.
	OK Class = "ok"
	// Refused is a refusal by the bank's own rules: an answer like any other.
	Refused Class = "refused"
	// Failed has certainly not run: there was no connection, or the answer says so.
	Failed Class = "failed"
	// Unknown may have run: there was no answer, or it says so.
	Unknown Class = "unknown"
)

// Record is one request as its client saw it. Times are since the beginning of the
// load, by the monotonic clock.
type Record struct {
	N       int    `json:"n"`
	Kind    Kind   `json:"kind"`
	Account string `json:"account"`
	// To is the account that a transfer goes to.
	To     string `json:"to,omitempty"`
	Amount int64  `json:"amount,omitempty"`
	// Key is the idempotency key; several records have the same when a request was
	// sent again.
	Key string `json:"key,omitempty"`
	// Due is when it was to be sent, Sent when it was, Done when the answer was there
	// or waited for no longer.
	Due  time.Duration `json:"due"`
	Sent time.Duration `json:"sent"`
	Done time.Duration `json:"done"`

	Class  Class `json:"class"`
	Status int   `json:"status,omitempty"`
	// Error is a short text for what is not OK.
	Error string `json:"error,omitempty"`
	// Sequence and Balance of the account, when the answer has them.
	Sequence uint64 `json:"sequence,omitempty"`
	Balance  int64  `json:"balance,omitempty"`
	// Body is the answer's text for requests with a key.
	Body string `json:"body,omitempty"`
	// By is the task that answered, or the address that was connected to.
	By string `json:"by,omitempty"`
	// KeepAlive says that the connection may be used again; Reused that it was.
	KeepAlive bool `json:"keep_alive,omitempty"`
	Reused    bool `json:"reused,omitempty"`
	// Again says that the key was sent before.
	Again bool `json:"again,omitempty"`
}

// Latency from when the request was to be sent.
func (r *Record) Latency() time.Duration { return r.Done - r.Due }

// Good reports whether the service did what it should: an answer of the bank, even
// a refusal.
func (r *Record) Good() bool { return r.Class == OK || r.Class == Refused }

// Write writes records as JSON, one per line.
func Write(w io.Writer, records []Record) error {
	b := bufio.NewWriterSize(w, 1<<20)
	out := json.NewEncoder(b)
	for i := range records {
		if err := out.Encode(&records[i]); err != nil {
			return fmt.Errorf("load: writing records: %w", err)
		}
	}
	return b.Flush()
}

// ReadRecords reads what Write wrote.
func ReadRecords(r io.Reader) ([]Record, error) {
	in := json.NewDecoder(bufio.NewReaderSize(r, 1<<20))
	var all []Record
	for {
		var one Record
		err := in.Decode(&one)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, fmt.Errorf("load: record %d: %w", len(all)+1, err)
		}
		all = append(all, one)
	}
}

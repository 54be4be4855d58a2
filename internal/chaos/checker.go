package chaos

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfast-go/holdfast/internal/chaos/internal/explain"
)

// Rule identifies a guarantee that a history can violate.
type Rule string

// The rules that [History.Check] verifies.
const (
	// OneReply requires that all replies for an idempotency key are equal, and contain that key.
	OneReply Rule = "one reply"
	// OneHistory requires that a single sequence of balances explains all replies and reads of an account.
	OneHistory Rule = "one history"
	// NothingLost requires that every acknowledged deposit is in its account.
	NothingLost Rule = "nothing lost"
	// OnceOnly requires that only deposits that were sent are executed, each at most once.
	OnceOnly Rule = "once only"
	// RealTime requires that a request sees all operations that were acknowledged before it started.
	RealTime Rule = "real time"
	// Decidable requires that the history is complete and small enough to be checked.
	Decidable Rule = "decidable"
)

// Violation describes how a history breaks a rule.
type Violation struct {
	Rule    Rule
	Account string
	Text    string
}

// String implements fmt.Stringer.
func (v Violation) String() string {
	return fmt.Sprintf("account %s: %s: %s", v.Account, v.Rule, v.Text)
}

// searchFor bounds the search for an order of what was done to one account.
const searchFor = 20 * time.Second

// Check returns the violations in the history, sorted by account.
//
// Deprecated: package check finds more, and also reads the store.
func (h History) Check() []Violation {
	accounts := map[string]*account{}
	of := func(name string) *account {
		if accounts[name] == nil {
			accounts[name] = &account{name: name, keys: map[string]bool{}}
		}
		return accounts[name]
	}
	for _, d := range h.Deposits {
		of(d.Account).addDeposit(d)
	}

	for _, r := range h.Reads {
		of(r.Account).addRead(r.Statement, r.Start, r.End)
	}
	for name := range h.Final {
		of(name)
	}

	var found []Violation
	for _, name := range slices.Sorted(maps.Keys(accounts)) {
		a := accounts[name]
		if final, ok := h.Final[name]; ok {
			a.checkFinal(final)
		} else {
			a.report(Decidable, "its final balance is unknown")
		}
		found = append(found, a.found...)
	}
	return found
}

// account is the part of a history that is about one account.
type account struct {
	name string
	keys map[string]bool
	// acked and sent are what all deposits come to.
	acked, sent Statement
	operations  []explain.Operation
	found       []Violation
}

func (a *account) report(rule Rule, format string, args ...any) {
	a.found = append(a.found, Violation{rule, a.name, fmt.Sprintf(format, args...)})
}

func (s *Statement) add(d Deposit) {
	s.Balance += d.Amount
	s.Sequence++
}

func (a *account) addDeposit(d Deposit) {
	if a.keys[d.Key] || d.Amount <= 0 {
		a.report(Decidable, "deposit %s of %d: the key must be unique, the amount positive", d.Key, d.Amount)
	}
	a.keys[d.Key] = true
	a.sent.add(d)
	o := explain.Operation{Call: d.Start, Return: explain.Never, Delta: d.Amount}
	if d.Acked {
		a.acked.add(d)
		o.Return, o.Seq, o.Balance = d.End, d.Reply.Sequence, d.Reply.Balance
		if d.Reply.TransactionID != d.Key || d.Reply.AccountNo != a.name {
			a.report(OneReply, "deposit %s got the reply %q", d.Key, d.Body)
		}
	}

	a.operations = append(a.operations, o)
	for _, again := range d.Repeats {
		if again != d.Body {
			a.report(OneReply, "deposit %s got the reply %q, but its repetition got %q", d.Key, d.Body, again)
		}
	}
}

func (a *account) addRead(s Statement, start, end time.Duration) {
	a.operations = append(a.operations, explain.Operation{Call: start, Return: end, Seq: s.Sequence, Balance: s.Balance})
}

// checkFinal checks the account as a whole: its final balance, and whether there is an order of
// all operations that explains every answer.
func (a *account) checkFinal(final Statement) {
	if final.Balance < a.acked.Balance || final.Sequence < a.acked.Sequence {
		a.report(NothingLost, "it ends with %d after %d deposits, but %d in %d deposits were acknowledged", final.Balance, final.Sequence, a.acked.Balance, a.acked.Sequence)
	}
	if final.Balance > a.sent.Balance || final.Sequence > a.sent.Sequence {
		a.report(OnceOnly, "it ends with %d after %d deposits, but only %d in %d deposits were sent", final.Balance, final.Sequence, a.sent.Balance, a.sent.Sequence)
	}

	a.addRead(final, explain.Never-1, explain.Never-1)
	switch explain.Search(a.operations, math.MaxInt64, searchFor) {
	case porcupine.Ok:
		return
	case porcupine.Unknown:
		a.report(Decidable, "no order of its %d operations was found within %v", len(a.operations), searchFor)
		return
	case porcupine.Illegal:
	}

	for i := range a.operations { // as if all had been under way at the same time
		a.operations[i].Call = 0
		a.operations[i].Return = max(a.operations[i].Return, explain.Never-1)
	}
	if explain.Search(a.operations, math.MaxInt64, searchFor) == porcupine.Ok {
		a.report(RealTime, "a reply misses an operation that was acknowledged before its request was sent")
	} else {
		a.report(OneHistory, "no order of its %d operations explains all replies", len(a.operations))
	}
}

// Package explain checks that a bank account is linearizable. It searches for an order of the account's
// operations that is consistent with every response.
package explain

import (
	"math"
	"time"

	"github.com/anishathalye/porcupine"
)

// Never is the end of what was not answered: it may take effect at any time after its
// beginning, or not at all.
const Never = time.Duration(math.MaxInt64)

// Operation is a command, or a read, as its client saw it.
type Operation struct {
	// Call is when it was sent, and Return when the answer was there, or Never.
	Call, Return time.Duration
	// Delta that the balance changes by; 0 for a read.
	Delta int64
	Refusal
	// Seq counts the commands that have run, and Balance is what they have left: after this
	// one, as its answer says.
	Seq     uint64
	Balance int64
}

// Refusal of a command that has not run.
type Refusal uint8

// Refusals.
const (
	// None: it has run, or was not answered.
	None Refusal = iota
	// Money: the balance would have been below zero, or too high.
	Money
	// Other reasons are always true.
	Other
)

// state of an account.
type state struct {
	seq     uint64
	balance int64
}

// Search looks for an order, with balances from 0 to most, and gives up after budget.
func Search(all []Operation, most int64, budget time.Duration) porcupine.CheckResult {
	answered := map[uint64]bool{} // by sequence: no other command can have had it
	for _, o := range all {
		if o.Delta != 0 && o.Refusal == None && o.Return != Never {
			answered[o.Seq] = true
		}
	}

	model := porcupine.Model{
		Init: func() any { return state{} },
		Step: func(s, i, _ any) (bool, any) {
			at, o := s.(state), i.(Operation) //nolint:errcheck,forcetypeassert // the types are those of below
			next := at
			if o.Delta != 0 {
				next = state{at.seq + 1, at.balance + o.Delta}
			}
			allowed := next.balance >= 0 && next.balance <= most
			switch {
			case o.Refusal == Money:
				return !allowed, at
			case o.Refusal == Other, o.Return == Never && !allowed:
				return true, at
			case o.Return == Never:
				return !answered[next.seq], next
			}
			return allowed && next == state{o.Seq, o.Balance}, next
		},
	}
	var history []porcupine.Operation
	for i, o := range all {
		history = append(history, porcupine.Operation{ClientId: i, Input: o, Call: int64(o.Call), Return: int64(o.Return)})
	}
	return porcupine.CheckOperationsTimeout(model, history, budget)
}

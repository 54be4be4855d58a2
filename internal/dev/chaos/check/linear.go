package check

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/internal/explain"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// Bounds within which the search of [Linear] ends soon: it is about the beginning of an
// account's history that is within them.
const (
	// MaxSearched is the most operations of an account.
	MaxSearched = 3000
	// MaxUnanswered is the share of them without an answer, one in this many.
	MaxUnanswered = 100
)

// Searched says what Linear did.
type Searched struct {
	Accounts   int `json:"accounts"`
	Operations int `json:"operations"`
	// Undecided accounts took too long, of Cut ones the beginning was searched only.
	Undecided int `json:"undecided"`
	Cut       int `json:"cut"`
}

// Linear searches for each of some accounts an order of all operations that the
// bank's rules explain, as an independent check that does not know the histories.
// It takes accounts without transfers, at most so many, those first of which it can
// search the most operations, and spends at most budget on each.
func Linear(records []load.Record, accounts int, budget time.Duration) ([]Violation, Searched) {
	var f findings
	all := operations(records, &findings{}) // Ledger reports what is found here
	omitTransfers(all, records)
	type sample struct {
		name       string
		operations []explain.Operation
		cut        bool
	}
	var samples []sample
	for _, name := range slices.Sorted(maps.Keys(all)) {
		whole := history(all[name])
		if part := searchablePrefix(whole); len(part) > 0 {
			samples = append(samples, sample{name, part, len(part) < len(whole)})
		}
	}

	slices.SortStableFunc(samples, func(a, b sample) int { return len(b.operations) - len(a.operations) })
	var done Searched
	for _, s := range samples[:min(accounts, len(samples))] {
		done.Accounts++
		done.Operations += len(s.operations)
		if s.cut {
			done.Cut++
		}
		switch explain.Search(s.operations, MaxBalance, budget) {
		case porcupine.Illegal:
			f.report(Linearizable, "account "+s.name, "no order of its first %d operations explains all replies", len(s.operations))
		case porcupine.Unknown:
			done.Undecided++
		case porcupine.Ok:
		}
	}
	return f.result(), done
}

// searchablePrefix returns the operations up to the latest moment at which they are within
// the bounds. Writes that are under way at that moment have no answer in it, and reads
// are left out.
func searchablePrefix(all []explain.Operation) []explain.Operation {
	end, unanswered := 0, 0
	for i, o := range all[:min(len(all), MaxSearched)] {
		if o.Return == explain.Never {
			unanswered++
		}
		if unanswered*MaxUnanswered <= max(i+1, MaxUnanswered) {
			end = i + 1
		}
	}

	if end == len(all) {
		return all
	}
	var part []explain.Operation
	for _, o := range all[:end] {
		switch {
		case o.Return < all[end].Call:
			part = append(part, o)
		case o.Delta != 0:
			part = append(part, explain.Operation{Call: o.Call, Return: explain.Never, Delta: o.Delta})
		}
	}
	return part
}

// history returns operations for the search, in the order of their beginnings.
func history(all []operation) []explain.Operation {
	var found []explain.Operation
	for _, o := range all {
		if o.notRun {
			continue
		}
		one := explain.Operation{Call: o.call, Return: o.ret, Delta: o.delta, Seq: o.seq, Balance: o.balance}
		switch {
		case strings.Contains(o.refused, "short-balance"), strings.Contains(o.refused, "excess-balance"):
			one.Refusal = explain.Money
		case o.refused != "":
			one.Refusal = explain.Other
		}
		found = append(found, one)
	}
	slices.SortStableFunc(found, func(a, b explain.Operation) int { return cmp.Compare(a.Call, b.Call) })
	return found
}

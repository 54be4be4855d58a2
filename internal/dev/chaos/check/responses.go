package check

import (
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/internal/explain"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// maxUndecided is the number of searches that may time out before [Responses] skips the remaining accounts.
const maxUndecided = 5

// Responses checks a run whose store cannot be read, instead of [Ledger] and [Linear]. It compares the responses to
// each key, and searches the whole history of every account for a valid order, for at most budget each. For accounts
// with transfers, it checks the final balance instead. Accounts that it cannot check are reported under the rule [Seen].
func Responses(records []load.Record, budget time.Duration) ([]Violation, Searched) {
	var f findings
	all := operations(records, &f)
	unread := checkBalances(all, records, &f)
	omitTransfers(all, records)

	var done Searched
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if done.Undecided == maxUndecided {
			break
		}

		whole := history(all[name])
		done.Accounts++
		done.Operations += len(whole)
		switch explain.Search(whole, MaxBalance, budget) {
		case porcupine.Illegal:
			f.report(Linearizable, "account "+name, "no order of its %d operations explains all replies", len(whole))
		case porcupine.Unknown:
			done.Undecided++
		case porcupine.Ok:
		}
	}

	if unchecked := unread + len(all) - done.Accounts + done.Undecided; unchecked > 0 {
		f.report(Seen, "data", "%d accounts cannot be checked without the store", unchecked)
	}
	return f.result(), done
}

// omitTransfers removes the accounts that took part in transfers, whose responses do not explain their balances.
func omitTransfers(all map[string][]operation, records []load.Record) {
	for i := range records {
		if records[i].Kind == load.Transfer {
			delete(all, records[i].Account)
			delete(all, records[i].To)
		}
	}
}

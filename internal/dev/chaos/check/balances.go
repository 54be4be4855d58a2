package check

import (
	"maps"
	"net/http"
	"slices"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// balanceRange contains the balances that the responses allow.
type balanceRange struct{ low, high int64 }

// addChange adds an amount that has certainly or possibly been booked.
func (b balanceRange) addChange(amount int64, isCertain bool) balanceRange {
	if isCertain {
		return balanceRange{b.low + amount, b.high + amount}
	}
	return balanceRange{b.low + min(amount, 0), b.high + max(amount, 0)}
}

// checkBalances compares the final balance of each account that took part in a transfer with the sum of its changes.
// It returns the number of those accounts that were not read after their last change.
func checkBalances(all map[string][]operation, records []load.Record, f *findings) (unread int) {
	ranges := sumTransfers(records)
	lastRead, lastWrite := map[string]load.Record{}, map[string]load.Record{}
	for _, r := range records {
		if r.Kind == load.Read && r.Class == load.OK && r.Sent >= lastRead[r.Account].Sent {
			lastRead[r.Account] = r
		}
		for _, account := range []string{r.Account, r.To} {
			if r.Kind != load.Read && r.Done >= lastWrite[account].Done {
				lastWrite[account] = r
			}
		}
	}

	for _, account := range slices.Sorted(maps.Keys(ranges)) {
		want := ranges[account]
		for _, o := range all[account] {
			if o.refused == "" && !o.notRun {
				want = want.addChange(o.delta, o.acked)
			}
		}

		if read, ok := lastRead[account]; !ok || read.Sent < lastWrite[account].Done {
			unread++
		} else if read.Balance < want.low || read.Balance > want.high {
			f.report(MoneyConserved, "account "+account, "its final balance is %d, but the responses allow only %d to %d", read.Balance, want.low, want.high)
		}
	}
	return unread
}

// sumTransfers returns the effect of all transfers on each of their accounts.
func sumTransfers(records []load.Record) map[string]balanceRange {
	attempts := map[string][]load.Record{}
	for _, r := range records {
		if r.Kind == load.Transfer {
			attempts[r.Key] = append(attempts[r.Key], r)
		}
	}

	ranges := map[string]balanceRange{}
	for _, all := range attempts {
		arrived := slices.ContainsFunc(all, func(r load.Record) bool { return r.Class == load.OK && r.Status != http.StatusAccepted })
		mayHaveRun := slices.ContainsFunc(all, func(r load.Record) bool { return r.Class == load.OK || r.Class == load.Unknown })

		r := all[0]
		if !mayHaveRun {
			r.Amount = 0
		}
		ranges[r.Account] = ranges[r.Account].addChange(-r.Amount, arrived)
		ranges[r.To] = ranges[r.To].addChange(r.Amount, arrived)
	}
	return ranges
}

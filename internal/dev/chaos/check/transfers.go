package check

import (
	"maps"
	"net/http"
	"slices"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// Transfers checks that transfers have neither created nor destroyed money. The histories must have been read after all
// transfers have finished.
//
// Each transfer must have either no postings, or one withdrawal together with one deposit or refund. An acknowledged
// transfer must be present, and one that was rejected or has not run must have moved nothing. The sum of all balances
// must equal the net deposits.
func Transfers(records []load.Record, histories Histories) []Violation {
	var f findings
	type posting struct {
		account string
		Entry
	}
	moved := map[string][]posting{}
	var held, paid int64
	for account, entries := range histories {
		for _, e := range entries {
			held += e.Amount
			if e.Remittance == "" {
				paid += e.Amount
			} else {
				moved[e.Remittance] = append(moved[e.Remittance], posting{account, e})
			}
		}
	}

	asked := map[string][]*load.Record{}
	for i := range records {
		if r := &records[i]; r.Kind == load.Transfer {
			asked[r.Key] = append(asked[r.Key], r)
		}
	}

	for id := range moved {
		if asked[id] == nil {
			f.report(OnceOnly, "remittance "+id, "it has %d postings, but was never requested", len(moved[id]))
		}
	}

	for _, id := range slices.Sorted(maps.Keys(asked)) {
		r, about := asked[id][0], "remittance "+id
		var taken, given, back int
		for _, p := range moved[id] {
			switch {
			case p.account == r.Account && p.Amount == -r.Amount:
				taken++
			case p.account == r.To && p.Amount == r.Amount:
				given++
			case p.account == r.Account && p.Amount == r.Amount:
				back++
			default:
				f.report(MoneyConserved, about, "it moved %d on account %s, but its request was to move %d from %s to %s", p.Amount, p.account, r.Amount, r.Account, r.To)
			}
		}

		whole := taken == 1 && given+back == 1
		if !whole && taken+given+back != 0 {
			f.report(MoneyConserved, about, "%d was withdrawn %d times, deposited %d times and refunded %d times", r.Amount, taken, given, back)
		}
		checkTransferOutcome(about, asked[id], given == 1 && back == 0, taken+given+back > 0, &f)
	}

	if held != paid {
		f.report(MoneyConserved, "all", "all accounts hold %d, but the net deposits are %d", held, paid)
	}
	return f.result()
}

// checkTransferOutcome compares the outcome of a transfer with the responses that its clients received.
func checkTransferOutcome(about string, attempts []*load.Record, arrived, touched bool, f *findings) {
	notRun := true
	for _, r := range attempts {
		notRun = notRun && r.Class == load.Failed
		switch {
		case r.Class == load.OK && r.Status == http.StatusAccepted:
			// It goes on after the answer, and may yet be given back.
		case r.Class == load.OK && !arrived:
			f.report(NothingLost, about, "it was acknowledged, but the money has not arrived")
		case r.Class == load.Refused && arrived:
			f.report(Truthful, about, "it was rejected (%s), but the money has arrived", r.Error)
		}
	}
	if notRun && touched {
		f.report(Truthful, about, "it was reported as not run, but has postings")
	}
}

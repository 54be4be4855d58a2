package check

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// never is the end of what was not answered.
const never = time.Duration(math.MaxInt64)

// operation is all attempts at one command, or one read.
type operation struct {
	name    string // key, or number of a read
	account string
	kind    load.Kind
	// delta that the balance changes by.
	delta int64
	// call is when the first attempt was sent that may have run, and ret when the
	// first answer was there.
	call, ret time.Duration
	// acked: it has run, with this place and balance.
	acked   bool
	seq     uint64
	balance int64
	// refused by the bank's rules, in this way.
	refused string
	// notRun: every attempt is known not to have run.
	notRun bool
}

// operations returns what the records are about, by account, and reports keys that
// were answered in two ways.
func operations(records []load.Record, f *findings) map[string][]operation {
	all := map[string][]operation{}
	type keyed struct{ account, key string }
	groups := map[keyed][]*load.Record{}
	for i := range records {
		r := &records[i]
		switch r.Kind {
		case load.Transfer:
		case load.Read:
			if r.Class == load.OK {
				all[r.Account] = append(all[r.Account], operation{
					name: "read " + strconv.Itoa(r.N), account: r.Account, kind: r.Kind, call: r.Sent, ret: r.Done, acked: true, seq: r.Sequence, balance: r.Balance,
				})
			}
		case load.Deposit, load.Withdraw:
			k := keyed{r.Account, r.Key}
			groups[k] = append(groups[k], r)
		}
	}

	for _, k := range slices.SortedFunc(maps.Keys(groups), func(a, b keyed) int {
		return cmp.Or(cmp.Compare(a.account, b.account), cmp.Compare(a.key, b.key))
	}) {
		all[k.account] = append(all[k.account], mergeAttempts(k.key, groups[k], f))
	}
	return all
}

// mergeAttempts makes one operation of all attempts under a key.
func mergeAttempts(key string, attempts []*load.Record, f *findings) operation {
	first := attempts[0]
	o := operation{name: key, account: first.Account, kind: first.Kind, delta: first.Amount, call: never, ret: never, notRun: true}
	if first.Kind == load.Withdraw {
		o.delta = -first.Amount
	}

	answer := ""
	for _, r := range attempts {
		if r.Class != load.Failed {
			o.notRun = false
			o.call = min(o.call, r.Sent)
		}
		if !r.Good() {
			continue
		}

		switch {
		case answer == "":
			answer = r.Body
		case answer != r.Body:
			f.report(Idempotent, "account "+o.account, "key %s got the different replies %q and %q", key, answer, r.Body)
		}

		o.ret = min(o.ret, r.Done)
		if r.Class == load.OK {
			o.acked, o.seq, o.balance = true, r.Sequence, r.Balance
		} else {
			o.refused = r.Error
		}
	}
	return o
}

package check

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// MaxBalance is the most that an account of the bank can hold.
const MaxBalance = 10_000_000

// Ledger checks what clients saw against what the store has in the end, account by
// account. The history says the order, so that nothing is searched: the time is
// n log n, whatever the number of requests without an answer.
func Ledger(records []load.Record, histories Histories) []Violation {
	var f findings
	all := operations(records, &f)
	names := map[string]bool{}
	for a := range all {
		names[a] = true
	}
	for a := range histories {
		names[a] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		a := account{name: "account " + name, operations: all[name], history: histories[name], f: &f}
		a.check()
	}
	return f.result()
}

// account is what the ledger knows of one.
type account struct {
	name       string
	operations []operation
	history    []Entry
	f          *findings

	at       map[string]uint64 // place of a key in the history
	balances []int64           // after each place
}

// placed is an operation with its place in the history.
type placed struct {
	name      string
	seq       uint64
	read      bool
	call, ret time.Duration
}

func (a *account) check() {
	if !a.readHistory() {
		return
	}
	sent := map[string]bool{}
	var all []placed
	for i := range a.operations {
		o := &a.operations[i]
		sent[o.name] = true
		if p, ok := a.locateOperation(o); ok {
			all = append(all, p)
		}
	}

	for _, e := range a.history {
		if !sent[e.Key] && e.Remittance == "" && !e.Silent {
			a.f.report(OnceOnly, a.name, "sequence %d has the key %q, which was never sent", e.Seq, e.Key)
		}
	}
	a.checkOrder(all)
	a.checkRejections(all)
}

// readHistory sums the history up, and reports whether it can be used.
func (a *account) readHistory() bool {
	a.at, a.balances = make(map[string]uint64, len(a.history)), make([]int64, len(a.history)+1)
	for i, e := range a.history {
		if e.Seq != uint64(i)+1 {
			a.f.report(OneHistory, a.name, "the history has sequence %d at position %d", e.Seq, i+1)
			return false
		}
		if before, twice := a.at[e.Key]; twice && e.Key != "" {
			a.f.report(OnceOnly, a.name, "key %s is in the history twice, at %d and %d", e.Key, before, e.Seq)
		}
		a.at[e.Key] = e.Seq
		b := a.balances[i] + e.Amount
		if b < 0 || (b > MaxBalance && e.Remittance == "") {
			a.f.report(OneHistory, a.name, "the balance is %d at sequence %d", b, e.Seq)
		}
		a.balances[i+1] = b
	}
	return true
}

// locateOperation finds the operation in the history, and compares.
func (a *account) locateOperation(o *operation) (placed, bool) {
	p := placed{name: o.name, read: o.kind == load.Read, call: o.call, ret: o.ret}
	if p.read {
		p.seq = o.seq
		if o.seq >= uint64(len(a.balances)) || a.balances[o.seq] != o.balance {
			a.f.report(OneHistory, a.name, "%s found balance %d at sequence %d, which is not in the history of %d events", o.name, o.balance, o.seq, len(a.history))
			return p, false
		}
		return p, true
	}

	seq, applied := a.at[o.name]
	p.seq = seq
	switch {
	case !applied && o.acked:
		a.f.report(NothingLost, a.name, "key %s was acknowledged at sequence %d and is not in the history", o.name, o.seq)
		return p, false
	case !applied:
		return p, false
	case o.refused != "":
		a.f.report(Truthful, a.name, "key %s was refused (%s) and is in the history at %d", o.name, o.refused, seq)
	case o.notRun:
		a.f.report(Truthful, a.name, "key %s was reported as not run, but is in the history at %d", o.name, seq)
		return p, false // it has no time
	case o.acked && (seq != o.seq || a.balances[seq] != o.balance):
		a.f.report(OneHistory, a.name, "key %s was acknowledged with balance %d at sequence %d; the history has it with %d at %d", o.name, o.balance, o.seq, a.balances[seq], seq)
	}

	if e := a.history[seq-1]; e.Amount != o.delta {
		a.f.report(OnceOnly, a.name, "key %s moved %d, but its request was for %d", o.name, e.Amount, o.delta)
	}
	return p, true
}

// checkOrder reports operations that are sequenced before an operation that had already returned when they were sent.
func (a *account) checkOrder(all []placed) {
	type moment struct {
		at     time.Duration
		answer bool
		*placed
	}
	moments := make([]moment, 0, 2*len(all))
	for i := range all {
		moments = append(moments, moment{all[i].call, false, &all[i]})
		if all[i].ret != never {
			moments = append(moments, moment{all[i].ret, true, &all[i]})
		}
	}

	slices.SortFunc(moments, func(m, n moment) int {
		if c := cmp.Compare(m.at, n.at); c != 0 || m.answer == n.answer {
			return c
		}
		if m.answer { // at the same time: not after it
			return 1
		}
		return -1
	})
	var last placed // of those that were answered, the one with the highest place
	for _, m := range moments {
		switch {
		case m.answer && m.seq > last.seq:
			last = *m.placed
		case !m.answer && (m.seq < last.seq || (!m.read && m.seq == last.seq && last.seq > 0)):
			// A read may share its sequence number with an acknowledged operation, but a write needs a higher one.
			a.f.report(RealTime, a.name, "%s has sequence %d and was sent at %v, after %s with %d had been acknowledged at %v", m.name, m.seq, m.call, last.name, last.seq, last.ret)
		}
	}
}

// checkRejections reports the rejections that no state of the account between the request and its response justifies.
func (a *account) checkRejections(all []placed) {
	byRet, byCall := slices.Clone(all), slices.Clone(all)
	slices.SortFunc(byRet, func(p, q placed) int { return cmp.Compare(p.ret, q.ret) })
	slices.SortFunc(byCall, func(p, q placed) int { return cmp.Compare(p.call, q.call) })
	highest := make([]uint64, len(all)+1) // of the first that were answered
	for i, p := range byRet {
		highest[i+1] = max(highest[i], p.seq)
	}

	lowest := make([]uint64, len(all)+1) // that a later one left the account at
	lowest[len(all)] = uint64(len(a.history))
	for i := len(all) - 1; i >= 0; i-- {
		before := byCall[i].seq
		if !byCall[i].read {
			before--
		}
		lowest[i] = min(lowest[i+1], before)
	}

	for i := range a.operations {
		o := &a.operations[i]
		if (o.refused != "400 short-balance" && o.refused != "409 short-balance" && o.refused != "422 short-balance") || o.kind != load.Withdraw {
			continue
		}
		n, _ := slices.BinarySearchFunc(byRet, o.call, func(p placed, at time.Duration) int { return cmp.Compare(p.ret, at) })
		m, _ := slices.BinarySearchFunc(byCall, o.ret+1, func(p placed, at time.Duration) int { return cmp.Compare(p.call, at) })
		from, to := highest[n], lowest[m]
		right := from > to // there is a violation of the order already
		for seq := from; seq <= to && !right; seq++ {
			right = a.balances[seq] < -o.delta
		}
		if !right {
			a.f.report(Truthful, a.name, "key %s could not withdraw %d, although the balance was sufficient from sequence %d to %d", o.name, -o.delta, from, to)
		}
	}
}

package check

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// run is what clients of a sound bank saw, with concurrent requests, some of which
// are not answered, refused, said not to have run, and sent again.
type run struct {
	records   []load.Record
	histories Histories
}

// sound makes a run of n requests to some accounts. Each takes effect at a time
// between question and answer.
func sound(seed uint64, n, accounts int) *run {
	random := rand.New(rand.NewPCG(seed, 1))
	type pending struct {
		load.Record
		effect time.Duration
		runs   bool
	}
	var all []pending
	for i := range n {
		sent := time.Duration(i)*time.Millisecond + time.Duration(random.Int64N(int64(time.Millisecond)))
		took := time.Duration(random.Int64N(int64(12 * time.Millisecond)))
		r := load.Record{N: i, Account: strconv.Itoa(random.IntN(accounts)), Due: sent, Sent: sent, Done: sent + took + 1, Class: load.OK, Amount: 1 + random.Int64N(100)}
		switch x := random.IntN(10); {
		case x < 3:
			r.Kind, r.Amount = load.Read, 0
		case x < 7:
			r.Kind = load.Deposit
		default:
			r.Kind = load.Withdraw
		}

		if r.Kind != load.Read {
			r.Key = fmt.Sprintf("k%d", i)
		}
		p := pending{Record: r, effect: sent + time.Duration(random.Int64N(int64(took)+1)), runs: true}
		switch random.IntN(250) {
		case 0:
			p.Class, p.runs = load.Unknown, random.IntN(2) == 0
		case 1:
			p.Class, p.runs = load.Failed, false
		}
		all = append(all, p)
	}

	slices.SortStableFunc(all, func(a, b pending) int { return int(a.effect - b.effect) })
	out := &run{histories: Histories{}}
	balances := map[string]int64{}
	for _, p := range all {
		if p.runs {
			delta := p.Amount
			if p.Kind == load.Withdraw {
				delta = -delta
			}
			switch {
			case balances[p.Account]+delta < 0:
				if p.Class == load.OK {
					p.Class, p.Error = load.Refused, "400 short-balance"
				}
			case p.Kind != load.Read:
				balances[p.Account] += delta
				history := out.histories[p.Account]
				out.histories[p.Account] = append(history, Entry{Seq: uint64(len(history)) + 1, Key: p.Key, Amount: delta})
			}

			if p.Class == load.OK {
				p.Sequence, p.Balance = uint64(len(out.histories[p.Account])), balances[p.Account]
			}
		}

		if p.Key != "" && (p.Class == load.OK || p.Class == load.Refused) {
			p.Body = fmt.Sprintf("%s %d %d", p.Class, p.Sequence, p.Balance)
		}
		out.records = append(out.records, p.Record)
		if p.Key != "" && p.Body != "" && random.IntN(40) == 0 { // its answer, once more
			again := p.Record
			again.Sent += 50 * time.Millisecond
			again.Done += 60 * time.Millisecond
			again.Again = true
			out.records = append(out.records, again)
		}
	}
	return out
}

// at returns the index of the n-th record that fits.
func (r *run) at(t *testing.T, n int, fits func(*load.Record) bool) int {
	t.Helper()
	for i := range r.records {
		if fits(&r.records[i]) {
			if n == 0 {
				return i
			}
			n--
		}
	}
	t.Fatal("the run has no such record")
	return 0
}

// renumber closes gaps after an entry was taken out.
func renumber(history []Entry) []Entry {
	for i := range history {
		history[i].Seq = uint64(i) + 1
	}
	return history
}

func acked(kind load.Kind) func(*load.Record) bool {
	return func(r *load.Record) bool { return r.Kind == kind && r.Class == load.OK && !r.Again && r.Sequence > 20 }
}

// balance of an account after a place of its history.
func (r *run) balance(account string, seq uint64) int64 {
	b := int64(0)
	for _, e := range r.histories[account][:seq] {
		b += e.Amount
	}
	return b
}

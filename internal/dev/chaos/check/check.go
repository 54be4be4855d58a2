package check

import (
	"fmt"
	"maps"
	"slices"
)

// Rule names what a violation is against.
type Rule string

// Rules.
const (
	// NothingLost: what was acknowledged is in the account's history.
	NothingLost Rule = "nothing lost"
	// OnceOnly: nothing is in it twice, and nothing that nobody sent.
	OnceOnly Rule = "once only"
	// Truthful: what was refused, or said not to have run, is not in it, and a refusal
	// was right at some time between question and answer.
	Truthful Rule = "truthful"
	// OneHistory: every answer is a place in the one history, with its balance.
	OneHistory Rule = "one history"
	// RealTime: what begins after an answer sees what was answered.
	RealTime Rule = "real time"
	// Linearizable: a search finds an order that explains all answers.
	Linearizable Rule = "linearizable"
	// Idempotent: a key is answered the same every time.
	Idempotent Rule = "idempotent"
	// MoneyConserved: transfers neither make nor destroy money.
	MoneyConserved Rule = "money conserved"
	// OneOwner: no entity has two owners at a time.
	OneOwner Rule = "one owner"
	// NoneFailed: no request fails while tasks stop and start in order.
	NoneFailed Rule = "none failed"
	// NoneExited: no healthy node exits while log output is blocked.
	NoneExited Rule = "none exited"
	// Named: the service says what is wrong, and nothing that is not.
	Named Rule = "named"
	// Seen: the run has produced enough evidence. Without it, a run is incomplete rather than failed.
	Seen Rule = "seen"
)

// Violation is one thing that is wrong.
type Violation struct {
	Rule Rule `json:"rule"`
	// About is an account, an entity or a fault.
	About string `json:"about"`
	Text  string `json:"text"`
}

// String implements fmt.Stringer.
func (v Violation) String() string { return fmt.Sprintf("%s: %s: %s", v.Rule, v.About, v.Text) }

// Entry is one posting in the history of an account.
type Entry struct {
	// Seq is its place, from 1.
	Seq uint64 `json:"seq"`
	// Key of the command that caused it.
	Key string `json:"key"`
	// Amount that the balance changed by.
	Amount int64 `json:"amount"`
	// Remittance that it belongs to, if any.
	Remittance string `json:"remittance,omitempty"`
	// Silent says that it is not a posting: a comment, for example.
	Silent bool `json:"silent,omitempty"`
}

// Histories are those of all accounts, by number, as the store has them in the end.
type Histories map[string][]Entry

// maxEach bounds the violations of one rule that are listed.
const maxEach = 20

// findings collects violations; of each rule the first few.
type findings struct {
	all   []Violation
	count map[Rule]int
}

func (f *findings) report(rule Rule, about, format string, args ...any) {
	if f.count == nil {
		f.count = map[Rule]int{}
	}
	f.count[rule]++
	if f.count[rule] <= maxEach {
		f.all = append(f.all, Violation{rule, about, fmt.Sprintf(format, args...)})
	}
}

// result is what was found, with a word on what is not listed.
func (f *findings) result() []Violation {
	for _, rule := range slices.Sorted(maps.Keys(f.count)) {
		if more := f.count[rule] - maxEach; more > 0 {
			f.all = append(f.all, Violation{rule, "all", fmt.Sprintf("and %d more", more)})
		}
	}
	return f.all
}

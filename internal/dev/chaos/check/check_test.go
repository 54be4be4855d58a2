package check

import (
	"bufio"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/internal/explain"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/owners"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

func rulesOf(found []Violation) []Rule {
	var rules []Rule
	for _, v := range found {
		if !slices.Contains(rules, v.Rule) {
			rules = append(rules, v.Rule)
		}
	}
	return rules
}

func TestCorrectRunHasNoViolations(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(slowtest.Size(3, 20)) {
		r := sound(seed, 4000, 4)
		found := Ledger(r.records, r.histories)
		linear, done := Linear(r.records, 4, waittest.Limit(t))
		found = append(found, linear...)
		found = append(found, Enough(r.records)...)
		found = append(found, Transfers(r.records, r.histories)...)
		for _, v := range found {
			t.Errorf("seed %d: %v", seed, v)
		}
		if done.Accounts < 2 || done.Undecided > 0 {
			t.Errorf("seed %d: got %+v, want most of four accounts searched", seed, done)
		}
	}
}

// One bug each in a sound run.
func TestLedgerFindsEveryBug(t *testing.T) {
	slowtest.Skip(t)
	tests := []struct {
		name string
		want Rule
		bug  func(t *testing.T, r *run)
	}{
		{"an acknowledged write is lost", NothingLost, func(t *testing.T, r *run) {
			w := r.records[r.at(t, 5, acked(load.Deposit))]
			r.histories[w.Account] = renumber(slices.DeleteFunc(r.histories[w.Account], func(e Entry) bool { return e.Key == w.Key }))
		}},
		{"the end of a history is lost", NothingLost, func(t *testing.T, r *run) {
			w := r.records[r.at(t, 0, acked(load.Deposit))]
			r.histories[w.Account] = r.histories[w.Account][:10]
		}},
		{"a write is executed twice", OnceOnly, func(t *testing.T, r *run) {
			w := r.records[r.at(t, 5, acked(load.Deposit))]
			h := r.histories[w.Account]
			r.histories[w.Account] = append(h, Entry{Seq: uint64(len(h)) + 1, Key: w.Key, Amount: w.Amount})
		}},
		{"a write is executed that nobody sent", OnceOnly, func(_ *testing.T, r *run) {
			h := r.histories["1"]
			r.histories["1"] = append(h, Entry{Seq: uint64(len(h)) + 1, Key: "ghost", Amount: 1})
		}},
		{"another amount is moved", OnceOnly, func(t *testing.T, r *run) {
			i := r.at(t, 5, acked(load.Deposit))
			r.records[i].Amount++
		}},
		{"a refused write is executed", Truthful, func(t *testing.T, r *run) {
			w := &r.records[r.at(t, 5, acked(load.Deposit))]
			w.Class, w.Error = load.Refused, "400 short-balance"
		}},
		{"a write that was said not to have run is executed", Truthful, func(t *testing.T, r *run) {
			r.records[r.at(t, 5, acked(load.Withdraw))].Class = load.Failed
		}},
		{"a refusal for want of money that was there", Truthful, func(_ *testing.T, r *run) {
			h := r.histories["2"]
			at := time.Hour
			r.histories["2"] = append(h, Entry{Seq: uint64(len(h)) + 1, Key: "rich", Amount: 1000})
			r.records = append(r.records,
				load.Record{Kind: load.Deposit, Account: "2", Key: "rich", Amount: 1000, Class: load.OK, Sent: at, Done: at + 1, Sequence: uint64(len(h)) + 1, Balance: r.balance("2", uint64(len(h))+1)},
				load.Record{Kind: load.Withdraw, Account: "2", Key: "poor", Amount: 100, Class: load.Refused, Error: "400 short-balance", Sent: at + 2, Done: at + 3})
		}},
		{"a stale read", RealTime, func(t *testing.T, r *run) {
			w := &r.records[r.at(t, 5, acked(load.Read))]
			w.Sequence -= 20
			w.Balance = r.balance(w.Account, w.Sequence)
		}},
		{"a write takes a place before one that was answered", RealTime, func(t *testing.T, r *run) {
			w := &r.records[r.at(t, 5, acked(load.Deposit))]
			w.Sent += time.Second
			w.Done += time.Second
		}},
		{"a read of a balance that never was", OneHistory, func(t *testing.T, r *run) {
			r.records[r.at(t, 5, acked(load.Read))].Balance++
		}},
		{"an answer with another place than the history has", OneHistory, func(t *testing.T, r *run) {
			r.records[r.at(t, 5, acked(load.Withdraw))].Sequence--
		}},
		{"a hole in a history", OneHistory, func(_ *testing.T, r *run) {
			r.histories["1"] = slices.Delete(r.histories["1"], 7, 8)
		}},
		{"an overdraft", OneHistory, func(_ *testing.T, r *run) {
			h := r.histories["1"]
			r.histories["1"] = append(h, Entry{Seq: uint64(len(h)) + 1, Key: "thief", Amount: -1_000_000})
		}},
		{"a key is answered in two ways", Idempotent, func(t *testing.T, r *run) {
			r.records[r.at(t, 0, func(w *load.Record) bool { return w.Again })].Body = "ok 1 1"
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := sound(3, 4000, 4)
			tt.bug(t, r)
			if got := rulesOf(Ledger(r.records, r.histories)); !slices.Contains(got, tt.want) {
				t.Errorf("got %q, want %q among them", got, tt.want)
			}
		})
	}
}

func TestSearchFindsNonlinearizableHistories(t *testing.T) {
	slowtest.Skip(t)
	for name, bug := range map[string]func(*run){
		"a stale read": func(r *run) {
			w := &r.records[r.at(t, 5, acked(load.Read))]
			w.Sequence -= 20
			w.Balance = r.balance(w.Account, w.Sequence)
		},
		"a lost update": func(r *run) {
			r.records[r.at(t, 5, acked(load.Deposit))].Balance--
		},
		"a wrong refusal": func(r *run) {
			r.records = append(r.records, load.Record{Kind: load.Withdraw, Account: "1", Key: "x", Amount: 0, Class: load.Refused, Error: "400 short-balance", Sent: time.Hour, Done: time.Hour + 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := sound(3, 4000, 4)
			bug(r)
			found, _ := Linear(r.records, 4, waittest.Limit(t))
			if got := rulesOf(found); !slices.Equal(got, []Rule{Linearizable}) {
				t.Errorf("got %q, want %q", got, Linearizable)
			}
		})
	}

	t.Run("of a long history the beginning", func(t *testing.T) {
		r := sound(3, 2*MaxSearched, 1)
		found, done := Linear(r.records, 4, waittest.Limit(t))
		if len(found) != 0 || done.Accounts != 1 || done.Cut != 1 || done.Operations > MaxSearched || done.Operations < MaxSearched-10 {
			t.Errorf("got %v, %+v, want the first %d operations searched but for reads under way", found, done, MaxSearched)
		}
	})
}

func TestSearchablePrefixLimitsUnknownOutcomes(t *testing.T) {
	var all []explain.Operation
	for i := range time.Duration(290) {
		all = append(all, explain.Operation{Delta: 1, Call: 10 * i, Return: 10*i + 25, Seq: 7})
	}
	all[50].Return, all[200].Return, all[201].Return = explain.Never, explain.Never, explain.Never
	got := searchablePrefix(all)
	if len(got) != 201 { // with the 202nd there are 3 of 202 without an answer
		t.Fatalf("got %d operations, want 201", len(got))
	}

	for i, o := range got {
		if pending := i == 50 || i >= 199; (o.Return == explain.Never) != pending {
			t.Errorf("operation %d: got %+v, want an answer: %v", i, o, !pending)
		}
	}

	if got[199].Seq != 0 {
		t.Errorf("under way at the end: got %+v, want no answer", got[199])
	}
	if all[199].Return != 10*199+25 {
		t.Error("the history itself was changed")
	}
}

// transfers is a sound run with one transfer of each kind.
func transfers() ([]load.Record, Histories) {
	records := []load.Record{
		{Kind: load.Deposit, Account: "a", Key: "in", Amount: 100, Class: load.OK},
		{Kind: load.Transfer, Account: "a", To: "b", Key: "done", Amount: 10, Class: load.OK},
		{Kind: load.Transfer, Account: "a", To: "c", Key: "back", Amount: 20, Class: load.Refused, Error: "400 excess-balance"},
		{Kind: load.Transfer, Account: "b", To: "a", Key: "short", Amount: 99, Class: load.Refused, Error: "400 short-balance"},
		{Kind: load.Transfer, Account: "b", To: "a", Key: "lost", Amount: 1, Class: load.Unknown},
		{Kind: load.Transfer, Account: "b", To: "a", Key: "none", Amount: 2, Class: load.Failed},
	}
	return records, Histories{
		"a": {{1, "in", 100, "", false}, {2, "x", -10, "done", false}, {3, "x", -20, "back", false}, {4, "x", 20, "back", false}},
		"b": {{1, "x", 10, "done", false}},
	}
}

func TestTransfersFindsMoneyMadeAndLost(t *testing.T) {
	records, histories := transfers()
	if found := Transfers(records, histories); len(found) != 0 {
		t.Fatalf("a sound run: got %v, want nothing", found)
	}
	tests := []struct {
		name string
		want Rule
		bug  func(records []load.Record, h Histories)
	}{
		{"half a transfer", MoneyConserved, func(_ []load.Record, h Histories) { h["b"] = nil }},
		{"given twice", MoneyConserved, func(_ []load.Record, h Histories) { h["b"] = append(h["b"], h["b"][0]) }},
		{"given and given back", MoneyConserved, func(_ []load.Record, h Histories) { h["a"] = append(h["a"], Entry{5, "y", 10, "done", false}) }},
		{"given to somebody else", MoneyConserved, func(_ []load.Record, h Histories) { h["c"], h["b"] = h["b"], nil }},
		{"acknowledged and not done", NothingLost, func(_ []load.Record, h Histories) { h["a"], h["b"] = h["a"][:1], nil }},
		{"refused and done", Truthful, func(r []load.Record, _ Histories) { r[1].Class, r[1].Error = load.Refused, "400" }},
		{"said not to have run, and done", Truthful, func(r []load.Record, _ Histories) { r[1].Class = load.Failed }},
		{"nobody asked for it", OnceOnly, func(r []load.Record, _ Histories) { r[1].Key = "other" }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			records, histories := transfers()
			tt.bug(records, histories)
			if got := rulesOf(Transfers(records, histories)); !slices.Contains(got, tt.want) {
				t.Errorf("got %q, want %q among them", got, tt.want)
			}
		})
	}
}

func TestFailedRequestIsFoundInItsWindow(t *testing.T) {
	r := sound(3, 1000, 4)
	for i := range r.records { // those that failed in the sound run
		if !r.records[i].Good() {
			r.records[i].Class = load.OK
		}
	}

	w := Window{"rolling update", 0, 100 * time.Millisecond, 500 * time.Millisecond}
	if found := Planned(r.records, w); len(found) != 0 {
		t.Fatalf("nothing failed: got %v", found)
	}
	for _, class := range []load.Class{load.Failed, load.Unknown} {
		i := r.at(t, 50, func(x *load.Record) bool { return x.Due > w.From && x.Due < w.To })
		r.records[i].Class = class
		if found := Planned(r.records, w); len(found) != 1 || found[0].Rule != NoneFailed {
			t.Errorf("%s: got %v, want one violation", class, found)
		}
		if found := Planned(r.records, Window{"before", 0, 0, w.From}); len(found) != 0 {
			t.Errorf("%s: got %v outside of the window, want none", class, found)
		}

		late := Window{"after it was sent", r.records[i].Due + 1, r.records[i].Due + 1, time.Hour}
		r.records[i].Done = late.From + time.Second
		if found := Planned(r.records, late); len(found) != 0 {
			t.Errorf("%s: got %v for a request of before, want none", class, found)
		}

		late.Since = 0
		if found := Planned(r.records, late); len(found) != 1 {
			t.Errorf("%s: got %v for a request under way, want one violation", class, found)
		}
		r.records[i].Class = load.OK
	}

	if found := Planned(r.records, Window{"after all", 0, time.Hour, 2 * time.Hour}); len(found) != 1 || found[0].Rule != Seen {
		t.Errorf("a window without requests: got %v, want one violation", found)
	}
}

func TestLongViolationListIsTruncated(t *testing.T) {
	r := sound(3, 4000, 4)
	found := Ledger(r.records, nil)
	if n := len(found); n > 10*maxEach || !strings.Contains(found[n-1].Text, "more") {
		t.Errorf("got %d violations, the last %v; want fewer, and how many more", n, found[n-1])
	}
}

func TestHistoriesAreReadFromTheStore(t *testing.T) {
	ctx := context.WithoutCancel(t.Context())
	store, err := open.Open(ctx, "sqlite://"+t.TempDir()+"/bank.sqlite", open.Config{Create: true})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // nothing depends on it

	s := journal.Stream{Shard: journal.Shard{Type: "account", Index: 3}, ID: "tenant-a/7"}
	token, err := store.Claim(ctx, s.Shard, 1, 1, "test")
	if err != nil {
		t.Fatal(err)
	}

	add := func(expected uint64, key string, reply byte, events ...string) {
		a := journal.Append{Stream: s, Token: token, Expected: expected, Command: &journal.Command{ID: key, Reply: []byte{reply}}}
		for _, payload := range events {
			a.Events = append(a.Events, journal.Event{Type: "posted", Version: 1, Payload: []byte(payload)})
		}
		if got := store.Append(ctx, []journal.Append{a}); got[0].Err != nil {
			t.Fatal(got[0].Err)
		}
	}
	add(0, "first", accepted, `{"amount":5}`)
	add(1, "refused", accepted+1)
	add(1, "second", accepted, `{"amount":-2,"remittance":"r"}`)
	got, err := ReadHistories(ctx, store, "tenant-a")
	want := []Entry{{Seq: 1, Key: "first", Amount: 5}, {Seq: 2, Key: "second", Amount: -2, Remittance: "r"}}
	if err != nil || len(got) != 1 || !slices.Equal(got["7"], want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestTwoOwnersAreAViolation(t *testing.T) {
	r := &owners.Registry{}
	if got := rulesOf(Owners(r)); !slices.Equal(got, []Rule{Seen}) {
		t.Errorf("nobody has reported: got %q, want %q", got, Seen)
	}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- r.Serve(ctx, l) }()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}

	answers := bufio.NewReader(conn)
	say := func(line string) {
		if _, err := io.WriteString(conn, line+"\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := answers.ReadByte(); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range []string{
		`{"e":"account/7","a":"one","n":1}`, `{"e":"account/7","a":"other","n":1}`,
		`{"e":"account/7","a":"one","n":2,"w":1}`, `{"e":"account/7","a":"other","w":1,"o":true}`,
	} {
		say(line)
	}

	if got := Owners(r); len(got) != 0 {
		t.Errorf("only moments in turn are proved: got %v, want nothing", got)
	}
	say(`{"e":"account/7","a":"one","w":2,"o":true}`)
	if got := rulesOf(Owners(r)); !slices.Equal(got, []Rule{OneOwner}) {
		t.Errorf("got %q, want %q", got, OneOwner)
	}

	cancel()
	if err := <-served; err != nil {
		t.Error(err)
	}
}

func TestExplainMoney(t *testing.T) {
	for last, want := range map[string]string{
		"":                        "no workflow, so the difference is lost",
		`{"end":{}}`:              "has finished, so the difference is lost",
		`{"steps":[]}`:            "unfinished workflow, whose last write",
		`{"block":{"x":"stuck"}}`: "unfinished workflow, which is blocked",
	} {
		records, histories := transfers()
		histories["b"] = nil
		found := Transfers(records, histories)
		if err := ExplainMoney(t.Context(), oneWorkflow{last: last}, "acme", found); err != nil || found[0].Rule != MoneyConserved || !strings.Contains(found[0].Text, want) {
			t.Errorf("got %v, %v, want a violation with %q", found, err, want)
		}
	}
}

// oneWorkflow is a store that has the last event of the remittance "done", unless that is empty.
type oneWorkflow struct {
	journal.Streams
	last string
}

func (w oneWorkflow) Read(_ context.Context, s journal.Stream, _ uint64, _ int) (page journal.Page, _ error) {
	if w.last != "" && s.Type == "transfer" && s.ID == "acme/done" {
		page.Events = []journal.Recorded{{Seq: 1, Event: journal.Event{Payload: []byte(w.last)}}}
	}
	return page, nil
}

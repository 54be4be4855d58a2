package history

import (
	"encoding/json"
	"testing"
)

func replay(events []Event) (h History) {
	for _, e := range events {
		h = h.Apply(e)
	}
	return h
}

// Stores keep these names, so every later release must read them.
func TestGoldenEvent(t *testing.T) {
	h := History{End: &End{At: 9}}
	e := h.WatchersEvent([]Address{{Type: "a", ID: "b", Place: "1", Ticket: "t"}})
	e.Steps = append(e.Steps, RetriesRecord("2", 7, 3), Record{Place: "3", Name: StepPrefix + "pay", Outcome: Outcome{Value: NewValue([]byte{0}), Code: "c"}})
	const want = `{"steps":[{"p":"#watchers=","n":"changed watchers","t":0,"j":[{"type":"a","id":"b","p":"1","ticket":"t"}]},` +
		`{"p":"2#retries=","n":"changed retries","t":7,"j":3},{"p":"3","n":"step pay","t":0,"b":"AA==","c":"c"}],"end":{"t":9}}`
	if got, err := json.Marshal(e); err != nil || string(got) != want {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

func TestCompactionKeepsAttemptsAndSuspension(t *testing.T) {
	const attempts = 20
	events := WithSecret("secret", Event{Begun: &Begun{At: 1, Key: "key"}})
	for i := range int64(attempts) {
		events = append(events, Event{Due: 10 + i, Steps: []Record{
			{Place: "1", Name: StepPrefix + "pay", Open: 1},
			{Place: SuspensionPlace, Name: RetryingName, At: 10 + i},
		}})
	}

	before := replay(events)
	after := replay(before.Rewritten(before.Compacted(), Event{Due: before.Due}))
	runs := map[string]int{}
	CountRuns(runs, after.Steps)
	if !before.NeedsCompaction() || after.NeedsCompaction() || after.Compactions() != 1 {
		t.Errorf("got %d records after %d compactions, want few after one", len(after.Steps), after.Compactions())
	}
	if runs["1"] != attempts || after.Suspended() == nil || after.Secret != "secret" {
		t.Errorf("got %d runs, the suspension %v and the secret %q; want all unchanged", runs["1"], after.Suspended(), after.Secret)
	}
}

func TestRemainderDropsErasableReplies(t *testing.T) {
	reply := Outcome{Value: NewValue([]byte(`"Ada"`))}
	h := replay([]Event{{Begun: &Begun{Key: "key"}}, {End: &End{At: 2}, Steps: []Record{
		{Place: "1", Name: "call", Erasable: ReplyErasable, Outcome: reply},
		{Place: "2", Name: "call", Outcome: reply},
	}}})
	kept := replay(h.Remainder())
	if got := kept.Places(); !h.Drops() || kept.End == nil || got["1"].JSON != nil || got["1"].Erasable != ReplyDropped || got["2"].JSON == nil {
		t.Errorf("got %+v, want only the second reply", got)
	}
}

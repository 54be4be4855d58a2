package serial_test

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/sim/serial"
)

func TestCheck(t *testing.T) {
	type (
		journal = map[string][]string
		saw     = map[string]int
		history = []serial.Transaction
	)
	committed := func(id string, began, ended uint64, s saw, writes ...string) serial.Transaction {
		return serial.Transaction{ID: id, Began: began, Ended: ended, Outcome: serial.Committed, Saw: s, Writes: writes}
	}
	both, transfer := journal{"a": {"t"}, "b": {"t"}}, committed("t", 1, 4, saw{"a": 1, "b": 1}, "a", "b")
	unknown := serial.Transaction{ID: "t", Writes: transfer.Writes}
	for _, test := range []struct {
		name    string
		journal journal
		history history
		want    string
	}{
		{"concurrent audit", both, history{transfer, committed("r", 2, 5, saw{"a": 0, "b": 0})}, ""},
		{"unknown and stored", both, history{unknown}, ""},
		{"unknown and not stored", nil, history{unknown}, ""},
		{"partial", journal{"a": {"t"}}, history{unknown}, "has events in [a]"},
		{"twice", journal{"a": {"t", "t"}, "b": {"t", "t"}}, history{transfer}, "has events in [a a b b]"},
		{"lost", nil, history{transfer}, "has events in []"},
		{"aborted but stored", both, history{{ID: "t", Outcome: serial.Aborted, Writes: transfer.Writes}}, "was aborted"},
		{"dirty read", nil, history{committed("r", 1, 2, saw{"a": 1})}, "contradicts"},
		{"torn audit", both, history{transfer, committed("r", 2, 3, saw{"a": 1, "b": 0})}, "no serial order"},
		{"stale read", both, history{transfer, committed("r", 5, 6, saw{"a": 0})}, "no serial order"},
		{
			"write skew",
			journal{"a": {"t"}, "b": {"u"}},
			history{committed("t", 1, 3, saw{"a": 1, "b": 0}, "a"), committed("u", 2, 4, saw{"a": 0, "b": 1}, "b")},
			"no serial order",
		},
	} {
		got := strings.Join(serial.Check(test.journal, test.history), "; ")
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

package workflowtest

import (
	"encoding/json"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// waitWrites counts the writes of a workflow since it last made progress. A workflow that waits or retries for
// days repeats the same writes thousands of times, and only the first ones are worth a crash.
type waitWrites struct{ suspensions, compactions int }

// repeats counts a write, and reports whether it only repeats earlier ones.
func (w *waitWrites) repeats(a *journal.Append) bool {
	repeated := w.suspensions >= 2
	for _, e := range a.Events {
		var wrote struct {
			Steps []struct {
				Place string `json:"p"`
				Open  int    `json:"o"`
			} `json:"steps"`
			End json.RawMessage `json:"end"`
		}
		if json.Unmarshal(e.Payload, &wrote) != nil || len(wrote.Steps) == 0 || wrote.End != nil {
			repeated = false
		}

		for _, s := range wrote.Steps {
			switch {
			case s.Place == "#compacted=":
				w.compactions++
				return w.compactions > 1
			case s.Place == "#suspended=":
				w.suspensions++
			case s.Open == 0 && !strings.HasSuffix(s.Place, "="): // a step has finished
				w.suspensions, repeated = 0, false
			}
		}
	}
	return repeated
}

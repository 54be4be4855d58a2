package history

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Tries describes the attempts of an unfinished Step. It is stored as the value of the step's open record,
// which older nodes ignore (see docs/internals/formats.md).
type Tries struct {
	// N is the number of attempts that have started.
	N int `json:"attempt,omitempty"`
	// Token identifies an attempt that has outlived its shard. Otherwise, Run identifies the run that
	// executes the Step, if any. Node is the node of either.
	Run   string `json:"run,omitempty"`
	Token string `json:"token,omitempty"`
	Node  string `json:"node,omitempty"`
	// Checkpoint is the latest checkpoint of any attempt.
	Checkpoint *Value `json:"checkpoint,omitempty"`
	// Queued is set if the record was written while the step waits for a Limit or is suspended.
	// Old stored data: release 15 also set it while the step waited for an entity.
	Queued bool `json:"queued,omitempty"`
	// Delay is the rest of a delay from FirstDelay or RetryAfter when the workflow moved.
	Delay time.Duration `json:"delay,omitempty"`
	// Spent is set while a retry waits for a slot. It is the used part of Settings.Deadline, in milliseconds.
	Spent int64 `json:"spent,omitempty"`
}

// Tries returns the attempts of the Step that r describes.
func (r *Record) Tries() (t Tries) {
	if r.Open == 0 {
		return t
	}
	if r.JSON != nil {
		_ = json.Unmarshal(r.JSON, &t) // only a Step's open record has such a value
	}
	if r.Open > 1 { // Old stored data: release 5 has started another attempt, and has copied the value
		t.Token = ""
	}
	if !t.Queued {
		t.N = max(t.N, r.Open)
	}
	return t
}

// RetriesRecord returns the side record for n retries of the Step at place.
func RetriesRecord(place string, at int64, n int) Record {
	return Record{Place: place + RetriesSuffix, Name: ChangePrefix + "retries", At: at, Outcome: Outcome{Value: Value{JSON: []byte(strconv.Itoa(n))}}}
}

// CountRuns counts the runs of each Step in records, and adds the counts to runs, by place.
func CountRuns(runs map[string]int, records []Record) {
	for i := range records {
		r := &records[i]
		if place, ok := strings.CutSuffix(r.Place, RetriesSuffix); ok {
			n, _ := strconv.Atoi(string(r.JSON))
			runs[place] += n
		} else if r.Open > 0 && strings.HasPrefix(r.Name, StepPrefix) && !r.Tries().Queued {
			runs[r.Place]++
		}
	}
}

// Executors returns the nodes of the runs that were executing Steps at their last write, by run.
func (h *History) Executors() map[string]string {
	if len(h.Steps) == 0 || h.End != nil || h.Block != nil {
		return nil
	}
	nodes, recent := map[string]string{}, History{Steps: h.Steps[h.BeforeBlock:]}
	for _, r := range recent.Places() {
		if t := r.Tries(); t.Run != "" {
			nodes[t.Run] = t.Node
		}
	}
	return nodes
}

// LastAttempt reports whether the step at place has finished with the attempt that has the given token.
func (h *History) LastAttempt(place, token string) bool {
	i := slices.IndexFunc(h.Steps, func(r Record) bool { return r.Place == place && r.Open == 0 })
	if i < 0 {
		return false
	}
	if id := h.Steps[i].ID; id != "" {
		return id == token
	}
	runs := map[string]int{} // Old stored data: release 6 does not store the token
	CountRuns(runs, h.Steps)
	return runs[place] == 1
}

// Encode returns the value of an open record with these attempts.
func (t Tries) Encode() Value {
	if t == (Tries{N: 1}) {
		return Value{}
	}
	b, _ := json.Marshal(t) //nolint:errchkjson // a checkpoint's JSON is valid
	return Value{JSON: b}
}

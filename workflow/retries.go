package workflow

import (
	"strconv"
	"strings"
)

// A Step runs once after each record of its start, and once more for each retry. Retries are counted in side
// records (see docs/reference/formats.md). They are stored with the next write, so a crash can lose some.

// retriesSuffix follows a step's place in the place of such a record.
const retriesSuffix = "#retries" + sideSuffix

// countRetry records that a Step is about to run again.
func (x *execution) countRetry(place string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range x.pending {
		if r := &x.pending[i]; r.Place == place+retriesSuffix {
			n, _ := strconv.Atoi(string(r.JSON))
			r.JSON = strconv.AppendInt(nil, int64(n+1), 10)
			return
		}
	}
	x.addPending(retriesRecord(place, x.b.now().UnixMilli(), 1))
}

func retriesRecord(place string, at int64, n int) record {
	return record{Place: place + retriesSuffix, Name: changePrefix + "retries", At: at, outcome: outcome{value: value{JSON: []byte(strconv.Itoa(n))}}}
}

// countRuns adds the runs of Steps that some records show to runs, by place.
func countRuns(runs map[string]int, records []record) {
	for i := range records {
		r := &records[i]
		if place, ok := strings.CutSuffix(r.Place, retriesSuffix); ok {
			n, _ := strconv.Atoi(string(r.JSON))
			runs[place] += n
		} else if r.Open > 0 && strings.HasPrefix(r.Name, stepPrefix) && !r.tries().Queued {
			runs[r.Place]++
		}
	}
}

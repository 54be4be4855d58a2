package workflow

import (
	"strconv"

	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// A Step runs once after each record of its start, and once more for each retry. Retries are counted in side
// records (see docs/internals/formats.md). They are stored with the next write, so a crash can lose some.

// countRetry records that a Step is about to run again.
func (x *execution) countRetry(place string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range x.pending {
		if r := &x.pending[i]; r.Place == place+history.RetriesSuffix {
			n, _ := strconv.Atoi(string(r.JSON))
			r.JSON = strconv.AppendInt(nil, int64(n+1), 10)
			return
		}
	}
	x.addPending(history.RetriesRecord(place, x.hosted.now().UnixMilli(), 1))
}

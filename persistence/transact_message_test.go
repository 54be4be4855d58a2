package persistence

import (
	"strconv"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Entities share the array of appends, except with a retry of the same message, and with the last entity.
func TestAppendsAreSharedOnce(t *testing.T) {
	visit := func(message transaction, expected uint64) transaction {
		message.Steps = message.Steps[1:]
		message.addAppend(&journal.Append{Expected: expected})
		return message
	}
	var start transaction
	for i := range 4 {
		start.Steps = append(start.Steps, step{entityName: entityName{"account", strconv.Itoa(i)}})
	}

	first := visit(start, 1)
	second, retry := visit(first, 2), visit(first, 20)
	third := visit(second, 3)
	last := visit(third, 4)
	if &first.Appends[0] != &third.Appends[0] || &first.Appends[0] == &last.Appends[0] {
		t.Error("the appends must be copied at the last entity, and not before")
	}
	if second.Appends[1].Expected != 2 || retry.Appends[1].Expected != 20 {
		t.Errorf("got %d and %d, want each run's own append", second.Appends[1].Expected, retry.Appends[1].Expected)
	}
}

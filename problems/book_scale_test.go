package problems_test

import (
	"fmt"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

// The memory that an update allocates is proportional to the number of problems.
func TestUpdateWithManyProblems(t *testing.T) { //nolint:paralleltest // it measures the allocations of the process
	const n = 2000
	found := make([]problems.Problem, n)
	for i := range found {
		found[i] = problems.New(problems.EntityStuck, fmt.Sprint("tile/", i), "stuck")
	}

	book, began := problems.NewBook(slog.New(slog.DiscardHandler)), time.Unix(1000, 0)
	book.Update(began, found)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	news := book.Update(began.Add(time.Second), found)
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / n; each > 2000 {
		t.Errorf("got %d bytes for each problem, want at most 2000", each)
	}
	if got := book.List().Problems; news || len(got) != n || !got[n-1].Since.Equal(began) {
		t.Errorf("got %d problems and news %t, want the same %d as before", len(got), news, n)
	}
}

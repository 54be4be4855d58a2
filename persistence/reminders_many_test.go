package persistence_test

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// Reminders that are due together need one listing each, and one that an earlier one has canceled does not fire.
func TestDueRemindersShareListings(t *testing.T) {
	const seats = 100
	var listed, fired atomic.Int64
	shows := persistence.NewType("show", func(held []int, seat int) []int {
		if seat > 0 {
			return append(held, seat)
		}
		return slices.DeleteFunc(held, func(s int) bool { return s == -seat })
	})
	hold := persistence.Handle(shows, "hold", func([]int, struct{}) (all []int, _ error) {
		for seat := range seats {
			all = append(all, 100+seat)
		}
		return all, nil
	}, func([]int) int { return 0 })
	persistence.Remind(shows, func(held []int) (pending []persistence.Reminder) {
		listed.Add(1)
		for _, seat := range held {
			pending = append(pending, persistence.Reminder{Name: "release", Key: strconv.Itoa(seat), Due: time.Unix(1, 0)})
		}
		return pending
	}, func(_ context.Context, _ persistence.Result[[]int], r persistence.Reminder) ([]int, error) {
		fired.Add(1)
		seat, err := strconv.Atoi(r.Key)
		return []int{-seat, -seat - 1}, err // also releases the next seat
	})

	n := newNode(t, "node-1", shows, memory.New(), 1)
	shardtest.MustAsk(t.Context(), t, hold, n, "a", struct{}{})
	listed.Store(0)
	for range seats / 2 / 10 {
		if _, err := n.RouteAsk(t.Context(), "show", "a", n.def.Methods[persistence.RemindMethod], struct{}{}); err != nil {
			t.Fatal(err)
		}
	}

	if fired.Load() != seats/2 || listed.Load() > seats*6/10 {
		t.Errorf("got %d firings and %d listings, want %d firings and about as many listings", fired.Load(), listed.Load(), seats/2)
	}
}

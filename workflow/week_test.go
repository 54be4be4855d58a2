package workflow_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/workflow"
)

// stalling stops accepting the writes of a workflow.
type stalling struct {
	journal.Journal
	// writes of the workflow so far; it takes two, that it began and that the first call
	// does, and no more until it is up.
	writes atomic.Int64
	up     atomic.Bool
}

func (f *stalling) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if !f.up.Load() && batch[0].Stream.Type == "transfer" && f.writes.Add(1) > 2 {
		out := make([]journal.Result, len(batch))
		for i := range out {
			out[i].Err = journal.ErrUnavailable
		}
		return out
	}
	return f.Journal.Append(ctx, batch)
}

// TestWeekBetweenCallAndReply: money is withdrawn, and then no workflow gets on for
// a week, or for longer than the store keeps the record.
func TestWeekBetweenCallAndReply(t *testing.T) {
	slowtest.Skip(t)
	for _, days := range []int64{7, 30} {
		bubble(t, func(t *testing.T) {
			transfers := newType("transfer", move)
			broken := &stalling{Journal: memory.New()}

			// The node that goes down has the first clock, and the one that comes after it
			// that of a week later: a virtual week of real regions takes a minute.
			var ahead atomic.Int64
			now := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
			w := newWorld(t, 0, broken)
			start := func() {
				next := w.Start(setup(w, now, accounts, transfers))
				w.Place()
				if w.client != nil {
					w.Kill(w.client)
				}
				w.client = next
			}
			start()
			fund(t, w.client, "a", "b")
			mustStart(within(t, time.Minute), t, transfers, w.client, "x", transfer{"a", "b", 100})
			time.Sleep(time.Second)
			wantBalance(t, w.client, "a", 900)
			ahead.Store(days * int64(24*time.Hour))
			start()
			broken.up.Store(true)
			time.Sleep(5 * time.Minute) // reminders are looked for once a minute
			s := must[workflow.Status](t)(transfers.Status(within(t, time.Minute), w.client, "x"))
			if days == 30 {
				if s.Stage != workflow.Blocked || !strings.Contains(s.Why, "is no longer known") {
					t.Errorf("after 30 days: got %+v, want blocked", s)
				}
				wantBalance(t, w.client, "a", 900)
				return
			}

			if s.Stage != workflow.Done {
				t.Errorf("after a week: got %+v, want done", s)
			}
			wantBalance(t, w.client, "a", 900)
			wantBalance(t, w.client, "b", 1100)
		})
	}
}

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestHistoriesOfEndedWorkflowsAreDeletedInTime(t *testing.T) {
	slowtest.Long(t)
	bubble(t, func(t *testing.T) {
		const day = 24 * time.Hour
		f := newType("sleeper", func(ctx context.Context, w *workflow.Run, days int) (int, error) {
			return days, w.Sleep(ctx, time.Duration(days)*day)
		})
		f.KeepEnded = 2 * day
		store := memory.New()
		w := newWorld(t, 2, store, f)
		for id, days := range map[string]int{"short": 0, "long": 6} {
			mustStart(within(t, time.Minute), t, f, w.client, id, days)
		}

		events := func(id string) int {
			t.Helper()
			page := must[journal.Page](t)(store.Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "sleeper"}, ID: id}, 0, 0))
			return len(page.Events)
		}
		time.Sleep(day)
		if got, err := f.Wait(within(t, time.Minute), w.client, "short"); got != 0 || err != nil {
			t.Errorf("after a day: got %d, %v, want its result", got, err)
		}

		time.Sleep(3 * day)
		if _, err := f.Status(within(t, time.Minute), w.client, "short"); !errors.Is(err, workflow.ErrNotFound) || events("short") != 0 {
			t.Errorf("after 4 days: got %v and %d events, want nothing", err, events("short"))
		}
		if got, err := f.Run(within(t, time.Minute), w.client, "short", -1); got != -1 || err != nil {
			t.Errorf("with the same id: got %d, %v, want another workflow", got, err)
		}

		time.Sleep(3 * day)
		if got, err := f.Wait(within(t, time.Minute), w.client, "long"); got != 6 || err != nil {
			t.Errorf("got %d, %v, want one that has not ended untouched", got, err)
		}
	})
}

// damagedStore cannot read the workflows whose ID ends with 0 while damaged is set.
type damagedStore struct {
	journal.Journal
	damaged atomic.Bool
}

func (s *damagedStore) Unwrap() journal.Journal { return s.Journal }

func (s *damagedStore) Read(ctx context.Context, stream journal.Stream, after uint64, limit int) (journal.Page, error) {
	if s.damaged.Load() && stream.Type == "job" && strings.HasSuffix(stream.ID, "0") {
		return journal.Page{}, &journal.CorruptError{Stream: stream, Seq: 1, What: "event", Err: errPlanned}
	}
	return s.Journal.Read(ctx, stream, after, limit)
}

func TestSweepContinuesAfterError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newType("job", func(context.Context, *workflow.Run, int) (int, error) { return 0, nil })
		f.KeepEnded = time.Minute
		store := &damagedStore{Journal: memory.New()}
		w := newWorld(t, 1, store, f)
		for i := range 50 {
			must[int](t)(f.Run(t.Context(), w.client, fmt.Sprint(i), 0))
		}

		for _, want := range []int{5, 0} {
			store.damaged.Store(want > 0)
			pause(t.Context(), time.Hour)
			left := 0
			for i := range 50 {
				if _, err := f.Status(t.Context(), w.client, fmt.Sprint(i)); !errors.Is(err, workflow.ErrNotFound) {
					left++
				}
			}
			if left != want {
				t.Errorf("got %d remaining workflows, want %d", left, want)
			}
		}
	})
}

package workflow_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestHistoriesOfEndedWorkflowsAreDeletedInTime(t *testing.T) {
	slowtest.Skip(t)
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
		<-time.After(day)
		if got, err := f.Wait(within(t, time.Minute), w.client, "short"); got != 0 || err != nil {
			t.Errorf("after a day: got %d, %v, want its result", got, err)
		}
		<-time.After(3 * day)
		if _, err := f.Status(within(t, time.Minute), w.client, "short"); !errors.Is(err, workflow.ErrNotFound) || events("short") != 0 {
			t.Errorf("after 4 days: got %v and %d events, want nothing", err, events("short"))
		}
		if got, err := f.Run(within(t, time.Minute), w.client, "short", -1); got != -1 || err != nil {
			t.Errorf("with the same id: got %d, %v, want another workflow", got, err)
		}
		<-time.After(3 * day)
		if got, err := f.Wait(within(t, time.Minute), w.client, "long"); got != 6 || err != nil {
			t.Errorf("got %d, %v, want one that has not ended untouched", got, err)
		}
	})
}

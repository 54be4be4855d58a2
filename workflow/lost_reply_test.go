package workflow_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// endObserver is a journal that calls stored after it has stored the end of a workflow.
type endObserver struct {
	journal.Journal

	stored func()
}

func (j *endObserver) Unwrap() journal.Journal { return j.Journal }

func (j *endObserver) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	results := j.Journal.Append(ctx, batch)
	for _, a := range batch {
		for _, e := range a.Events {
			if bytes.Contains(e.Payload, []byte(`"end":`)) {
				j.stored()
			}
		}
	}
	return results
}

// The entity forgets a run when it has stored the run's last write. If the reply is lost, the run must still stop
// with its node. In each case, a different check of the session fails after that write.
func TestRunStopsWithItsNodeIfItsLastReplyIsLost(t *testing.T) {
	for check := int64(1); check <= 6; check++ {
		t.Run(fmt.Sprint("check ", check), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { loseLastReply(t, check) })
		})
	}
}

func loseLastReply(t *testing.T, check int64) {
	t.Helper()
	stored, stopped := make(chan struct{}), make(chan struct{})
	typ := workflow.New("short", func(ctx context.Context, _ *workflow.Run, n int) (int, error) {
		context.AfterFunc(ctx, func() { close(stopped) })
		shardtest.Elapse(time.Second) // so that Start returns first
		return n, nil
	})
	world := shardtest.Empty(t)
	store := &endObserver{Journal: memory.New()}
	node := world.Start(shardtest.Setup{Entities: []sharding.Entity{typ.BindStore(store, persistence.BindOptions{Shards: 1})}})
	store.stored = func() {
		node.Blink.Store(check)
		close(stored)
	}
	world.Place()
	if err := typ.Start(t.Context(), node, "a", 1); err != nil {
		t.Fatal(err)
	}

	<-stored
	synctest.Wait()
	node.End()
	select {
	case <-stopped:
	case <-time.After(time.Minute):
		t.Fatal("the run is still active a minute after its node stopped")
	}
}

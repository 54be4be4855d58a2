package workflow_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// A suspended workflow resumes with both its cancellation and its condition. It must not report the later one.
func TestConditionAfterCancel(t *testing.T) {
	const workflows = 60
	doors := persistence.NewState[bool]("door")
	open := persistence.Update(doors, "open", func(bool, struct{}) (bool, error) { return true, nil }, func(is bool) bool { return is })
	isOpen := persistence.Query(doors, "is-open", func(is bool, _ struct{}) (bool, error) { return is, nil })
	visits := workflow.New("visit", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
		return isOpen.Until(ctx, w, w.ID(), struct{}{}, func(is bool) bool { return is })
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, StrictWaits: true, Entities: []sharding.Entity{doors, visits}}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), 2*time.Minute)
		defer cancel()
		for i := range workflows {
			if err := visits.Start(ctx, c, strconv.Itoa(i), 0); err != nil {
				c.Fatal(err)
			}
		}

		time.Sleep(15 * time.Second)
		c.Kill(0)
		time.Sleep(time.Second)
		var wg sync.WaitGroup
		for i := range workflows {
			wg.Go(func() {
				id := strconv.Itoa(i)
				err := visits.Cancel(ctx, c, id, "")
				if err == nil {
					_, err = open.Ask(sharding.CommandID(ctx, "open"), c, id, struct{}{})
				}
				if err == nil {
					_, err = visits.Wait(ctx, c, id)
				}
				if !errors.Is(err, workflow.ErrCancelled) {
					c.Errorf("workflow %s: got %v, want ErrCancelled", id, err)
				}
			})
		}
		wg.Wait()
	})
}

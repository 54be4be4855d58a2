package holdfasttest_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// The next owner receives exactly the part of the state that OnStop has not flushed.
func TestTransferAfterOnStop(t *testing.T) {
	slowtest.Skip(t)
	totals := persistence.NewState[int]("total")
	add := persistence.Update(totals, "add", func(sum, n int) (int, error) { return sum + n, nil }, func(sum int) int { return sum })
	meters := sharding.NewType[int]("meter")
	meters.Handoff = sharding.HandoffTransfer
	sample := sharding.Handle(meters, "sample", func(unstored *int, n int) (int, error) { *unstored += n; return *unstored, nil })
	sharding.OnStop(meters, func(ctx context.Context, id string, unstored *int) {
		if _, err := add.Ask(ctx, sharding.RouterOf(ctx), id, *unstored/2); err == nil {
			*unstored -= *unstored / 2
		}
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{totals, meters}}, func(c *holdfasttest.Cluster) {
		ask := func(m sharding.Method[int, int], n int) (sum int) {
			for id := range 12 {
				got, err := m.Ask(c.Context(), c, fmt.Sprint(id), n)
				if err != nil {
					c.Fatal(err)
				}
				sum += got
			}
			return sum
		}
		ask(sample, 100)
		for node := range 3 {
			c.Replace(node)
		}

		time.Sleep(20 * time.Second)
		if stored, unstored := ask(add, 0), ask(sample, 0); stored == 0 || stored+unstored != 1200 {
			c.Errorf("got %d stored and %d unstored, want 1200 in total", stored, unstored)
		}
	})
}

func TestCanceledTimerIsLogged(t *testing.T) {
	for _, tt := range []struct {
		next            string // the timer that the first one starts
		limit, warnings int
	}{{"first", 0, 0}, {"second", 0, 1}, {"first", 1, 1}} {
		alarms := sharding.NewType[int]("alarm")
		alarms.PassivateAfter, alarms.Passivation.MaxEntities = time.Second, tt.limit
		set := sharding.HandleContext(alarms, "set", func(ctx context.Context, _ string, _ *int, name string) (int, error) {
			return 0, sharding.StartTimer(ctx, sharding.Timer{Name: name, After: 5 * time.Second, Method: "set", Request: tt.next})
		})
		log := &lines{all: map[string]int{}}
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{alarms}, Logger: slog.New(log)}, func(c *holdfasttest.Cluster) {
			for _, id := range []string{"a", "b", "c"} {
				if _, err := set.Ask(c.Context(), c, id, "first"); err != nil {
					c.Fatal(err)
				}
			}

			time.Sleep(15 * time.Second)
			log.mu.Lock()
			defer log.mu.Unlock()
			got := 0
			for line, n := range log.all {
				if strings.Contains(line, "canceled a timer") {
					got += n
				}
			}

			clear(log.all)
			if got != tt.warnings {
				c.Errorf("%+v: got %d warnings", tt, got)
			}
		})
	}
}

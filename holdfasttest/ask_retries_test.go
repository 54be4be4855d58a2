package holdfasttest_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Ask's retries run no command twice on an in-memory entity, although a broken connection loses many replies. A call
// fails only if the entity cannot decide, and then reports that it may have run.
func TestAskRetriesInMemory(t *testing.T) {
	for name, tt := range map[string]struct {
		// others is the number of commands that the entity runs before the retries arrive.
		others       int
		moves, loads bool
		mayFail      bool
	}{
		"burst":             {},
		"forgotten":         {others: 2000, mayFail: true},
		"move":              {moves: true, mayFail: true},
		"loaded by OnStart": {moves: true, loads: true, mayFail: true},
	} {
		t.Run(name, func(t *testing.T) {
			const commands = 300
			var runs [commands]atomic.Int32
			counters := sharding.NewType[int]("counter")
			counters.Shards, counters.Handoff, counters.Role = 1, sharding.HandoffTransfer, "host"
			if tt.loads {
				counters.Handoff = sharding.HandoffBuffer
				sharding.OnStart(counters, func(context.Context, string, *int) error { return nil })
			}
			count := sharding.Handle(counters, "count", func(sum *int, command int) (int, error) {
				if command >= 0 {
					time.Sleep(time.Millisecond)
					runs[command].Add(1)
				}
				*sum++
				return *sum, nil
			})

			// The caller must not be the target of a move, because the state could not reach it.
			const caller = 2
			cfg := holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{counters}, Configure: func(i int, c *holdfast.Config) {
				if i != caller {
					c.Roles = []string{"host"}
				}
			}}
			holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
				time.Sleep(15 * time.Second)
				owner := 0
				for i := range 3 {
					if len(c.Node(i).Loads()) > 0 {
						owner = i
					}
				}

				var calls sync.WaitGroup
				for i := range commands {
					calls.Go(func() {
						ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
						defer cancel()
						_, err := count.Ask(sharding.CommandID(ctx, fmt.Sprint("vote-", i)), c.Node(caller), "poll", i)
						if n := runs[i].Load(); n > 1 || (err == nil && n == 0) || (err != nil && (!tt.mayFail || (n > 0 && !sharding.MayHaveRun(err)))) {
							t.Errorf("command %d has run %d times, and returned %v", i, n, err)
						}
					})
				}
				time.Sleep(30 * time.Millisecond)
				c.Cut(owner, caller)
				time.Sleep(500 * time.Millisecond)
				for i := range tt.others {
					if _, err := count.Ask(sharding.CommandID(c.Context(), fmt.Sprint("other-", i)), c.Node(owner), "poll", -1); err != nil {
						c.Fatal(err)
					}
				}
				if tt.moves {
					c.Replace(owner)
				}
				c.Heal()
				calls.Wait()
			})
		})
	}
}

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

// A handler that defers its reply is safe to repeat, so Ask runs it again after a move, even in a type with OnStart.
// That does not extend to a handler that has called it.
func TestAskRetriesDeferredReply(t *testing.T) {
	rooms := sharding.NewType[int]("room")
	rooms.Shards, rooms.Handoff = 1, sharding.HandoffBuffer
	sharding.OnStart(rooms, func(context.Context, string, *int) error { return nil })
	poll := sharding.Handle(rooms, "poll", func(*int, int) (int, error) {
		return 0, sharding.Later(func(reply func(any, error)) {
			time.AfterFunc(20*time.Second, func() { reply(1, nil) })
		})
	})
	evict := sharding.Handle(rooms, "evict", func(*int, int) (int, error) { return 0, sharding.ErrStop })
	var relayed atomic.Int32
	var pollWithoutID func() (int, error) // with a derived ID, the nested call would itself be retried
	relay := sharding.Handle(rooms, "relay", func(*int, int) (int, error) {
		relayed.Add(1)
		return pollWithoutID()
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{rooms}}, func(c *holdfasttest.Cluster) {
		time.Sleep(15 * time.Second)
		ctx, cancel := context.WithTimeout(c.Context(), 2*time.Minute)
		defer cancel()
		owner := 0
		for c.Node(owner).Owner("room", "a") != c.Node(owner).Self().ID {
			owner++
		}
		caller := c.Node((owner + 1) % 3)

		var calls sync.WaitGroup
		calls.Go(func() {
			if got, err := poll.Ask(sharding.CommandID(ctx, "poll"), caller, "a", 0); got != 1 || err != nil {
				t.Errorf("got %d, %v after the move, want 1", got, err)
			}
		})
		time.Sleep(time.Second)
		c.Replace(owner)
		calls.Wait()

		time.Sleep(time.Minute) // the shard has its final owner
		ctx, cancel = context.WithTimeout(c.Context(), 2*time.Minute)
		defer cancel()
		pollWithoutID = func() (int, error) { return poll.Ask(ctx, caller, "inner", 0) }
		calls.Go(func() {
			_, err := relay.Ask(sharding.CommandID(ctx, "relay"), caller, "outer", 0)
			if n := relayed.Load(); n != 1 || err == nil || !sharding.MayHaveRun(err) {
				t.Errorf("the calling handler has run %d times and returned %v, want once and an unknown outcome", n, err)
			}
		})
		time.Sleep(time.Second)
		if _, err := evict.Ask(ctx, caller, "inner", 0); err != nil {
			t.Error(err)
		}
		calls.Wait()
	})
}

package nodetest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// callBackInMove moves the shard of a user while its handler runs. That handler calls a room, which calls the
// user back. If waits is false, the handler stops waiting for the room before that call, and only another user
// delays the move. callBackInMove returns the duration and the error of the room's call.
func callBackInMove(t *testing.T, handoff sharding.Handoff, sameNode, waits bool) (took time.Duration, err error) {
	t.Helper()
	users, rooms := sharding.NewType[int]("user"), sharding.NewType[int]("room")
	users.Role, users.Shards, users.Handoff, rooms.Role = "users", 1, handoff, "rooms"
	name := sharding.Query(users, "name", func(int, struct{}) (string, error) { return "anna", nil })

	// The shard must be closed when the room calls back, and a busy one first keeps serving.
	idleWait := 3 * time.Second
	if handoff == sharding.HandoffDrop {
		idleWait = 0
	}

	linger := sharding.Handle(users, "linger", func(*int, struct{}) (int, error) {
		time.Sleep(idleWait + 4*time.Second)
		return 0, nil
	})
	var owner chan *holdfast.Node
	var done chan struct{}
	callBack := func(ctx context.Context, user string) {
		defer close(done)
		time.Sleep(time.Second)
		began := time.Now()
		_, err = name.Ask(ctx, sharding.RouterOf(ctx), user, struct{}{})
		took = time.Since(began)
	}
	enter := sharding.HandleContext(rooms, "enter", func(ctx context.Context, _ string, _ *int, user string) (string, error) {
		callBack(ctx, user)
		return "", nil
	})
	join := sharding.HandleContext(users, "join", func(ctx context.Context, id string, _ *int, room string) (string, error) {
		owner <- holdfast.NodeOf(ctx)
		time.Sleep(idleWait + time.Second) // the shard closes
		switch {
		case sameNode:
			callBack(ctx, id)
			return "", nil
		case !waits:
			var cancel context.CancelFunc
			ctx, cancel = context.WithCancel(ctx)
			defer time.AfterFunc(500*time.Millisecond, cancel).Stop()
		}
		return enter.Ask(ctx, sharding.RouterOf(ctx), room, id)
	})
	roles := func(i int, cfg *holdfast.Config) { cfg.Roles = []string{[]string{"users", "users", "rooms"}[i]} }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{users, rooms}, Configure: roles}, func(c *holdfasttest.Cluster) {
		owner, done = make(chan *holdfast.Node, 1), make(chan struct{})
		c.Go(func(ctx context.Context) { _, _ = linger.Ask(ctx, c, "ben", struct{}{}) })
		c.Go(func(ctx context.Context) { _, _ = join.Ask(ctx, c, "anna", "lobby") })
		if <-owner == c.Node(0) {
			c.Replace(0)
		} else {
			c.Replace(1)
		}
		<-done
	})
	return took, err
}

func TestCycleThroughMovingShard(t *testing.T) {
	for _, handoff := range []sharding.Handoff{sharding.HandoffBuffer, sharding.HandoffDrop, sharding.HandoffTransfer} {
		for _, sameNode := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/sameNode=%v", handoff, sameNode), func(t *testing.T) {
				if took, err := callBackInMove(t, handoff, sameNode, true); sharding.CodeOf(err) != sharding.Cycle || took > time.Second {
					t.Errorf("got %v after %v, want an immediate cycle error", err, took)
				}
			})
		}
	}
}

// An entity that is among the callers, but no longer waits, may be called during its move.
func TestCallBackToFinishedHandlerInMove(t *testing.T) {
	for _, handoff := range []sharding.Handoff{sharding.HandoffBuffer, sharding.HandoffDrop} {
		t.Run(string(handoff), func(t *testing.T) {
			if took, err := callBackInMove(t, handoff, false, false); err != nil || took < time.Second {
				t.Errorf("got %v after %v, want a reply after the move", err, took)
			}
		})
	}
}

package protoactor_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding/internal/queued"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// The outboxes of all types share one limit, at which a sender waits without losing a message.
func TestOutboxesShareMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages, size = 400, 10_000
		var sent, received atomic.Int64
		slow := actor.PropsFromFunc(func(c actor.Context) {
			if _, ok := c.Message().(*wrapperspb.BytesValue); ok {
				time.Sleep(10 * time.Millisecond)
				received.Add(1)
			}
		})
		sinks := []*protoactor.Type{protoactor.NewType("a", slow), protoactor.NewType("b", slow)}
		source := protoactor.NewType("source", actor.PropsFromFunc(func(c actor.Context) {
			if _, ok := c.Message().(*wrapperspb.BoolValue); ok {
				for i := range messages {
					c.Send(sinks[i%2].PID("x"), wrapperspb.Bytes(make([]byte, size)))
					sent.Add(1)
				}
			}
		}))
		source.Shards, sinks[0].Shards, sinks[1].Shards = 1, 1, 1
		node := shardtest.New(t, 1, source, sinks[0], sinks[1]).Nodes[0]
		queued.OutboxesOf(node.Regions).Limit = 20 * size
		if err := source.Send(t.Context(), node, "x", wrapperspb.Bool(true)); err != nil {
			t.Fatal(err)
		}

		time.Sleep(200 * time.Millisecond)
		if got := sinks[0].Unsent(node.Regions) + sinks[1].Unsent(node.Regions); got != 20 {
			t.Errorf("got %d waiting messages after %d were sent, want 20", got, sent.Load())
		}
		time.Sleep(time.Minute)
		if got := received.Load(); got != messages {
			t.Errorf("got %d messages, want %d", got, messages)
		}
	})
}

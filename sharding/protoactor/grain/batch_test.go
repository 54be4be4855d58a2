package grain_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

// A batching producer limits only the number of messages, so its batches can exceed the limit of a call.
func TestLargeBatch(t *testing.T) {
	const messages = 15
	padding := strings.Repeat(" ", 100<<10)
	var received atomic.Int64
	g := grain.New(kind("reader", func(ctx actor.Context) {
		if got := text(ctx.Message()); got != "" && got != fmt.Sprint(received.Add(1), padding) {
			t.Errorf("got message %.2s, want %d", got, received.Load())
		}
	}))
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		received.Store(0)
		if _, err := at(0).SubscribeByClusterIdentity("news", cluster.NewClusterIdentity("a", "reader")); err != nil {
			c.Fatal(err)
		}
		batch := &cluster.PubSubBatch{}
		for i := range messages {
			batch.Envelopes = append(batch.Envelopes, wrapperspb.String(fmt.Sprint(i+1, padding)))
		}
		if _, err := at(0).Publisher().PublishBatch(context.Background(), "news", batch); err != nil {
			c.Error(err)
		}

		batch.Envelopes = append(batch.Envelopes, wrapperspb.Bytes(make([]byte, sharding.MaxPayload)))
		if _, err := at(0).Publisher().PublishBatch(context.Background(), "news", batch); err == nil || sharding.MayHaveRun(err) {
			c.Errorf("got %v for an oversized message, want a rejection of its batch", err)
		}
		time.Sleep(time.Second)
		if got := received.Load(); got != messages {
			c.Errorf("got %d messages, want %d", got, messages)
		}
	})
}

func TestCheckStoreWithSubscriptions(t *testing.T) {
	g := grain.New(kind("reader", func(actor.Context) {}))
	run(t, g, func(c *holdfasttest.Cluster, at func(int) *cluster.Cluster) {
		if _, err := at(0).SubscribeByClusterIdentity("news", cluster.NewClusterIdentity("a", "reader")); err != nil {
			c.Fatal(err)
		}
		var out strings.Builder
		cfg := holdfast.Config{Entities: g.Entities(), Journal: c.Journal()}
		if err := holdfast.CheckStore(context.Background(), cfg, holdfast.CheckOptions{Output: &out}); err != nil {
			c.Errorf("got %v:\n%s", err, &out)
		}
	})
}

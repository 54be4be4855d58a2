package dynamodb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// provisioned throttles the reads and the writes that exceed a rate, as a table does once its burst capacity is used up.
func provisioned(perSecond float64) hook {
	var mu sync.Mutex
	left, last := map[bool]float64{}, time.Now()
	return func(_ context.Context, op string, _ any) error {
		mu.Lock()
		defer mu.Unlock()
		for _, write := range []bool{false, true} {
			left[write] = min(perSecond, left[write]+time.Since(last).Seconds()*perSecond)
		}
		last = time.Now()
		write := op == "PutItem" || op == "UpdateItem"
		if left[write] < 1 {
			return &types.ProvisionedThroughputExceededException{}
		}
		left[write]--
		return nil
	}
}

func TestToolsSlowDownToCapacity(t *testing.T) {
	slowtest.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const orders = 200
		ctx, from, shard := t.Context(), memory.New(), journal.Shard{Type: "order"}
		token, err := from.Claim(ctx, shard, 1, 1, "node")
		for i := 0; i < orders && err == nil; i++ {
			a := journal.Append{Stream: journal.Stream{Shard: shard, ID: fmt.Sprint(i)}, Token: token, Events: []journal.Event{{Type: "placed", Version: 1, Payload: []byte("{}")}}}
			err = from.Append(ctx, []journal.Append{a})[0].Err
		}
		if err != nil {
			t.Fatal(err)
		}

		table := func(perSecond float64) *Store {
			f := newFake()
			s := f.open(t, func(c *Config) { c.FenceAtActivation = true }) // waiting for a shared read of the fence would stop virtual time
			f.on(provisioned(perSecond), nil)
			return s
		}
		moved, file := table(5), new(bytes.Buffer)
		if r, err := archive.Move(ctx, from, moved, archive.MoveOptions{}); err != nil || r.Events != orders || moved.Throttled() == 0 {
			t.Fatalf("Move: got %v, %v and %d throttled requests", r.Counts, err, moved.Throttled())
		}
		if _, err := archive.Export(ctx, moved, file, archive.Options{}); err != nil {
			t.Fatal(err)
		}
		if f, err := archive.Import(ctx, file, table(5), archive.Options{}); err != nil || f.Events != orders {
			t.Errorf("Import: got %v, %v", f.Counts, err)
		}
		if _, err := archive.Copy(ctx, moved, table(0), archive.Options{}); !errors.Is(err, journal.ErrSlow) {
			t.Errorf("a table without capacity: got %v, want ErrSlow", err)
		}
	})
}

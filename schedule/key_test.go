package schedule

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/rerun"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// keyRig returns a rig that records the key of each call.
func keyRig(cluster string, keys *[]string) *rig {
	return &rig{cluster: cluster, store: memory.New(), work: func(ctx context.Context, _ time.Time) error {
		*keys = append(*keys, sharding.Key(ctx))
		return nil
	}}
}

func TestKeysDifferBetweenClusters(t *testing.T) {
	var keys []string
	for _, cluster := range []string{"production", "staging"} {
		synctest.Test(t, func(*testing.T) { keyRig(cluster, &keys).runFor("@hourly", "UTC", 90*time.Minute) })
	}
	if len(keys) != 2 || keys[0] == keys[1] {
		t.Errorf("got keys %q, want two different ones", keys)
	}
}

// Release 5 may have started an overdue occurrence, and may resume a later one after a rollback.
func TestKeysAfterUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys []string
		g, began := keyRig("production", &keys), time.Now()
		rec, err := claimCursor(t.Context(), g.store, New("job", "@hourly", "UTC", nothing).stream(), daemon.Process{Generation: 1, Epoch: 1, Node: "old"})
		if err == nil {
			err = rec.save(t.Context(), progress{Done: began, Expression: "@daily", Zone: "UTC"})
		}
		if err != nil {
			t.Fatal(err)
		}

		pass(30 * time.Hour)
		g.runFor("@daily", "UTC", upgradeWithin+24*time.Hour)
		if len(keys) != 9 {
			t.Fatalf("got keys %q, want 9", keys)
		}

		for i, key := range keys {
			old := rerun.Key("schedule", "job", fmt.Sprint(began.Add(time.Duration(i+1)*24*time.Hour).Unix()))
			if (key == old) != (i < 8) {
				t.Errorf("occurrence %d: got key %s; release 5 has %s, which only the first eight must keep", i+1, key, old)
			}
		}
	})
}

// An interrupted occurrence keeps its key, even if the cluster is renamed.
func TestKeyOfInterruptedOccurrence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys []string
		g := &rig{cluster: "old", work: func(ctx context.Context, _ time.Time) error {
			keys = append(keys, sharding.Key(ctx))
			<-ctx.Done()
			return ctx.Err()
		}}
		g.runFor("@hourly", "UTC", 61*time.Minute)
		g.cluster = "new"
		g.runFor("@hourly", "UTC", time.Minute)
		if len(keys) != 2 || keys[0] != keys[1] {
			t.Errorf("got keys %q, want the same one twice", keys)
		}
	})
}

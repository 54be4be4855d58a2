package persistence_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// away are the faults of a store that cannot be reached.
var away = journaltest.Rule{Fault: journaltest.FailBefore}

func TestServiceResumesByItselfWhenTheStoreIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := oneShardBank()
		store := journaltest.NewFaulty(memory.New(), 1)
		c, nodes := newCluster(t, b.accounts, store, store)
		c.assign(nodes[0])
		deposit := func(n *shardtest.Node, id string, patience time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			_, err := b.deposit.Ask(ctx, n, id, Deposit{1})
			return err
		}
		for _, n := range nodes {
			if err := deposit(n, "a", time.Minute); err != nil {
				t.Fatal(err)
			}
		}

		store.Script(away)
		for _, n := range nodes {
			for _, id := range []string{"a", "new"} { // in memory, and not
				err := deposit(n, id, time.Second)
				if err == nil || sharding.MayHaveRun(err) {
					t.Fatalf("store down, entity %s: got %v, want one that has not run", id, err)
				}
			}
		}

		go func() {
			time.Sleep(10 * time.Second)
			store.Script()
		}()
		if err := deposit(nodes[1], "a", time.Minute); err != nil {
			t.Fatalf("a patient caller: got %v, want it served when the store is back", err)
		}

		got, err := b.balance.Ask(withinAMinute(t), nodes[0], "a", struct{}{})
		if err != nil || got.Balance != 3 {
			t.Fatalf("got %+v %v, want 3", got, err)
		}
	})
}

func TestCorruptRowStopsItsEntityOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := oneShardBank(), memory.New()
		b.accounts.SnapshotEvery = -1
		write := claimed(t, store, journal.Shard{Type: "account"}, 1)
		good := journal.Event{Type: "event", Version: 1, Payload: []byte(`{"Amount":1}`)}
		for id, third := range map[string]journal.Event{
			"sound":   good,
			"torn":    {Type: "event", Version: 1, Payload: []byte(`{"Amou`)},
			"unknown": {Type: "nobody-knows", Version: 1, Payload: []byte(`{}`)},
			"newer":   {Type: "event", Version: 2, Payload: []byte(`{"Amount":1}`)},
			"panics":  {Type: "event", Version: 1, Payload: []byte(`{"Amount":666}`)},
		} {
			write(id, journal.Append{Events: []journal.Event{good, good, third, good}})
		}

		c, nodes := newCluster(t, b.accounts, store)
		for range 10 {
			c.Apply() // the shard's epoch is to be above the token's
		}
		c.assign(nodes[0])
		for _, id := range []string{"torn", "unknown", "newer", "panics"} {
			began := time.Now()
			_, err := b.deposit.Ask(withinAMinute(t), nodes[0], id, Deposit{1})
			if took := time.Since(began); took > time.Second {
				t.Errorf("%s: got an error after %v, want no wait, because no member has another program", id, took)
			}
			if !contains(err, "account/"+id, "event 3") || sharding.MayHaveRun(err) || sharding.CodeOf(err) != sharding.Unreadable {
				t.Errorf("got %v, want it to name account/%s and event 3, and not run", err, id)
			}
			if got, err := b.balance.Ask(withinAMinute(t), nodes[0], "sound", struct{}{}); err != nil || got.Balance != 4 {
				t.Errorf("the sound one: got %+v %v, want 4", got, err)
			}
		}
	})
}

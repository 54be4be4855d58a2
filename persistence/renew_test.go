package persistence_test

import (
	"context"
	"testing"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestRenewKeepsRecordedReplies(t *testing.T) {
	typ := persistence.NewType("tally", func(n, by int) int { return n + by })
	add := persistence.Handle(typ, "add", func(_, by int) ([]int, error) { return []int{by}, nil }, func(n int) int { return n })
	renew := persistence.Renew(typ, "renew", func(n int, _ struct{}) ([]int, error) { return []int{n / 2}, nil }, func(n int) int { return n })
	k := persistencetest.New(t, typ)
	once := sharding.CommandID(t.Context(), "first")
	ask := func(ctx context.Context, want int) {
		t.Helper()
		if got, err := add.Ask(ctx, k, "a", 10); err != nil || got != want {
			t.Errorf("got %d, %v, want %d", got, err, want)
		}
	}
	ask(once, 10)
	ask(t.Context(), 20)
	if got, err := renew.Ask(t.Context(), k, "a", struct{}{}); err != nil || got != 10 {
		t.Errorf("renew: got %d, %v, want 10", got, err)
	}

	ask(once, 10) // the reply of the first run, and no second one
	if s := k.State("a"); s.State != 10 || s.Seq != 3 {
		t.Errorf("got %+v, want 10 after event 3", s)
	}
	ask(t.Context(), 20)
	page, err := k.Store().Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "tally", Index: sharding.ShardOf("a", sharding.DefaultShards)}, ID: "a"}, 0, 0)
	if err != nil || page.Forgotten != 2 || len(page.Events) != 2 {
		t.Errorf("got %+v, %v, want events 3 and 4 alone", page, err)
	}
}

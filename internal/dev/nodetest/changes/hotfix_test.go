package changes_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
)

// withOptional adds a field to withoutMemo, and leaves it empty.
type withOptional[T any] struct {
	Amount int64 `json:"amount"`
	Extra  T     `json:"extra,omitempty"`
}

func (m withOptional[T]) value() int64               { return m.Amount }
func (withOptional[T]) with(n int64) withOptional[T] { return withOptional[T]{Amount: n} }

// An omitted field that cannot hold the canary's values is not mistaken for a rename, so the hotfix loads all entities.
func TestHotfixWithOptionalField(t *testing.T) {
	events := []entity{newAccounts[withoutMemo](account()), newAccounts[money](account())}
	states := []entity{newWallets[withoutMemo]("wallet"), newWallets[money]("wallet")}
	for name, tt := range map[string]struct {
		before []entity
		hotfix entity
		want   string
	}{
		"number in event": {events, newAccounts[withOptional[int]](account()), ""},
		"flag in state":   {states, newWallets[withOptional[*bool]]("wallet"), ""},
		"same type":       {states, newWallets[withOptional[string]]("wallet"), "wallet/state:memo=extra"},
		"never omitted":   {states, newWallets[withOptional[withoutMemo]]("wallet"), "wallet/state:memo=extra"},
	} {
		inWorld(t, func(w *world) {
			for _, e := range []entity{tt.before[0], tt.before[1], tt.before[0]} {
				w.deploy(release(e.Entity), callOnce(e.add))
			}

			err := w.try(release(tt.hotfix.Entity), func(ctx context.Context, n *holdfast.Node) {
				if _, err := tt.hotfix.add.Ask(ctx, n, "a", 1); err != nil {
					w.Errorf("%s: the hotfix has started, but: %v", name, err)
				}
			})
			if confirmationIn(err) != tt.want || (err == nil) != (tt.want == "") {
				w.Errorf("%s: got %v, want the confirmation %q", name, err, tt.want)
			}
		})
	}
}

// parts has the field "memo" in Fee, and possibly in Net.
type parts[T any] struct {
	Fee money
	Net T
}

// A value in an older field with the same name does not count as a value in the canary's field.
func TestHotfixAfterEmptyFieldWithCommonName(t *testing.T) {
	serving, _ := newTeams[parts[withoutMemo]]()
	canary, setCanary := newTeams[parts[money]]()
	hotfix, setHotfix := newTeams[parts[memoThenChannel]]()
	inWorld(t, func(w *world) {
		w.deploy(release(serving), nil)
		w.deploy(release(canary), func(ctx context.Context, n *holdfast.Node) {
			must(setCanary.Ask(ctx, n, "a", parts[money]{Fee: money{1, "note"}}))
			time.Sleep(time.Second)
		})
		w.deploy(release(serving), nil)

		w.deploy(release(hotfix), func(ctx context.Context, n *holdfast.Node) {
			must(setHotfix.Ask(ctx, n, "a", parts[memoThenChannel]{}))
		})
	})
}

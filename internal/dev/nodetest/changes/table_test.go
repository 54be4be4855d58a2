package changes_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func accountsWith(edit func(*accountOptions)) func(*service) {
	return func(s *service) { o := account(); edit(&o); s.accounts = newAccounts[money](o) }
}

func payoutsWith(edit func(*payoutOptions)) func(*service) {
	return func(s *service) { o := payout(); edit(&o); s.payouts = newPayouts[money, money](o) }
}

func eventsOf[E amount[E]](s *service) { s.accounts = newAccounts[E](account()) }

func everywhere[V amount[V]](s *service) {
	s.accounts, s.wallets, s.payouts = newAccounts[V](account()), newWallets[V]("wallet"), newPayouts[V, V](payout())
}

// changes lists ordinary changes of a service, and the checks that stop each of them.
var changes = []struct {
	name  string
	apply func(s *service)
	// startup is the confirmation in the error of Start, and finding is one of the failures of CheckStore.
	startup, finding string
}{
	// Correct changes.
	{"unchanged", func(*service) {}, "", ""},
	{"field added", everywhere[withChannel], "", ""},
	{"field removed", everywhere[withoutMemo], "", ""},
	{"UnmarshalJSON reads both names", everywhere[readsBoth], "", ""},
	{"upcast", func(s *service) { o := account(); o.upcast = true; s.accounts = newAccounts[renamed](o) }, "", ""},
	{"Apply with SnapshotVersion", accountsWith(func(o *accountOptions) { o.fee, o.snapshotVersion = 1, 1 }), "", ""},
	{"guarded step", payoutsWith(func(o *payoutOptions) { o.guarded = true }), "", ""},
	{"reminder renamed", func(s *service) { s.leases = newLeases[lease]("end", 4) }, "", ""},
	{"Shards", func(s *service) { s.leases = newLeases[lease]("expire", 3) }, "", ""},

	// Both checks stop these.
	{"event's field", eventsOf[renamed], "account/deposited:amount=sum", "account/renamed/deposited.amount"},
	{"event's field with omitempty", eventsOf[renamedOmitted], "account/deposited:amount=sum", "account/renamed/deposited.amount"},
	{"event's field with KeepEvents", func(s *service) { s.cards = newAccounts[renamed](card()) }, "card/deposited:amount=sum", "card/renamed/deposited.amount"},
	{"unrelated fields", eventsOf[memoThenChannel], "account/deposited:memo=channel", "account/startup/deposited"},
	{"state's field", func(s *service) { s.wallets = newWallets[renamed]("wallet") }, "wallet/state:amount=sum", "wallet/renamed/state.amount"},
	{"SnapshotVersion with KeepEvents", func(s *service) { o := card(); o.snapshotVersion = 1; s.cards = newAccounts[money](o) }, "card/SnapshotVersion:0=1", "card/unreadable/snapshot"},
	{"due time", func(s *service) { s.leases = newLeases[renamedLease]("expire", 4) }, "lease/state:Expires=ExpiresAt", "lease/renamed/state.Expires"},
	{"input's field", func(s *service) { s.payouts = newPayouts[renamed, money](payout()) }, "payout/input:amount=sum", "payout/workflow/function"},
	{"input's field with omitempty", func(s *service) { s.payouts = newPayouts[renamedOmitted, money](payout()) }, "payout/input:amount=sum", "payout/workflow/function"},
	{"reaction renamed", func(s *service) { s.reaction = "loyalty" }, "shop%23jobs/reaction:rewards=loyalty", "rewards/undeclared/reaction"},
	{"schedule renamed", func(s *service) { s.schedule = "closing" }, "shop%23jobs/schedule:yearly=closing", "yearly/undeclared/schedule"},

	// Only CheckStore finds these.
	{"result's field", func(s *service) { s.payouts = newPayouts[money, renamed](payout()) }, "", "payout/workflow/step-"},
	{"result's field with omitempty", func(s *service) { s.payouts = newPayouts[money, renamedOmitted](payout()) }, "", "payout/workflow/step-"},
	{"field's type", eventsOf[retyped], "", "account/unreadable/deposited"},
	{"event's unit", eventsOf[inCents], "", "account/snapshot/Total"},
	{"event renamed", accountsWith(func(o *accountOptions) { o.opened = "created" }), "", "account/unreadable/opened"},
	{"Apply", accountsWith(func(o *accountOptions) { o.fee = 1 }), "", "account/snapshot/Total"},
	{"type renamed", func(s *service) { s.wallets = newWallets[money]("purse") }, "purse/type:wallet=purse", "wallet/undeclared/entity"},
	{"workflow type renamed", payoutsWith(func(o *payoutOptions) { o.name = "payment" }), "payment/type:payout=payment", "payout/undeclared/entity"},
	{"step renamed", payoutsWith(func(o *payoutOptions) { o.steps = []string{"screen", "price"} }), "", "payout/workflow/step-"},
	{"steps reordered", payoutsWith(func(o *payoutOptions) { o.steps = []string{"quote", "screen"} }), "", "payout/workflow/step-"},
	{"step added", payoutsWith(func(o *payoutOptions) { o.steps = []string{"screen", "quote", "limit"} }), "", "payout/workflow/step-"},

	// Stored data does not reveal these, nor a changed handler of a view.
	{"state's unit", func(s *service) { s.wallets = newWallets[inCents]("wallet") }, "", ""},
	{"constant renamed", accountsWith(func(o *accountOptions) { o.gold = "premium" }), "", ""},
	{"signal renamed", payoutsWith(func(o *payoutOptions) { o.approval = "approved" }), "", ""},
}

// fill stores entities of all types.
func (s *service) fill(ctx context.Context, n *holdfast.Node) {
	for _, e := range []entity{s.accounts, s.cards} {
		for _, id := range []string{"a", "erased"} {
			must(e.open.Ask(ctx, n, id, 0))
			for range 6 { // two of them follow the snapshot
				must(e.add.Ask(ctx, n, id, 100))
			}
		}
	}
	must(s.cards.erase.Ask(ctx, n, "erased", struct{}{}))
	must(s.wallets.add.Ask(ctx, n, "a", 100))
	must(s.leases.add.Ask(ctx, n, "a", time.Now().Add(century).Unix()))
	check(s.payouts.start(ctx, n, "a"))
	check(s.payouts.signal(ctx, n, "a", "approval"))
	time.Sleep(10 * time.Second)
}

// Each change is deployed on data that is too old for the check during a load.
func TestChanges(t *testing.T) {
	slowtest.Skip(t)
	inWorld(t, func(first *world) {
		for range 2 { // the second round deletes the first events of the cards
			s := firstRelease()
			first.deploy(s.config(), s.fill)
			first.age()
		}

		for _, c := range changes {
			w, s := first.copied(), firstRelease()
			c.apply(s)
			if got, out := w.failures(w.Context(), s.config(), holdfast.CheckOptions{}); !strings.Contains(got, c.finding) || (c.finding == "" && got != "") {
				w.Errorf("%s: got the failures %q, want %q:\n%s", c.name, got, c.finding, out)
			}
			err := w.try(s.config(), nil)
			if (err == nil) != (c.startup == "") || (err != nil && !strings.HasSuffix(err.Error(), "HOLDFAST_ACCEPT_CHANGES="+c.startup)) {
				w.Errorf("%s: Start returned %v, want the confirmation %q", c.name, err, c.startup)
			}
		}
	})
}

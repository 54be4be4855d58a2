package changes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// amount is a version of a type that carries a sum of money.
type amount[T any] interface {
	value() int64
	with(n int64) T
}

type (
	money struct {
		Amount int64  `json:"amount"`
		Memo   string `json:"memo"`
	}
	renamed struct {
		Sum  int64  `json:"sum"`
		Memo string `json:"memo"`
	}
	renamedOmitted struct {
		Sum  int64  `json:"sum,omitempty"`
		Memo string `json:"memo"`
	}
	retyped struct {
		Amount int64 `json:"amount"`
		Memo   int   `json:"memo"`
	}
	inCents struct {
		Amount int64  `json:"amount"`
		Memo   string `json:"memo"`
	}
	withoutMemo struct {
		Amount int64 `json:"amount"`
	}
	withChannel struct {
		Amount  int64  `json:"amount"`
		Memo    string `json:"memo"`
		Channel string `json:"channel"`
	}
	// memoThenChannel has lost a field in one release and gained an unrelated one in another.
	memoThenChannel struct {
		Amount  int64  `json:"amount"`
		Channel string `json:"channel"`
	}
	// readsBoth accepts the old name of a field.
	readsBoth renamed
)

func (m money) value() int64                         { return m.Amount }
func (money) with(n int64) money                     { return money{n, "private note"} }
func (m renamed) value() int64                       { return m.Sum }
func (renamed) with(n int64) renamed                 { return renamed{n, "private note"} }
func (m renamedOmitted) value() int64                { return m.Sum }
func (renamedOmitted) with(n int64) renamedOmitted   { return renamedOmitted{n, "private note"} }
func (m retyped) value() int64                       { return m.Amount }
func (retyped) with(n int64) retyped                 { return retyped{n, 1} }
func (m inCents) value() int64                       { return m.Amount / 100 }
func (inCents) with(n int64) inCents                 { return inCents{n * 100, "private note"} }
func (m withoutMemo) value() int64                   { return m.Amount }
func (withoutMemo) with(n int64) withoutMemo         { return withoutMemo{n} }
func (m withChannel) value() int64                   { return m.Amount }
func (withChannel) with(n int64) withChannel         { return withChannel{n, "private note", "web"} }
func (m memoThenChannel) value() int64               { return m.Amount }
func (memoThenChannel) with(n int64) memoThenChannel { return memoThenChannel{n, "web"} }
func (m readsBoth) value() int64                     { return m.Sum }
func (readsBoth) with(n int64) readsBoth             { return readsBoth{n, "private note"} }

func (m *readsBoth) UnmarshalJSON(b []byte) error {
	var both struct {
		Amount, Sum int64
		Memo        string
	}
	err := json.Unmarshal(b, &both)
	*m = readsBoth{both.Amount + both.Sum, both.Memo}
	return err
}

type (
	opened  struct{ Tier string }
	balance struct {
		Total int64
		Tier  string
	}
	// entity is a type with the methods that the test calls.
	entity struct {
		sharding.Entity
		open, add sharding.Method[int64, string]
		read      sharding.Method[struct{}, string]
		erase     sharding.Method[struct{}, struct{}]
		source    *persistence.Type[balance, any]
	}
	accountOptions struct {
		name, opened, gold string
		fee                int64
		keep               time.Duration
		snapshotVersion    int
		upcast             bool
	}
)

func newAccounts[D amount[D]](o accountOptions) entity {
	t := persistence.NewType(o.name, func(b balance, e any) balance {
		switch e := e.(type) {
		case opened:
			b.Tier = e.Tier
		case D:
			b.Total += e.value() - o.fee
		}
		return b
	})
	t.Shards, t.SnapshotEvery, t.SnapshotAtStop, t.KeepEvents, t.SnapshotVersion = 4, 5, -1, o.keep, o.snapshotVersion
	persistence.Event[opened](t, o.opened)
	var zero D
	if o.upcast {
		persistence.EventVersion(t, "deposited", 2, func(_ uint16, payload []byte) (D, error) {
			var old money
			err := json.Unmarshal(payload, &old)
			return zero.with(old.Amount), err
		})
	} else {
		persistence.Event[D](t, "deposited")
	}

	show := func(b balance) string { return fmt.Sprintf("%d gold=%t", b.Total, b.Tier == o.gold) }
	return entity{
		Entity: t, source: t,
		open:  persistence.Handle(t, "open", func(balance, int64) ([]any, error) { return []any{opened{o.gold}}, nil }, show),
		add:   persistence.Handle(t, "add", func(_ balance, n int64) ([]any, error) { return []any{zero.with(n)}, nil }, show),
		read:  persistence.Query(t, "read", func(b balance, _ struct{}) (string, error) { return show(b), nil }),
		erase: persistence.Erase(t, "erase", func(balance, struct{}) ([]any, error) { return nil, nil }, func(balance) struct{} { return struct{}{} }),
	}
}

func newWallets[S amount[S]](name string) entity {
	t := persistence.NewState[S](name)
	t.Shards = 4
	show := func(s S) string { return fmt.Sprint(s.value()) }
	return entity{
		Entity: t,
		add:    persistence.Update(t, "add", func(s S, n int64) (S, error) { return s.with(s.value() + n), nil }, show),
		read:   persistence.Query(t, "read", func(s S, _ struct{}) (string, error) { return show(s), nil }),
	}
}

type (
	term[T any] interface {
		end() (at time.Time, active bool)
		with(at time.Time, active bool) T
	}
	lease struct {
		Active  bool
		Expires time.Time
	}
	renamedLease struct {
		Active    bool
		ExpiresAt time.Time
	}
)

func (l lease) end() (time.Time, bool)                           { return l.Expires, l.Active }
func (lease) with(at time.Time, active bool) lease               { return lease{active, at} }
func (l renamedLease) end() (time.Time, bool)                    { return l.ExpiresAt, l.Active }
func (renamedLease) with(at time.Time, active bool) renamedLease { return renamedLease{active, at} }

// newLeases returns a type whose reminder terminates a lease. add takes the Unix time of the end.
func newLeases[S term[S]](reminder string, shards int) entity {
	t := persistence.NewState[S]("lease")
	t.Shards = shards
	persistence.Remind(t, func(s S) []persistence.Reminder {
		if at, active := s.end(); active {
			return []persistence.Reminder{{Name: reminder, Due: at}}
		}
		return nil
	}, func(_ context.Context, r persistence.Result[S], _ persistence.Reminder) ([]S, error) {
		return []S{r.State.with(time.Time{}, false)}, nil
	})
	show := func(s S) string { _, active := s.end(); return fmt.Sprint("active=", active) }
	return entity{
		Entity: t,
		add:    persistence.Update(t, "add", func(s S, at int64) (S, error) { return s.with(time.Unix(at, 0).UTC(), true), nil }, show),
		read:   persistence.Query(t, "read", func(s S, _ struct{}) (string, error) { return show(s), nil }),
	}
}

type (
	payouts struct {
		workflow.Hosted
		start  func(ctx context.Context, r sharding.Router, id string) error
		signal func(ctx context.Context, r sharding.Router, id, name string) error
		wait   func(ctx context.Context, r sharding.Router, id string) (string, error)
	}
	payoutOptions struct {
		name, approval string
		steps          []string
		guarded        bool
	}
)

const century = 100 * 365 * 24 * time.Hour

func newPayouts[I amount[I], Q amount[Q]](o payoutOptions) payouts {
	t := workflow.New(o.name, func(ctx context.Context, w *workflow.Run, in I) (string, error) {
		if o.guarded && w.Changed("limit") {
			if _, err := workflow.Step(ctx, w, "limit", func(context.Context) (int, error) { return 0, nil }); err != nil {
				return "", err
			}
		}

		var fee Q
		for _, name := range o.steps {
			var err error
			if fee, err = workflow.Step(ctx, w, name, func(context.Context) (Q, error) { return fee.with(3), nil }); err != nil {
				return "", err
			}
		}

		for _, name := range []string{"funds", o.approval} {
			if _, err := workflow.Signal[bool](name).Receive(ctx, w, century); err != nil {
				return "", err
			}
		}

		return workflow.Step(ctx, w, "send", func(context.Context) (string, error) {
			return fmt.Sprintf("sent %d, fee %d", in.value(), fee.value()), nil
		})
	})
	t.Shards, t.Deadline = 4, -1
	var in I
	return payouts{
		Hosted: t, wait: t.Wait,
		start: func(ctx context.Context, r sharding.Router, id string) error {
			return t.Start(ctx, r, id, in.with(500))
		},
		signal: func(ctx context.Context, r sharding.Router, id, name string) error {
			return workflow.Signal[bool](name).Send(ctx, r, t, id, true)
		},
	}
}

// service is one release. Cards are accounts that delete their old events.
type service struct {
	accounts, cards, wallets, leases, points entity
	payouts                                  payouts
	reaction, schedule                       string
}

func account() accountOptions { return accountOptions{name: "account", opened: "opened", gold: "gold"} }

func card() accountOptions {
	return accountOptions{name: "card", opened: "opened", gold: "gold", keep: 24 * time.Hour}
}

func payout() payoutOptions {
	return payoutOptions{name: "payout", approval: "approval", steps: []string{"screen", "quote"}}
}

func firstRelease() *service {
	return &service{
		accounts: newAccounts[money](account()), cards: newAccounts[money](card()), wallets: newWallets[money]("wallet"), points: newWallets[money]("points"),
		leases: newLeases[lease]("expire", 4), payouts: newPayouts[money, money](payout()), reaction: "rewards", schedule: "yearly",
	}
}

// config returns the types of the service, a schedule, and a reaction that grants a point for each event of an account.
func (s *service) config() holdfast.Config {
	reaction := projection.React(s.reaction, s.accounts.source, projection.From(time.Unix(1, 0)), func(ctx context.Context, r sharding.Router, _ projection.Envelope[any]) error {
		_, err := s.points.add.Ask(ctx, r, "all", 1)
		return err
	})
	yearly := schedule.New(s.schedule, "0 0 1 6 *", "UTC", func(context.Context, sharding.Router, time.Time) error { return nil })
	return release(s.accounts.Entity, s.cards.Entity, s.wallets.Entity, s.leases.Entity, s.points.Entity, s.payouts.Hosted, reaction, yearly)
}

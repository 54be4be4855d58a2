package retries

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/vetcases/testdata/helpers"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type payment struct {
	ID    string
	Cents int
	At    time.Time
}

var (
	accounts = persistence.NewState[int]("account")
	pay      = persistence.Update(accounts, "pay", func(n int, p payment) (int, error) { return n + p.Cents, nil },
		func(n int) int { return n })
	balance = persistence.Query(accounts, "balance", func(n int, _ time.Time) (int, error) { return n, nil })

	bars   = sharding.NewType[int64]("progress")
	report = sharding.Handle(bars, "report", func(n *int64, at int64) (int64, error) { *n = at; return at, nil })

	started = time.Now()
)

func newID() string { return fmt.Sprint("pay-", rand.Text()) }

func send(ctx context.Context, r sharding.Router, p payment) error {
	return pay.Tell(ctx, r, "anna", p) // want `depends on time.Now`
}

var _ = workflow.New("requests", func(ctx context.Context, w *workflow.Run, cents int) (int, error) {
	return workflow.Step(ctx, w, "pay", func(ctx context.Context) (int, error) {
		r, now := sharding.RouterOf(ctx), time.Now().UTC()
		_, _ = pay.Ask(ctx, r, "anna", payment{At: now})                      // want `depends on time.Now`
		_, _ = pay.Ask(ctx, r, "anna", payment{ID: newID()})                  // want `depends on rand.Text`
		_, _ = pay.Ask(ctx, r, "anna", payment{Cents: int(helpers.Stamp())})  // want `depends on helpers.Stamp`
		_ = persistence.Transact(ctx, r, pay.On(rand.Text(), payment{}, nil)) // want `depends on rand.Text`

		p := payment{Cents: cents}
		_ = send(ctx, r, p)
		p.At = now
		_ = send(ctx, r, p)
		_, _ = pay.Ask(ctx, r, "anna", payment{Cents: p.Cents, At: started})

		ctx, cancel := context.WithDeadline(ctx, now.Add(time.Second))
		defer cancel()
		_ = report.Tell(ctx, r, "bar", now.Unix())
		_, _ = pay.Ask(sharding.Live(ctx), r, "anna", payment{At: now})
		n, _ := balance.Ask(ctx, r, "anna", now)
		now, _ = sharding.Record(ctx, "now", func(context.Context) (time.Time, error) { return time.Now(), nil })
		return pay.Ask(ctx, r, "anna", payment{sharding.Key(ctx), n, now})
	})
})

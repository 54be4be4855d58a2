package yeartest

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	day   = 24 * time.Hour
	month = 30 * day
	// asleep is how long a transfer sleeps between its two calls.
	asleep = 9 * day
	// polls is the time between two polls of the view, which are most of the work of a run.
	polls = 2 * time.Minute
)

// account has the sum of all payments, and the number of months for which it got interest.
type account struct {
	Sum, Interest int
	Next          time.Time
}

// posted is the event that changes an account.
type posted struct {
	Amount int
	// Opened is set in the first event. Paid: it is interest.
	Opened time.Time
	Paid   bool
}

func (a account) apply(p posted) account {
	a.Sum += p.Amount
	switch {
	case !p.Opened.IsZero():
		a.Next = p.Opened.Add(month)
	case p.Paid:
		a.Interest++
		a.Next = a.Next.Add(month)
	}
	return a
}

// transfer moves money between two accounts.
type transfer struct {
	From, To string
	Amount   int
}

// bank has the program's types, and the data of its view.
type bank struct {
	accounts  *persistence.Type[account, posted]
	post      sharding.Method[int, int]
	read      sharding.Method[struct{}, account]
	transfers *workflow.Type[transfer, int]
	view      *projection.Projection[posted, projection.NoTx]

	mu   sync.Mutex
	seen map[string]viewed
	// handled counts the events that the view got, and handledAgain those that it had seen before.
	handled, handledAgain int
}

// viewed is an account in the view, after event seq.
type viewed struct {
	seq uint64
	sum int
}

// newBank declares accounts with an interest reminder, a transfer workflow and a view of the balances.
func newBank() *bank {
	b := &bank{seen: map[string]viewed{}}

	b.accounts = persistence.NewType("account", account.apply)
	b.accounts.SnapshotEvery = 5
	b.post = persistence.HandleResult(b.accounts, "post", func(_ context.Context, r persistence.Result[account], amount int) ([]posted, error) {
		p := posted{Amount: amount}
		if r.Seq == 0 {
			p.Opened = r.Now
		}
		return []posted{p}, nil
	}, func(r persistence.Result[account]) int { return r.State.Sum })
	b.read = persistence.Query(b.accounts, "read", func(a account, _ struct{}) (account, error) { return a, nil })

	persistence.Remind(b.accounts, func(a account) []persistence.Reminder {
		if a.Next.IsZero() {
			return nil
		}
		return []persistence.Reminder{{Name: "interest", Due: a.Next}}
	}, func(_ context.Context, r persistence.Result[account], rem persistence.Reminder) ([]posted, error) {
		if r.Now.Before(rem.Due.Add(-time.Millisecond)) {
			return nil, fmt.Errorf("interest of %v was due at %v", rem.Due, r.Now)
		}
		return []posted{{Paid: true}}, nil
	})

	b.transfers = workflow.New("transfer", func(ctx context.Context, w *workflow.Run, t transfer) (int, error) {
		if _, err := b.post.Ask(ctx, w, t.From, -t.Amount); err != nil {
			return 0, err
		}
		if err := w.Sleep(ctx, asleep); err != nil {
			return 0, err
		}
		return b.post.Ask(ctx, w, t.To, t.Amount)
	})

	b.view = projection.New(projection.Config[posted, projection.NoTx]{
		Name: "sums", Source: b.accounts, View: projection.Idempotent(nil), Processes: 1, PollFrom: polls, PollTo: polls,
		Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[posted]) error {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.handled++
			if v := b.seen[e.Entity]; e.Seq > v.seq {
				b.seen[e.Entity] = viewed{e.Seq, v.sum + e.Event.Amount}
			} else {
				b.handledAgain++
			}
			return nil
		},
	})
	return b
}

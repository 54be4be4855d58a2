package serial

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	accounts = 6
	// overdraft is the debt beyond which an account rejects a transfer.
	overdraft = 20
)

// Entry is the event that a transaction adds to an account.
type Entry struct {
	Op     string
	Amount int64
}

type statement struct {
	Events  int
	Balance int64
}

// Bank runs random transactions and records their outcomes. It is safe for concurrent use.
type Bank struct {
	post sharding.Method[Entry, statement]
	read sharding.Method[struct{}, statement]
	// entries returns the stored events of an account.
	entries func(ctx context.Context, store journal.Streams, id string) ([]Entry, error)

	mu      sync.Mutex
	clock   uint64
	history []Transaction
	found   []string
}

// NewBank adds the bank's methods to an entity type. The functions convert between the type's values and
// the bank's. The bank uses only entities whose IDs start with "pool-".
func NewBank[S, E any](t *persistence.Type[S, E], balance func(S) int64, event func(Entry) E, entry func(E) Entry) *Bank {
	reply := func(r persistence.Result[S]) statement { return statement{int(r.Seq), balance(r.State)} }
	// The first account by name is visited last, so the entity that records a command ID is not always the first.
	persistence.Busy(t, func(id string) bool { return id == accountID(0) })
	return &Bank{
		post: persistence.HandlePure(t, "post", func(r persistence.Result[S], e Entry) ([]E, error) {
			if balance(r.State)+e.Amount < -overdraft {
				return nil, sharding.Reject("overdrawn")
			}
			return []E{event(e)}, nil
		}, reply),
		read: persistence.QueryResult(t, "audit", func(_ context.Context, r persistence.Result[S], _ struct{}) (statement, error) {
			return reply(r), nil
		}),
		entries: func(ctx context.Context, store journal.Streams, id string) (all []Entry, err error) {
			for e, err := range t.History(ctx, store, id, 0) {
				if err != nil {
					return nil, err
				}
				all = append(all, entry(e.Event))
			}
			return all, nil
		},
	}
}

func accountID(i int) string { return fmt.Sprint("pool-", i) }

// Attempt calls send with a router and a context. It reports whether the result of send has reached the
// caller, which is not the case if the router's process has died.
type Attempt func(send func(ctx context.Context, r sharding.Router)) (heard bool)

// Run runs one random transaction with the given unique ID. It may make a second attempt.
func (b *Bank) Run(id string, rnd *rand.Rand, attempt Attempt) {
	order := rnd.Perm(accounts)
	reads, writes := rnd.IntN(2), 2+rnd.IntN(2) // a transfer that may also read another account
	if kind := rnd.IntN(6); kind < 2 {          // an audit of all accounts, or a read of one
		reads, writes = []int{accounts, 1}[kind], 0
	}
	b.run(id, order[:reads+writes], writes, rnd, attempt)
}

// Rush runs a transfer between the busy account and each other account concurrently, so that they can share a
// write. attempt must be safe for concurrent use.
func (b *Bank) Rush(id string, rnd *rand.Rand, attempt Attempt) {
	var all sync.WaitGroup
	for i := 1; i < accounts; i++ {
		own, pair := rand.New(rand.NewPCG(rnd.Uint64(), 0)), [][]int{{0, i}, {i, 0}}[rnd.IntN(2)]
		all.Go(func() { b.run(fmt.Sprint(id, ".", i), pair, len(pair), own, attempt) })
	}
	all.Wait()
}

// run runs a transaction that changes the first writes of the given accounts, and reads the others.
func (b *Bank) run(id string, involved []int, writes int, rnd *rand.Rand, attempt Attempt) {
	t := Transaction{ID: id, Began: b.tick()}
	replies := make([]statement, accounts)
	steps := b.plan(&t, involved, writes, rnd, replies)
	keyed, attempts := rnd.IntN(3) > 0, 1
	if keyed && len(t.Writes) > 0 && rnd.IntN(3) == 0 {
		attempts = 2
	}

	t.Outcome = Aborted
	var recorded string
	for range attempts {
		var err error
		heard := attempt(func(ctx context.Context, r sharding.Router) {
			if keyed {
				ctx = sharding.CommandID(ctx, id)
			}
			err = persistence.Transact(ctx, r, steps...)
		})
		rejected := sharding.CodeOf(err) == sharding.Rejected
		if !heard || (err != nil && !rejected) {
			if recorded == "" && (!heard || sharding.MayHaveRun(err)) {
				t.Outcome = Unknown
			}
			continue
		}

		got := fmt.Sprint(replies, err)
		if recorded != "" {
			if got != recorded {
				b.report("%s returned %s, and its retry %s", id, recorded, got)
			}
			continue
		}

		recorded, t.Ended, t.Outcome = got, b.tick(), Aborted
		if !rejected {
			t.Outcome = Committed
			b.observe(&t, replies)
		}
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.history = append(b.history, t)
}

// plan returns the steps of a transaction, in which the first account pays a random amount.
func (b *Bank) plan(t *Transaction, involved []int, writes int, rnd *rand.Rand, replies []statement) (steps []sharding.Step) {
	t.Saw = map[string]int{}
	amount := 1 + rnd.Int64N(10)
	for n, i := range involved {
		id := accountID(i)
		t.Saw[id] = 0
		if n >= writes {
			steps = append(steps, b.read.On(id, struct{}{}, &replies[i]))
			continue
		}
		e := Entry{t.ID, amount}
		if n == 0 {
			e.Amount *= int64(1 - writes)
		}
		steps, t.Writes = append(steps, b.post.On(id, e, &replies[i])), append(t.Writes, id)
	}
	return steps
}

// observe records the replies of a committed transaction, and checks the total of an audit.
func (b *Bank) observe(t *Transaction, replies []statement) {
	var total int64
	for i, s := range replies {
		if _, ok := t.Saw[accountID(i)]; ok {
			t.Saw[accountID(i)] = s.Events
			total += s.Balance
		}
	}
	if len(t.Saw) == accounts && total != 0 {
		b.report("audit %s found a total of %d: %v", t.ID, total, replies)
	}
}

func (b *Bank) tick() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clock++
	return b.clock
}

func (b *Bank) report(format string, args ...any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.found = append(b.found, fmt.Sprintf(format, args...))
}

// Count returns the number of transactions that have finished with the outcome.
func (b *Bank) Count(o Outcome) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range b.history {
		if t.Outcome == o {
			n++
		}
	}
	return n
}

// Verify compares the recorded outcomes with the journal, and returns all violations. Call it when
// nothing can be written.
func (b *Bank) Verify(ctx context.Context, store journal.Streams) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	found, stored := slices.Clone(b.found), map[string][]string{}
	for i := range accounts {
		id := accountID(i)
		entries, err := b.entries(ctx, store, id)
		if err != nil {
			return append(found, err.Error())
		}
		var balance int64
		for _, e := range entries {
			stored[id] = append(stored[id], e.Op)
			balance += e.Amount
			if balance < -overdraft {
				found = append(found, fmt.Sprintf("%s has overdrawn %s", e.Op, id))
			}
		}
	}
	return append(found, Check(stored, b.history)...)
}

package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	// ledger has a map that Apply modifies in place.
	ledger  struct{ Sums map[string]int }
	till    struct{ Sum int }
	posting struct {
		Key    string
		Amount int
	}
)

var errUncovered = sharding.Reject("uncovered")

func (l ledger) add(p posting) ledger {
	if l.Sums == nil {
		l.Sums = map[string]int{}
	}
	l.Sums[p.Key] += p.Amount
	return l
}

func (l ledger) sum() (sum int) {
	for _, n := range l.Sums {
		sum += n
	}
	return sum
}

func (t till) sum() int { return t.Sum }

func covered(sum int, p posting) ([]posting, error) {
	if sum+p.Amount < 0 {
		return nil, fmt.Errorf("%w: %s", errUncovered, p.Key)
	}
	return []posting{p}, nil
}

// The kinds of accounts, in the order in which transactions visit them. A purse is a durable state.
const (
	aLedger = iota
	aPurse
	aTill
)

// books has three entity types with the same methods.
type books struct {
	ledgers *persistence.Type[ledger, posting]
	tills   *persistence.Type[till, posting]
	all     []sharding.Entity
	post    [3]sharding.Method[posting, int]
	sum     [3]sharding.Method[struct{}, int]
	atLeast sharding.Method[int, struct{}]
}

func newBooks() *books {
	ledgers := persistence.NewType("ledger", ledger.add)
	ledgers.SnapshotEvery = 7
	purses := persistence.NewState[ledger]("purse")
	tills := persistence.NewType("till", func(t till, p posting) till { return till{t.Sum + p.Amount} })
	sum := func(l ledger, _ struct{}) (int, error) { return l.sum(), nil }
	return &books{
		ledgers: ledgers, tills: tills, all: []sharding.Entity{ledgers, purses, tills},
		post: [...]sharding.Method[posting, int]{
			persistence.Handle(ledgers, "post", func(l ledger, p posting) ([]posting, error) { return covered(l.sum(), p) }, ledger.sum),
			persistence.Update(purses, "post", func(l ledger, p posting) (ledger, error) {
				if _, err := covered(l.sum(), p); err != nil {
					return l, err
				}
				return l.add(p), nil
			}, ledger.sum),
			persistence.Handle(tills, "post", func(t till, p posting) ([]posting, error) { return covered(t.Sum, p) }, till.sum),
		},
		sum: [...]sharding.Method[struct{}, int]{
			persistence.Query(ledgers, "sum", sum),
			persistence.Query(purses, "sum", sum),
			persistence.Query(tills, "sum", func(t till, _ struct{}) (int, error) { return t.Sum, nil }),
		},
		atLeast: persistence.Query(tills, "at-least", func(t till, n int) (struct{}, error) {
			_, err := covered(t.Sum, posting{Amount: -n})
			return struct{}{}, err
		}),
	}
}

func (b *books) add(kind int, id string, amount int) sharding.Step {
	return b.post[kind].On(id, posting{Amount: amount}, nil)
}

func (b *books) want(c *holdfasttest.Cluster, kind int, id string, want int) {
	c.Helper()
	if got, err := b.sum[kind].Ask(context.Background(), c, id, struct{}{}); got != want || err != nil {
		c.Errorf("%s/%s: got %d, %v; want %d", b.sum[kind].Type(), id, got, err, want)
	}
}

func mustTransact(ctx context.Context, c *holdfasttest.Cluster, steps ...sharding.Step) {
	c.Helper()
	if err := persistence.Transact(ctx, c, steps...); err != nil {
		c.Errorf("transaction failed: %v", err)
	}
}

func withID(id string) context.Context { return sharding.CommandID(context.Background(), id) }

func runOnce(t *testing.T, entities []sharding.Entity, f func(c *holdfasttest.Cluster)) {
	t.Helper()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: entities}, f)
}

// A rejection by the last entity must undo what earlier ones have applied, even to their maps.
func TestTransactRejectionChangesNothing(t *testing.T) {
	b := newBooks()
	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		ctx := context.Background()
		var first, second int
		mustTransact(ctx, c, b.add(aTill, "t", 1), b.post[aLedger].On("l", posting{Amount: 4}, &first), b.add(aPurse, "p", 5), b.post[aLedger].On("l", posting{Amount: 1}, &second))
		if first != 4 || second != 5 {
			c.Errorf("got replies %d and %d, want 4 and 5", first, second)
		}

		mustTransact(ctx, c, b.post[aLedger].On("large", posting{strings.Repeat("x", 10<<10), 5}, nil))
		for _, ctx := range []context.Context{ctx, withID("k"), withID("k")} {
			reply := -1
			err := persistence.Transact(ctx, c, b.post[aLedger].On("l", posting{Amount: 1}, &reply), b.add(aLedger, "large", 1), b.add(aLedger, "new", 1),
				b.add(aPurse, "p", 1), b.post[aTill].On("t", posting{"rent", -2}, nil))
			if want := "sharding: till/t: rejected: uncovered: rent"; !errors.Is(err, errUncovered) || err.Error() != want || reply != -1 {
				c.Errorf("got %v and reply %d, want %s and no reply", err, reply, want)
			}
			b.want(c, aLedger, "l", 5)
			b.want(c, aLedger, "large", 5) // too large to be copied
			b.want(c, aLedger, "new", 0)
			b.want(c, aPurse, "p", 5)
			if _, recorded := sharding.CommandIDFrom(ctx); recorded {
				mustTransact(context.Background(), c, b.add(aTill, "t", 10)) // the retry must be rejected anyway
			}
		}
	})
}

// Most steps and appends of a wide transaction pass through nodes that do not decode them.
func TestWideTransaction(t *testing.T) {
	b := newBooks()
	grow := persistence.Handle(b.tills, "grow", func(_ till, n int) ([]posting, error) {
		return []posting{{strings.Repeat("x", n), 1}}, nil
	}, till.sum)

	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		var steps, large []sharding.Step
		replies := make([]int, 40)
		for i := range replies {
			id := fmt.Sprint(i / 2)
			steps = append(steps, b.post[aTill].On(id, posting{Amount: i / 2}, &replies[i]))
			large = append(large, grow.On(id, 7<<10, nil))
		}

		for range 2 { // the retry receives the recorded replies
			clear(replies)
			mustTransact(withID("wide"), c, steps...)
			for i, got := range replies {
				if want := i / 2 * (1 + i%2); got != want {
					c.Errorf("step %d: got %d, want %d", i, got, want)
				}
			}
		}

		large = append(large, b.add(aTill, "z", -1)) // the limit is exceeded before this step is rejected
		if err := persistence.Transact(c.Context(), c, large...); sharding.CodeOf(err) != sharding.TooLarge {
			c.Errorf("got %v, want an error about the size of the events", err)
		}
		for i := range len(replies) / 2 {
			b.want(c, aTill, fmt.Sprint(i), 2*i)
		}
	})
}

func TestTransactInvalidSteps(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	errBroken := errors.New("broken")
	impure := persistence.HandleResult(b.tills, "impure", func(context.Context, persistence.Result[till], int) ([]posting, error) { return nil, nil },
		func(persistence.Result[till]) int { return 0 })
	fail := persistence.Handle(b.tills, "fail", func(_ till, panics bool) ([]posting, error) {
		if panics {
			panic("broken")
		}
		return nil, errBroken
	}, till.sum)
	loose := persistence.Query(b.tills, "loose", func(till, any) (int, error) { return 0, nil })
	grow := persistence.Handle(b.tills, "grow", func(_ till, n int) ([]posting, error) { return []posting{{Key: strings.Repeat("x", n)}}, nil }, till.sum)
	self := persistence.HandleResult(b.tills, "self", func(ctx context.Context, r persistence.Result[till], _ int) ([]posting, error) {
		err := persistence.Transact(ctx, sharding.RouterOf(ctx), b.add(aLedger, "l", 1), b.add(aTill, r.ID, 1))
		return nil, sharding.Reject(string(sharding.CodeOf(err)))
	}, func(persistence.Result[till]) int { return 0 })
	var many []sharding.Step
	for i := range 100 {
		many = append(many, b.add(aTill, fmt.Sprint(i), 1))
	}

	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		for name, test := range map[string]struct {
			steps []sharding.Step
			want  sharding.Code
		}{
			"function with a ctx":  {[]sharding.Step{impure.On("t", 0, nil)}, sharding.Malformed},
			"zero step":            {[]sharding.Step{{}}, sharding.UnknownMethod},
			"invalid ID":           {[]sharding.Step{b.add(aTill, "\xff", 1)}, sharding.Malformed},
			"lossy request":        {[]sharding.Step{loose.On("t", posting{}, nil)}, sharding.Malformed},
			"too many entities":    {many, sharding.TooLarge},
			"too large in total":   {[]sharding.Step{grow.On("t", 140<<10, nil), grow.On("u", 140<<10, nil)}, sharding.TooLarge},
			"function that fails":  {[]sharding.Step{fail.On("t", false, nil)}, sharding.Failed},
			"function that panics": {[]sharding.Step{fail.On("t", true, nil)}, sharding.Failed},
		} {
			err := persistence.Transact(withID(name), c, append(slices.Clip(test.steps), b.add(aLedger, "l", 1))...)
			if sharding.CodeOf(err) != test.want || errors.Is(err, errBroken) != (name == "function that fails") {
				c.Errorf("%s: got %.200v, want %s", name, err, test.want)
			}
		}

		if _, err := self.Ask(withID("self"), c, "t", 0); !errors.Is(err, sharding.Reject("cycle")) {
			c.Errorf("a transaction that includes its caller: got %v, want a cycle", err)
		}
		b.want(c, aLedger, "l", 0)
		mustTransact(withID("many"), c, many...)
		b.want(c, aTill, "99", 1)
	})
}

const holders, opening = 12, 20

func (b *books) holder(h int, key string, amount int, reply *int) sharding.Step {
	return b.post[h%3].On(fmt.Sprint(h), posting{key, amount}, reply)
}

func (b *books) open(c *holdfasttest.Cluster) {
	var steps []sharding.Step
	for h := range holders {
		steps = append(steps, b.holder(h, "opening", opening, nil))
	}
	mustTransact(context.Background(), c, steps...)
}

// audit reads all holders in one transaction and checks their total.
func (b *books) audit(ctx context.Context, c *holdfasttest.Cluster) (sums [holders]int, err error) {
	var steps []sharding.Step
	for h := range holders {
		steps = append(steps, b.sum[h%3].On(fmt.Sprint(h), struct{}{}, &sums[h]))
	}
	err = persistence.Transact(ctx, c, steps...)
	total := 0
	for _, s := range sums {
		total += s
	}
	if err == nil && (total != holders*opening || slices.Min(sums[:]) < 0) {
		c.Errorf("an audit got %v, in total %d", sums, total)
	}
	return sums, err
}

// split is a transaction in which the first holder pays the other two.
type split struct {
	key     string
	holders [3]int
	amount  int
	hasID   bool

	left int
	err  error
}

func (s *split) send(ctx context.Context, c *holdfasttest.Cluster, b *books) {
	if s.hasID {
		ctx = sharding.CommandID(ctx, s.key)
	}
	s.err = persistence.Transact(ctx, c, b.holder(s.holders[0], s.key, -2*s.amount, &s.left), b.holder(s.holders[1], s.key, s.amount, nil), b.holder(s.holders[2], s.key, s.amount, nil))
}

// verify compares the outcomes of transactions with the stored events.
func (b *books) verify(c *holdfasttest.Cluster, splits []*split) {
	ctx := context.Background()
	sums, err := b.audit(ctx, c)
	if err != nil {
		c.Fatal(err)
	}

	events := map[string]int{}
	for h := range holders {
		history := b.ledgers.History
		if h%3 == aPurse {
			continue
		} else if h%3 == aTill {
			history = b.tills.History
		}

		stored := 0
		for e, err := range history(ctx, c.Journal(), fmt.Sprint(h), 0) {
			if err != nil {
				c.Fatal(err)
			}
			events[e.Event.Key]++
			stored += e.Event.Amount
		}

		if stored != sums[h] {
			c.Errorf("holder %d has %d in memory and %d in the journal", h, sums[h], stored)
		}
	}

	for _, s := range splits {
		all := len(slices.DeleteFunc(slices.Clone(s.holders[:]), func(h int) bool { return h%3 == aPurse }))
		got := events[s.key]
		aborted, committed := got == 0 && s.err != nil, got == all && (s.err == nil || sharding.MayHaveRun(s.err))
		if !aborted && !committed {
			c.Errorf("%s has %d of %d events after error %v", s.key, got, all, s.err)
		}
	}
}

// Unlike package sim, this covers multiple types, durable states and batches.
func TestTransactUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	persistence.Busy(b.ledgers, func(id string) bool { return id == "0" })
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 3), Entities: b.all}, func(c *holdfasttest.Cluster) {
		b.open(c)
		var mu sync.Mutex
		var splits []*split
		var callers sync.WaitGroup
		until := time.Now().Add(15 * time.Second)
		for caller := range 6 {
			callers.Go(func() {
				rnd := rand.New(rand.NewPCG(c.Seed(), uint64(caller)))
				for n := 0; time.Now().Before(until); n++ {
					time.Sleep(time.Until(time.Now().Truncate(200 * time.Millisecond).Add(200 * time.Millisecond))) // all callers together
					ctx, cancel := context.WithTimeout(context.Background(), []time.Duration{3 * time.Millisecond, time.Second, 10 * time.Second}[rnd.IntN(3)])
					if caller == 0 {
						_, _ = b.audit(ctx, c)
					} else {
						s := &split{key: fmt.Sprint(caller, "/", n), holders: [3]int{rnd.IntN(holders), rnd.IntN(holders), rnd.IntN(2) * rnd.IntN(holders)}, amount: 1 + rnd.IntN(4), hasID: caller > 2}
						s.send(ctx, c, b)
						mu.Lock()
						splits = append(splits, s)
						mu.Unlock()
					}
					cancel()
				}
			})
		}

		c.Hurt(15 * time.Second)
		c.Heal()
		callers.Wait()
		time.Sleep(2 * persistence.DefaultAppendTimeout) // for transactions whose callers gave up
		for _, s := range splits {
			if first := *s; s.hasID {
				s.send(context.Background(), c, b)
				if (s.err != nil && !errors.Is(s.err, errUncovered)) || (first.err == nil && (s.err != nil || s.left != first.left)) || (errors.Is(first.err, errUncovered) && s.err == nil) {
					c.Errorf("%s: got %d, %v, and for the retry %d, %v", s.key, first.left, first.err, s.left, s.err)
				}
			}
		}
		b.verify(c, splits)
	})
}

// The first entity gives up waiting and handles other calls, so the write must not succeed afterwards.
func TestTransactFencesLateWrite(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	slowly := persistence.Handle(b.tills, "slowly", func(_ till, p posting) ([]posting, error) {
		time.Sleep(persistence.DefaultAppendTimeout + time.Second)
		return []posting{p}, nil
	}, till.sum)
	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		for id, first := range map[string]sharding.Step{"command": b.add(aTill, "command", 1), "condition": b.atLeast.On("condition", 0, nil)} {
			if err := persistence.Transact(context.Background(), c, first, slowly.On("z"+id, posting{Amount: 1}, nil)); sharding.CodeOf(err) != sharding.Lost {
				c.Errorf("%s: got %v, want lost", id, err)
			}
			b.want(c, aTill, id, 0)
			b.want(c, aTill, "z"+id, 0)
		}
	})
}

// A transaction must release its entities instead of waiting for a move that waits for them.
func TestTransactDuringRollingUpdate(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	b.ledgers.Shards = 3 // so that transactions often need two entities of a moving shard
	slow := persistence.Query(b.ledgers, "slow", func(ledger, struct{}) (struct{}, error) {
		time.Sleep(100 * time.Millisecond)
		return struct{}{}, nil
	})
	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		var done atomic.Bool
		var callers sync.WaitGroup
		var sent atomic.Int64
		for caller := range 6 {
			callers.Go(func() {
				for n := 0; !done.Load(); n++ {
					began := time.Now()
					mustTransact(withID(fmt.Sprint(n)), c, slow.On(fmt.Sprint("x", caller, n), struct{}{}, nil), b.add(aLedger, fmt.Sprint("y", caller, n), 1), b.add(aTill, "t", 1))
					sent.Add(1)
					if took := time.Since(began); took > persistence.DefaultAppendTimeout*3/4 {
						c.Errorf("a transaction took %v", took)
					}
				}
			})
		}

		for i := range 3 {
			c.Replace(i)
			time.Sleep(time.Second)
		}
		done.Store(true)
		callers.Wait()
		b.want(c, aTill, "t", int(sent.Load()))
	})
}

func TestTransactFollowsEarlierTells(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	slowly := persistence.Handle(b.tills, "slowly", func(_ till, p posting) ([]posting, error) {
		time.Sleep(time.Millisecond)
		return []posting{p}, nil
	}, till.sum)
	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		ctx, node := context.Background(), c.Node(0)
		for i := range 20 {
			id := fmt.Sprint(i)
			for range 5 {
				if err := slowly.Tell(ctx, node, id, posting{Key: strings.Repeat("x", 100<<10), Amount: 1}); err != nil {
					c.Fatal(err)
				}
			}
			if err := persistence.Transact(ctx, node, b.add(aLedger, id, 5), b.add(aTill, id, -5)); err != nil {
				c.Error(err)
			}
		}
	})
}

func TestTransactUnderOverload(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		c.Overload(200, time.Minute)
		var callers sync.WaitGroup
		errs := make([]error, 2000)
		for i := range errs {
			time.Sleep(5 * time.Millisecond)
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second) // rejections start after a timeout
				defer cancel()
				errs[i] = persistence.Transact(ctx, c, b.add(aLedger, fmt.Sprint(i), 1), b.add(aTill, fmt.Sprint(i), 1))
			})
		}

		callers.Wait()
		time.Sleep(time.Minute)
		codes := map[sharding.Code]int{}
		for i, err := range errs {
			codes[sharding.CodeOf(err)]++
			l, _ := b.ledgers.Load(context.Background(), c.Journal(), fmt.Sprint(i))
			if t, _ := b.tills.Load(context.Background(), c.Journal(), fmt.Sprint(i)); l.Seq != t.Seq || (err == nil && l.Seq != 1) || (err != nil && !sharding.MayHaveRun(err) && l.Seq != 0) {
				c.Errorf("got %d and %d events after error %v", l.Seq, t.Seq, err)
			}
		}

		// The number of commits varies, because each node notices the overload at a different time. More than 30
		// transactions commit before the first timeout.
		if codes[""] < 20 || codes[sharding.Overloaded] < len(errs)/10 {
			c.Errorf("got outcomes %v, want both commits and overload errors", codes)
		}
	})
}

func TestTransactStepsCopyTheirRequests(t *testing.T) {
	lists := persistence.NewState[[]int]("list")
	set := persistence.Update(lists, "set", func(_, next []int) ([]int, error) { return next, nil }, func(l []int) int { return l[0] })
	runOnce(t, []sharding.Entity{lists}, func(c *holdfasttest.Cluster) {
		var got [3]int
		steps := make([]sharding.Step, len(got))
		request := []int{0}
		for i := range steps {
			request[0] = i + 1
			steps[i] = set.On(fmt.Sprint(i), request, &got[i])
		}
		mustTransact(context.Background(), c, steps...)
		if want := [...]int{1, 2, 3}; got != want {
			c.Errorf("got %v, want %v", got, want)
		}
	})
}

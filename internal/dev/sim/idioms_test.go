package sim_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// An idiom is a way in which ordinary Go code sends two payments, a and b.
type idiom string

const (
	inSequence    idiom = "in sequence"
	retryLoop     idiom = "retry loop"
	retryTimeouts idiom = "retry loop with timeouts"
	withoutCancel idiom = "WithoutCancel"
	group         idiom = "errgroup"
	joined        idiom = "joined errors"
	// fallback pays b only if a was not run.
	fallback idiom = "fallback"
	// refund defers a refund of a, for the case that b is not run.
	refund idiom = "deferred refund"
)

var idioms = []idiom{inSequence, retryLoop, retryTimeouts, withoutCancel, group, joined, fallback, refund}

var errDeclined = sharding.Reject("declined")

// charge is a payment from a wallet. Name is unique in a history.
type charge struct {
	Wallet, Name string
	Declined     bool
}

// statement is one part of a generated function.
type statement struct {
	Idiom idiom
	A, B  charge
}

func (s statement) refund() charge { return charge{Wallet: s.A.Wallet, Name: s.A.Name + "-refund"} }

// generate returns a random function. Its statements share three wallets.
func generate(rnd *rand.Rand, name string) []statement {
	program := make([]statement, 1+rnd.IntN(3))
	for i := range program {
		draw := func(which string) charge {
			return charge{Wallet: fmt.Sprint(name, "-", rnd.IntN(3)), Name: fmt.Sprint(name, "/", i, which), Declined: rnd.IntN(12) == 0}
		}
		program[i] = statement{Idiom: idioms[rnd.IntN(len(idioms))], A: draw("a"), B: draw("b")}
	}
	return program
}

// shop runs generated functions. Besides the faults of the cluster, its wallets are randomly
// overloaded, slow or failing, and its functions are randomly interrupted after their last payment.
type shop struct {
	wallets *persistence.Type[[]string, string]
	orders  *persistence.Type[int, int]
	pay     sharding.Method[charge, struct{}]
	paid    sharding.Method[struct{}, []string]
	buy     sharding.Method[[]statement, struct{}]

	mu sync.Mutex
	// faults is nil while nothing is to go wrong.
	faults *rand.Rand
}

func (s *shop) setFaults(rnd *rand.Rand) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = rnd
}

// oneIn reports whether a fault with a probability of 1/n occurs.
func (s *shop) oneIn(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.faults != nil && s.faults.IntN(n) == 0
}

func newShop() *shop {
	s := &shop{
		wallets: persistence.NewType("wallet", func(paid []string, name string) []string { return append(paid, name) }),
		orders:  persistence.NewType("order", func(n, _ int) int { return n + 1 }),
	}
	s.wallets.Shards, s.orders.Shards = 6, 6
	s.pay = persistence.HandleResult(s.wallets, "pay", func(_ context.Context, _ persistence.Result[[]string], c charge) ([]string, error) {
		switch {
		case s.oneIn(5):
			return nil, sharding.Errorf(sharding.Overloaded, "simulated")
		case s.oneIn(20):
			return nil, errors.New("simulated failure")
		case s.oneIn(8):
			rig.Sleep(context.Background(), 1500*time.Millisecond) //nolint:contextcheck // it outlasts its caller
		}
		if c.Declined {
			return nil, errDeclined
		}
		return []string{c.Name}, nil
	}, func(persistence.Result[[]string]) struct{} { return struct{}{} })
	s.paid = persistence.Query(s.wallets, "paid", func(paid []string, _ struct{}) ([]string, error) { return paid, nil })
	s.buy = persistence.HandleResult(s.orders, "buy", func(ctx context.Context, _ persistence.Result[int], program []statement) ([]int, error) {
		for i, st := range program {
			if err := s.execute(ctx, st); err != nil {
				return nil, fmt.Errorf("statement %d: %w", i, err)
			}
		}
		if s.oneIn(3) {
			return nil, sharding.Errorf(sharding.Lost, "simulated")
		}
		return []int{1}, nil
	}, func(persistence.Result[int]) struct{} { return struct{}{} })
	return s
}

func (s *shop) charge(ctx context.Context, c charge) error {
	_, err := s.pay.Ask(ctx, sharding.RouterOf(ctx), c.Wallet, c)
	return err
}

func (s *shop) chargeBriefly(ctx context.Context, c charge) error {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	return s.charge(ctx, c)
}

func retry(ctx context.Context, c charge, send func(context.Context, charge) error) (err error) {
	for range 4 {
		if err = send(ctx, c); err == nil || errors.Is(err, errDeclined) || !rig.Sleep(ctx, 20*time.Millisecond) {
			break
		}
	}
	return err
}

func (s *shop) execute(ctx context.Context, st statement) (err error) {
	send := s.charge
	switch st.Idiom {
	case inSequence:
	case retryLoop:
		send = func(ctx context.Context, c charge) error { return retry(ctx, c, s.charge) }
	case retryTimeouts:
		send = func(ctx context.Context, c charge) error { return retry(ctx, c, s.chargeBriefly) }
	case withoutCancel:
		ctx = context.WithoutCancel(ctx)
	case group:
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return s.charge(ctx, st.A) })
		g.Go(func() error { return s.charge(ctx, st.B) })
		return g.Wait()
	case joined:
		return errors.Join(s.charge(ctx, st.A), s.charge(ctx, st.B))
	case fallback:
		if err := s.chargeBriefly(ctx, st.A); err == nil || sharding.MayHaveRun(err) {
			return err
		}
		return s.charge(ctx, st.B)
	case refund:
		if err := s.charge(ctx, st.A); err != nil {
			return err
		}
		defer func() {
			if err != nil && !sharding.MayHaveRun(err) {
				err = errors.Join(retry(context.WithoutCancel(ctx), st.refund(), s.charge), err)
			}
		}()
		return s.chargeBriefly(ctx, st.B)
	}

	if err := send(ctx, st.A); err != nil {
		return err
	}
	return send(ctx, st.B)
}

// checkPayments compares the payments of a function with a model in which it runs once. err is its
// result after the faults have ended.
func checkPayments(program []statement, paid map[string]int, err error) error {
	mayFail, reachable := false, true
	for _, st := range program {
		a, b, refunded := paid[st.A.Name], paid[st.B.Name], paid[st.refund().Name]
		complete := a == 1 && b == 1
		if st.Idiom == fallback {
			complete = a+b == 1
		}

		switch {
		case a > 1 || b > 1 || refunded > 1:
			return fmt.Errorf("%s paid twice", st.Idiom)
		case st.Idiom == fallback && a+b > 1:
			return errors.New("both the payment and its fallback were made")
		case refunded > a || refunded+b > 1:
			return errors.New("a refund was made for a purchase that was completed or never paid")
		case a+b > 0 && !reachable:
			return fmt.Errorf("%s paid although an earlier statement is incomplete", st.Idiom)
		case a+b > 0 && err != nil && !sharding.MayHaveRun(err):
			return fmt.Errorf("%s paid, but the error reports that nothing ran", st.Idiom)
		case !complete && err == nil:
			return fmt.Errorf("%s is incomplete, but the function succeeded", st.Idiom)
		}

		reachable = reachable && complete
		// A function that has continued after a failure sees that failure in every later run.
		mayFail = mayFail || st.A.Declined || st.B.Declined || st.Idiom == joined || st.Idiom == refund ||
			(st.Idiom == group && st.A.Wallet == st.B.Wallet)
	}
	if err != nil && !mayFail {
		return errors.New("the function still fails after the faults have ended")
	}
	return nil
}

// TestIdiomsPayOnce runs generated functions on a cluster with random faults. Set HOLDFAST_TEST_RUNS
// for more histories.
func TestIdiomsPayOnce(t *testing.T) {
	slowtest.Skip(t)
	s := newShop()
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 2), Entities: []sharding.Entity{s.wallets, s.orders}}, func(c *holdfasttest.Cluster) {
		rnd := rand.New(rand.NewPCG(c.Seed(), 1))
		programs := make([][]statement, 150)
		buy := func(i int, timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(sharding.CommandID(context.Background(), "purchase"), timeout)
			defer cancel()
			_, err := s.buy.Ask(ctx, c, fmt.Sprint(i), programs[i])
			return err
		}
		s.setFaults(rand.New(rand.NewPCG(c.Seed(), 2)))
		var clients sync.WaitGroup
		for i := range programs {
			programs[i] = generate(rnd, fmt.Sprint(i))
			delay, timeout := time.Duration(rnd.IntN(15_000))*time.Millisecond, time.Duration(1+rnd.IntN(5))*time.Second
			clients.Go(func() {
				rig.Sleep(context.Background(), delay)
				for attempt := 0; attempt < 3 && buy(i, timeout) != nil; attempt++ {
					rig.Sleep(context.Background(), 100*time.Millisecond)
				}
			})
		}

		c.Hurt(20 * time.Second)
		c.Heal()
		clients.Wait()
		s.setFaults(nil)
		rig.Sleep(context.Background(), 15*time.Second)

		succeeded := 0
		for i, program := range programs {
			result := buy(i, time.Minute)
			paid := map[string]int{}
			for wallet := range 3 {
				names, err := s.paid.Ask(c.Context(), c, fmt.Sprint(i, "-", wallet), struct{}{})
				if err != nil {
					c.Fatal(err)
				}
				for _, name := range names {
					paid[name]++
				}
			}

			if err := checkPayments(program, paid, result); err != nil {
				c.Errorf("%v\nfunction: %+v\npayments: %v\nresult: %v", err, program, paid, result)
			}
			if result == nil {
				succeeded++
			}
		}

		if succeeded < len(programs)/3 {
			c.Errorf("only %d of %d functions succeeded", succeeded, len(programs))
		}
	})
}

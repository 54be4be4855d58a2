package sharding_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// shop is a type whose entities have customers pay, and the accounts of these.
type shop struct {
	accounts *sharding.Type[int]
	pay      sharding.Method[int, int]
	paid     sharding.Method[struct{}, int]
	shops    *sharding.Type[struct{}]
	buy      sharding.Method[string, int]
}

var (
	errBroke  = sharding.Reject("broke")
	errClosed = sharding.Reject("closed")
)

// newShop has the customer who buys pay 10, and then runs the function.
func newShop(then func(ctx context.Context, pay func(customer string) error) error) *shop {
	s := &shop{accounts: sharding.NewType[int]("account"), shops: sharding.NewType[struct{}]("shop")}
	s.pay = sharding.HandleContext(s.accounts, "pay", func(_ context.Context, id string, paid *int, n int) (int, error) {
		if id == "broke" {
			return 0, errBroke
		}
		*paid += n
		return *paid, nil
	})
	s.paid = sharding.Handle(s.accounts, "paid", func(paid *int, _ struct{}) (int, error) { return *paid, nil })
	s.buy = sharding.HandleContext(s.shops, "buy", func(ctx context.Context, _ string, _ *struct{}, customer string) (int, error) {
		pay := func(customer string) error {
			_, err := s.pay.Ask(ctx, sharding.RouterOf(ctx), customer, 10)
			return err
		}
		if err := pay(customer); err != nil {
			return 0, err
		}
		return 0, then(ctx, pay)
	})
	return s
}

func TestNestedFailureMayHaveRun(t *testing.T) {
	slowtest.Skip(t)
	impossible := strings.Repeat("x", sharding.MaxEntityID+1)
	for name, c := range map[string]struct {
		customer string
		then     func(pay func(string) error) error
		want     sharding.Code
		refusal  error
	}{
		"the second cannot be":                {"anna", func(pay func(string) error) error { return pay(impossible) }, sharding.Failed, nil},
		"the second refuses":                  {"anna", func(pay func(string) error) error { return pay("broke") }, sharding.Failed, errBroke},
		"the first refuses":                   {"broke", nil, sharding.Rejected, errBroke},
		"the function refuses":                {"anna", func(func(string) error) error { return errClosed }, sharding.Rejected, errClosed},
		"the function refuses, and says why":  {"anna", func(pay func(string) error) error { return fmt.Errorf("%w: %w", errClosed, pay(impossible)) }, sharding.Rejected, errClosed},
		"the function says that it never ran": {"anna", func(func(string) error) error { return sharding.Errorf(sharding.Overloaded, "come back") }, sharding.Overloaded, nil},
	} {
		subtest(t, name, func(t *testing.T) {
			s := newShop(func(_ context.Context, pay func(string) error) error { return c.then(pay) })
			w := newWorld(t, 2, nil, s.accounts, s.shops)
			for _, n := range w.Nodes { // one of them asks another node
				_, err := s.buy.Ask(within(t, time.Minute), n, "7", c.customer)
				wantCode(t, err, c.want)
				if c.refusal != nil && !errors.Is(err, c.refusal) {
					t.Errorf("got %v, want the refusal %v in it", err, c.refusal)
				}
			}
		})
	}
}

func TestNestedCommandsRunOnceOnRetry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		runs, keys := 0, map[string]int{}
		s := newShop(func(ctx context.Context, pay func(string) error) error {
			keys[sharding.Key(ctx)]++
			runs++
			if runs < 3 {
				return sharding.Errorf(sharding.Lost, "the shard went away")
			}
			return pay("anna") // for a second thing, which is another command
		})
		w := newWorld(t, 1, nil, s.accounts, s.shops)
		ctx := within(t, time.Minute)
		for _, shop := range []string{"7", "8"} { // the id is that of one entity's command
			runs = 0
			if _, err := s.buy.Ask(sharding.CommandID(ctx, strings.Repeat("é", 128)), w.Nodes[0], shop, "anna"); err != nil || runs != 3 {
				t.Errorf("got %v after %d runs, want success after 3", err, runs)
			}
		}

		if got, err := s.paid.Ask(ctx, w.Nodes[0], "anna", struct{}{}); got != 40 || err != nil {
			t.Errorf("anna has paid %d, %v, want 40 for two things in each of two shops", got, err)
		}
		if len(keys) != 2 || keys[""] > 0 {
			t.Errorf("got keys %v, want one for each command", keys)
		}
	})
}

func TestFreshNestedCommandIDRunsAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newShop(nil)
		runs := 0
		try := sharding.HandleContext(s.shops, "try", func(ctx context.Context, _ string, _ *struct{}, _ struct{}) (int, error) {
			n, err := s.pay.Ask(sharding.CommandID(ctx, rand.Text()), sharding.RouterOf(ctx), "anna", 10)
			runs++
			if err == nil && runs < 3 {
				err = sharding.Errorf(sharding.Lost, "not enough yet")
			}
			return n, err
		})
		w := newWorld(t, 1, nil, s.accounts, s.shops)
		if got, err := try.Ask(sharding.CommandID(within(t, time.Minute), "order"), w.Nodes[0], "7", struct{}{}); got != 30 || err != nil {
			t.Errorf("got %d, %v, want 30 after three runs", got, err)
		}
	})
}

func TestJoinedErrorsMayHaveRunIfOneMay(t *testing.T) {
	not, open := &sharding.Error{Code: sharding.Unavailable, Type: "account", ID: "ben"}, &sharding.Error{Code: sharding.Lost, Type: "account", ID: "anna"}
	for _, test := range []struct {
		err  error
		want bool
	}{
		{errors.Join(not, open), true},
		{errors.Join(open, not), true},
		{fmt.Errorf("transfer: %w, then %w", not, open), true},
		{fmt.Errorf("transfer: %w", errors.Join(not, errors.New("closed"))), false},
		{errors.New("closed"), true},
		{nil, true},
	} {
		if got := sharding.MayHaveRun(test.err); got != test.want {
			t.Errorf("%v: got %v, want %v", test.err, got, test.want)
		}
	}
}

// A finished call must not keep the contexts of other calls, and with them their entities, alive.
func TestFinishedCallsAreCollected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var kept context.Context
		var finished []weak.Pointer[byte]
		s := newShop(func(ctx context.Context, _ func(string) error) error {
			kept = ctx //nolint:fatcontext // as a goroutine that outlives the call does
			finished = append(finished, weak.Make((*byte)(reflect.ValueOf(ctx).UnsafePointer())))
			return nil
		})
		w := newWorld(t, 1, nil, s.accounts, s.shops)
		for range 20 {
			if _, err := s.buy.Ask(within(t, time.Minute), w.Nodes[0], "7", "anna"); err != nil {
				t.Fatal(err)
			}
		}

		synctest.Wait()
		runtime.GC()
		for i, p := range finished[:len(finished)-1] {
			if p.Value() != nil {
				t.Errorf("the context of call %d is still reachable", i)
			}
		}
		runtime.KeepAlive(kept)
	})
}

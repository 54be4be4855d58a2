package persistencetest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	account   struct{ Balance int }
	deposited struct{ Amount int }
)

var errAmount = sharding.Reject("amount-not-positive")

func (a account) apply(e deposited) account { a.Balance += e.Amount; return a }

func (a account) deposit(amount int) ([]deposited, error) {
	if amount <= 0 {
		return nil, errAmount
	}
	return []deposited{{amount}}, nil
}

func (a account) balance() int { return a.Balance }

func TestGivenWhenThen(t *testing.T) {
	accounts := persistence.NewType("account", account.apply)
	deposit := persistence.Handle(accounts, "deposit", account.deposit, account.balance)
	kit := persistencetest.New(t, accounts)

	kit.Given("a", deposited{10}, deposited{20})
	got, err := deposit.Ask(t.Context(), kit, "a", 5)
	if err != nil || got != 35 {
		t.Fatalf("got %d %v, want 35", got, err)
	}

	kit.Then("a", deposited{5})

	if _, err := deposit.Ask(t.Context(), kit, "a", -1); !errors.Is(err, errAmount) || sharding.CodeOf(err) != sharding.Rejected {
		t.Fatalf("got %v, want the refusal", err)
	}
	kit.Then("a")

	ctx := sharding.CommandID(t.Context(), "key")
	for range 2 {
		if got, err := deposit.Ask(ctx, kit, "a", 1); err != nil || got != 36 {
			t.Fatalf("got %d %v, want 36", got, err)
		}
	}

	kit.Then("a", deposited{1})
	kit.Given("a", deposited{4})
	if r := kit.State("a"); r.State.Balance != 40 || r.Seq != 5 {
		t.Fatalf("got %+v, want 40 at 5", r)
	}
	if err := deposit.Tell(t.Context(), kit, "b", 1); err != nil {
		t.Fatal(err)
	}
	kit.Then("b", deposited{1})
}

// recorder is a testing.TB that notes failures.
type recorder struct {
	testing.TB
	errs []string
}

func (r *recorder) Error(args ...any)            { r.errs = append(r.errs, fmt.Sprint(args...)) }
func (r *recorder) Errorf(f string, args ...any) { r.errs = append(r.errs, fmt.Sprintf(f, args...)) }

func TestKitDetectsDifferentLoadedState(t *testing.T) {
	type state struct {
		At   time.Time
		Lost int `json:"-"`
	}
	for want, apply := range map[string]func(s state, e deposited) state{
		"Apply must depend": func(s state, _ deposited) state { s.At = time.Now(); return s },
		"codec":             func(s state, e deposited) state { s.Lost += e.Amount; return s },
	} {
		typ := persistence.NewType("x", apply)
		touch := persistence.Handle(typ, "touch", func(state, int) ([]deposited, error) { return []deposited{{1}}, nil }, func(state) int { return 0 })
		r := &recorder{TB: t}
		if _, err := touch.Ask(t.Context(), persistencetest.New(r, typ), "a", 1); err != nil {
			t.Fatal(err)
		}
		if len(r.errs) == 0 || !strings.Contains(r.errs[0], want) {
			t.Errorf("got failures %q, want one with %q", r.errs, want)
		}
	}
}

// visit has what reads the same after its codec, and is not the same in memory.
type visit struct {
	At    time.Time
	Notes []string          `json:",omitempty"`
	Tags  map[string]string `json:",omitempty"`
	Raw   json.RawMessage
	Lost  int `json:"-"`
}

func TestKitAcceptsEquivalentDecodedValues(t *testing.T) {
	visits := persistence.NewType("visit", func(_, v visit) visit { return v })
	enter := persistence.Handle(visits, "enter", func(_ visit, lost int) ([]visit, error) {
		now := time.Now().In(time.FixedZone("CEST", 7200))
		return []visit{{At: now, Notes: []string{}, Tags: map[string]string{}, Raw: json.RawMessage(`{ "a": "<b>" }`), Lost: lost}}, nil
	}, func(v visit) time.Time { return v.At })
	r := &recorder{TB: t}
	kit := persistencetest.New(r, visits)
	at, err := enter.Ask(t.Context(), kit, "a", 0)
	if err != nil {
		t.Fatal(err)
	}

	kit.Then("a", visit{At: at.Local(), Raw: json.RawMessage(`{"a":"<b>"}`)})
	if len(r.errs) > 0 {
		t.Fatalf("got %q, want no failure", r.errs)
	}
	if _, err := enter.Ask(t.Context(), kit, "a", 3); err != nil {
		t.Fatal(err)
	}
	if all := strings.Join(r.errs, "\n"); !strings.Contains(all, "Lost was 3 and is 0") {
		t.Errorf("got failures %q, want one about the field that is lost", all)
	}
}

// shelf is a state whose Apply writes into its map.
type shelf struct{ Items map[string]int }

func (s shelf) apply(item string) shelf {
	if s.Items == nil {
		s.Items = map[string]int{}
	}
	s.Items[item]++
	return s
}

var errFull = sharding.Reject("full")

func TestKitDetectsMutatingDecide(t *testing.T) {
	for name, tt := range map[string]struct {
		ahead func(typ *persistence.Type[shelf, string], s shelf, item string) (shelf, error)
		found bool
	}{
		"apply": {func(_ *persistence.Type[shelf, string], s shelf, item string) (shelf, error) {
			return s.apply(item), nil
		}, true},
		"LookAhead": {func(typ *persistence.Type[shelf, string], s shelf, item string) (shelf, error) {
			return typ.LookAhead(s, item)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			typ := persistence.NewType("shelf", shelf.apply)
			put := persistence.Handle(typ, "put", func(s shelf, item string) ([]string, error) {
				after, err := tt.ahead(typ, s, item)
				if err != nil {
					return nil, err
				}
				if len(after.Items) > 1 {
					return nil, errFull
				}
				return []string{item}, nil
			}, func(s shelf) int { return len(s.Items) })
			r := &recorder{TB: t}
			kit := persistencetest.New(r, typ)
			if _, err := put.Ask(t.Context(), kit, "a", "x"); err != nil {
				t.Fatal(err)
			}
			if _, err := put.Ask(t.Context(), kit, "a", "y"); !errors.Is(err, errFull) {
				t.Fatalf("got %v, want the refusal", err)
			}
			if found := len(r.errs) > 0; found != tt.found || (found && !strings.Contains(r.errs[0], `decide of method "put" changes the state`)) {
				t.Errorf("got failures %q, want one about decide: %v", r.errs, tt.found)
			}
		})
	}
}

func TestKitDetectsMutatingQueryAndReply(t *testing.T) {
	typ := persistence.NewType("shelf", shelf.apply)
	put := persistence.Handle(typ, "put", func(_ shelf, item string) ([]string, error) { return []string{item}, nil },
		func(s shelf) int { delete(s.Items, "x"); return len(s.Items) })
	count := persistence.Query(typ, "count", func(s shelf, _ struct{}) (int, error) { s.Items["y"]++; return len(s.Items), nil })
	r := &recorder{TB: t}
	kit := persistencetest.New(r, typ)
	if _, err := put.Ask(t.Context(), kit, "a", "x"); err != nil {
		t.Fatal(err)
	}
	if _, err := count.Ask(t.Context(), kit, "a", struct{}{}); err != nil {
		t.Fatal(err)
	}
	if all := strings.Join(r.errs, " "); !strings.Contains(all, `the reply of method "put"`) || !strings.Contains(all, `the query of method "count"`) {
		t.Errorf("got failures %q, want one about the reply and one about the query", r.errs)
	}
}

func TestUnexpectedEventsFail(t *testing.T) {
	accounts := persistence.NewType("account", account.apply)
	deposit := persistence.Handle(accounts, "deposit", account.deposit, account.balance)
	r := &recorder{TB: t}
	kit := persistencetest.New(r, accounts)
	if _, err := deposit.Ask(t.Context(), kit, "a", 5); err != nil {
		t.Fatal(err)
	}
	kit.Then("a", deposited{6})
	kit.Then("a", deposited{5}) // accounted for already
	if len(r.errs) != 2 || !strings.Contains(r.errs[0], "got events []deposited{{Amount: 5}}\nwant []deposited{{Amount: 6}}") {
		t.Errorf("got failures %q, want 2, with events as in a test", r.errs)
	}
}

// A trial that ends after a month unless it was bought.
type (
	trial struct {
		Ends  time.Time
		Ended int
	}
	trialEvent struct {
		Ends  time.Time `json:"ends,omitzero"`
		Ended bool      `json:"ended,omitempty"`
	}
)

func (s trial) apply(e trialEvent) trial {
	if e.Ended {
		return trial{Ended: s.Ended + 1}
	}
	s.Ends = e.Ends
	return s
}

func TestAdvanceFiresReminders(t *testing.T) {
	const month = 30 * 24 * time.Hour
	trials := persistence.NewType("trial", trial.apply)
	begin := persistence.HandleResult(trials, "begin", func(_ context.Context, r persistence.Result[trial], _ struct{}) ([]trialEvent, error) {
		return []trialEvent{{Ends: r.Now.Add(month)}}, nil
	}, func(r persistence.Result[trial]) time.Time { return r.State.Ends })
	persistence.Remind(trials, func(s trial) []persistence.Reminder {
		if s.Ends.IsZero() {
			return nil
		}
		return []persistence.Reminder{{Name: "end", Due: s.Ends}}
	}, func(context.Context, persistence.Result[trial], persistence.Reminder) ([]trialEvent, error) {
		return []trialEvent{{Ended: true}}, nil
	})
	kit := persistencetest.New(t, trials)
	ends, err := begin.Ask(t.Context(), kit, "called", struct{}{})
	if want := kit.Now().Add(month); err != nil || !ends.Equal(want) {
		t.Fatalf("got %v %v, want %v", ends, err, want)
	}

	kit.Then("called", trialEvent{Ends: ends})
	kit.Given("given", trialEvent{Ends: kit.Now().Add(2 * month)})
	kit.Advance(month - time.Millisecond)
	kit.Then("called")
	kit.Advance(time.Millisecond)
	kit.Then("called", trialEvent{Ended: true})
	kit.Then("given")
	kit.Advance(month)
	kit.Then("given", trialEvent{Ended: true})
	kit.Advance(12 * month)
	if got := kit.State("called").State.Ended + kit.State("given").State.Ended; got != 2 {
		t.Errorf("got %d trials ended, want 2", got)
	}
}

func TestKitReadsOlderEventVersions(t *testing.T) {
	accounts := persistence.NewType("account", account.apply)
	persistence.EventVersion(accounts, "event", 2, func(_ uint16, payload []byte) (deposited, error) {
		var units int
		err := sharding.DefaultCodec{}.Unmarshal(payload, &units)
		return deposited{units * 100}, err
	})
	persistence.Handle(accounts, "deposit", account.deposit, account.balance)
	kit := persistencetest.New(t, accounts)
	kit.Append("a", journal.Event{Type: "event", Version: 1, Payload: []byte("3")})
	if got := kit.State("a").State.Balance; got != 300 {
		t.Errorf("got %d, want 300", got)
	}
}

// A test may also bring a Router of its own with ctx.
func TestEntityCallsThroughCustomRouter(t *testing.T) {
	accounts := persistence.NewType("account", account.apply)
	deposit := persistence.Handle(accounts, "deposit", account.deposit, account.balance)
	orders := persistence.NewType("order", func(n int, _ struct{}) int { return n + 1 })
	pay := persistence.HandleResult(orders, "pay", func(ctx context.Context, r persistence.Result[int], amount int) ([]struct{}, error) {
		_, err := deposit.Ask(ctx, sharding.RouterOf(ctx), "shop", amount)
		return []struct{}{{}}, err
	}, func(r persistence.Result[int]) int { return r.State })
	kit, others := persistencetest.New(t, orders), persistencetest.New(t, accounts)
	ctx := sharding.RequireRouter(t.Context(), others, "")
	if got, err := pay.Ask(sharding.CommandID(ctx, "key"), kit, "o1", 5); got != 1 || err != nil {
		t.Errorf("got %d, %v, want 1", got, err)
	}

	others.Then("shop", deposited{5})
	if _, err := pay.Ask(ctx, kit, "o1", -5); !errors.Is(err, errAmount) {
		t.Errorf("got %v, want the refusal of the account", err)
	}
	others.Then("shop")
	kit.Then("o1", struct{}{})
}

func TestEntityCallsOtherEntities(t *testing.T) {
	accounts := persistence.NewType("account", account.apply)
	deposit := persistence.Handle(accounts, "deposit", account.deposit, account.balance)
	orders := persistence.NewType("order", func(n, by int) int { return n + by })
	pay := persistence.HandleResult(orders, "pay", func(ctx context.Context, r persistence.Result[int], amount int) ([]int, error) {
		_, err := deposit.Ask(sharding.CommandID(ctx, r.ID), sharding.RouterOf(ctx), "shop", amount)
		return []int{amount}, err
	}, func(r persistence.Result[int]) int { return r.State })
	kit, shop := persistencetest.New(t, orders), persistencetest.New(t, accounts)
	if _, err := pay.Ask(t.Context(), kit, "o1", 5); err == nil || !strings.Contains(err.Error(), "CallThrough") {
		t.Errorf("got %v, want an error that names CallThrough", err)
	}

	kit.CallThrough(shop)
	if got, err := pay.Ask(t.Context(), kit, "o1", 5); got != 5 || err != nil {
		t.Errorf("got %d, %v, want 5", got, err)
	}
	kit.Then("o1", 5)
	shop.Then("shop", deposited{5})
}

func TestChangeInPlaceIsReportedOnce(t *testing.T) {
	typ := persistence.NewState[map[int]bool]("set")
	add := persistence.HandlePure(typ, "add", func(r persistence.Result[map[int]bool], n int) ([]map[int]bool, error) {
		if r.State == nil {
			r.State = map[int]bool{}
		}
		r.State[n] = true
		return []map[int]bool{r.State}, nil
	}, func(r persistence.Result[map[int]bool]) int { return len(r.State) })

	r := &recorder{TB: t}
	kit := persistencetest.New(r, typ)
	for n := range 5 {
		if _, err := add.Ask(t.Context(), kit, "a", n); err != nil {
			t.Fatal(err)
		}
	}

	if len(r.errs) != 1 || !strings.Contains(r.errs[0], "maps.Clone") {
		t.Errorf("got the failures %q, want one that recommends a copy", r.errs)
	}
}

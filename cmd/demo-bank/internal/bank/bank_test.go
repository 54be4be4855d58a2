package bank

import (
	"errors"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

func first(events []Event) Event {
	if len(events) == 0 {
		return nil
	}
	return events[0]
}

func TestDecisions(t *testing.T) {
	deposit := func(n int64) func(Account) ([]Event, error) {
		return func(a Account) ([]Event, error) { return a.Deposit(Deposit{Amount: n}) }
	}
	withdraw := func(n int64) func(Account) ([]Event, error) {
		return func(a Account) ([]Event, error) { return a.Withdraw(Withdraw{Amount: n}) }
	}
	refund := func(n int64, of uint64) func(Account) ([]Event, error) {
		return func(a Account) ([]Event, error) {
			a.Refunded = []uint64{2, 5}
			return a.Refund(Refund{Amount: n, Of: of})
		}
	}
	tests := []struct {
		name    string
		balance int64
		decide  func(Account) ([]Event, error)
		want    int64 // the posting
		refused error
	}{
		{"deposit the least", 0, deposit(1), 1, nil},
		{"deposit the most", 0, deposit(MaxAmount), MaxAmount, nil},
		{"deposit up to the bound", MaxBalance - 5, deposit(5), 5, nil},
		{"deposit over the bound", MaxBalance - 5, deposit(6), 0, ErrExcessBalance},
		{"deposit into a full account", MaxBalance, deposit(1), 0, ErrExcessBalance},
		{"deposit nothing", 5, deposit(0), 0, ErrAmount},
		{"deposit a negative amount", 5, deposit(-1), 0, ErrAmount},
		{"deposit too much at once", 0, deposit(MaxAmount + 1), 0, ErrAmount},
		{"deposit what would overflow", MaxBalance, deposit(math.MaxInt64), 0, ErrAmount},
		{"withdraw all", 5, withdraw(5), -5, nil},
		{"withdraw more than there is", 5, withdraw(6), 0, ErrShortBalance},
		{"withdraw from a new account", 0, withdraw(1), 0, ErrShortBalance},
		{"withdraw nothing", 5, withdraw(0), 0, ErrAmount},
		{"withdraw a negative amount", 5, withdraw(-1), 0, ErrAmount},
		{"refund over the bound", MaxBalance, refund(7, 1), 7, nil},
		{"refund once more", 5, refund(1, 5), 0, ErrRefunded},
		{"refund what is to come", 5, refund(1, 8), 0, ErrNoTransaction},
		{"refund nothing that there is", 5, refund(1, 0), 0, ErrNoTransaction},
		{"refund nothing", 5, refund(0, 1), 0, ErrAmount},
		{"refund a negative amount", 5, refund(-1, 1), 0, ErrAmount},
		{"withdraw the least number", 5, withdraw(math.MinInt64), 0, ErrAmount},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			events, err := tt.decide(Account{Balance: tt.balance, Sequence: 7})
			if !errors.Is(err, tt.refused) || (tt.refused == nil && err != nil) {
				t.Fatalf("got error %v, want %v", err, tt.refused)
			}
			if err != nil {
				if len(events) != 0 {
					t.Errorf("refused, and got events %v, want none", events)
				}
				return
			}

			posted, ok := first(events).(Posted)
			if len(events) != 1 || !ok || posted.Amount != tt.want || posted.Balance != tt.balance+tt.want {
				t.Fatalf("got events %v, want one posting of %d", events, tt.want)
			}
			got := Account{Balance: tt.balance, Sequence: 7}.Apply(events[0]).Statement()
			if want := (Statement{Balance: tt.balance + tt.want, Sequence: 8}); got != want {
				t.Errorf("afterwards: got %+v, want %+v", got, want)
			}
		})
	}
}

func TestBalanceStaysWithinLimits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var a Account
	for range 10_000 {
		amount := random.Int64N(3*MaxAmount) - MaxAmount
		events, err := a.Deposit(Deposit{Amount: amount})
		if random.IntN(2) == 0 {
			events, err = a.Withdraw(Withdraw{Amount: amount})
		}
		before := a
		for _, e := range events {
			a = a.Apply(e)
		}
		if err != nil && (a.Balance != before.Balance || a.Sequence != before.Sequence) {
			t.Fatalf("a refusal changed %+v to %+v", before, a)
		}
		if a.Balance < 0 || a.Balance > MaxBalance {
			t.Fatalf("balance %d after %+v and amount %d", a.Balance, before, amount)
		}
	}
}

func TestRefundCountIsLimited(t *testing.T) {
	a := Account{Sequence: MaxRefunds + 1}
	for i := range uint64(MaxRefunds) {
		a.Refunded = append(a.Refunded, i+1)
	}
	if _, err := a.Refund(Refund{Amount: 1, Of: MaxRefunds + 1}); !errors.Is(err, ErrRefunds) {
		t.Errorf("got %v, want ErrRefunds", err)
	}
}

func TestApplyLeavesTheStateBeforeAsItWas(t *testing.T) {
	a := Account{Sequence: 9, Refunded: append(make([]uint64, 0, 8), 3, 7)}
	b := a.Apply(Posted{Amount: 1, Kind: Refunded, Of: 5})
	c := a.Apply(Posted{Amount: 1, Kind: Refunded, Of: 4})
	if got, want := [][]uint64{a.Refunded, b.Refunded, c.Refunded}, [][]uint64{{3, 7}, {3, 5, 7}, {3, 4, 7}}; !reflect.DeepEqual(got, want) {
		t.Errorf("refunded: got %v, want %v", got, want)
	}
}

func TestCommentsAreTextOfABoundedLength(t *testing.T) {
	a := Account{Sequence: 3}
	for name, tt := range map[string]struct {
		comment Comment
		want    error
	}{
		"a line":               {Comment{3, "rent for March, paid late: ü, 家賃"}, nil},
		"deleted":              {Comment{1, ""}, nil},
		"no such line":         {Comment{4, "x"}, ErrNoTransaction},
		"line 0":               {Comment{0, "x"}, ErrNoTransaction},
		"too long":             {Comment{1, strings.Repeat("ü", MaxComment+1)}, ErrComment},
		"as long as it may be": {Comment{1, strings.Repeat("ü", MaxComment)}, nil},
		"a line end":           {Comment{1, "a\nb"}, ErrComment},
		"not UTF-8":            {Comment{1, "\xff"}, ErrComment},
	} {
		t.Run(name, func(t *testing.T) {
			events, err := a.Comment(tt.comment)
			if !errors.Is(err, tt.want) || (tt.want == nil && (err != nil || len(events) != 1)) {
				t.Errorf("got %v, %v, want %v", events, err, tt.want)
			}
		})
	}
}

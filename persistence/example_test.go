package persistence_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
)

// An invoice that reminds its customer once when it is not paid.
type (
	Invoice struct {
		Remind time.Time
		Sent   int
	}
	InvoiceEvent struct {
		Issued   time.Time `json:"issued,omitzero"`
		Reminded bool      `json:"reminded,omitempty"`
		Paid     bool      `json:"paid,omitempty"`
	}
)

func (i Invoice) Apply(e InvoiceEvent) Invoice {
	switch {
	case e.Paid:
		i.Remind = time.Time{}
	case e.Reminded:
		i.Remind, i.Sent = time.Time{}, i.Sent+1
	default:
		i.Remind = e.Issued.Add(14 * 24 * time.Hour)
	}
	return i
}

func (i Invoice) Pending() []persistence.Reminder {
	if i.Remind.IsZero() {
		return nil
	}
	return []persistence.Reminder{{Name: "remind", Due: i.Remind}}
}

// printer stands for the *testing.T of a test.
type printer struct{ testing.TB }

func (printer) Helper()                   {}
func (printer) Context() context.Context  { return context.Background() }
func (printer) Error(args ...any)         { fmt.Println(args...) }
func (printer) Errorf(f string, a ...any) { fmt.Printf(f+"\n", a...) }
func (printer) Fatal(args ...any)         { fmt.Println(args...) }

func ExampleRemind() {
	invoices := persistence.NewType("invoice", Invoice.Apply)
	issue := persistence.HandleResult(invoices, "issue",
		func(_ context.Context, r persistence.Result[Invoice], _ struct{}) ([]InvoiceEvent, error) {
			return []InvoiceEvent{{Issued: r.Now}}, nil
		},
		func(r persistence.Result[Invoice]) time.Time { return r.State.Remind })
	pay := persistence.Handle(invoices, "pay",
		func(Invoice, struct{}) ([]InvoiceEvent, error) { return []InvoiceEvent{{Paid: true}}, nil },
		func(i Invoice) int { return i.Sent })
	persistence.Remind(invoices, Invoice.Pending,
		func(_ context.Context, r persistence.Result[Invoice], rem persistence.Reminder) ([]InvoiceEvent, error) {
			fmt.Println(rem.Name, r.ID)
			return []InvoiceEvent{{Reminded: true}}, nil
		})

	kit := persistencetest.New(printer{}, invoices) // in a test: its t; in a program: a node
	ctx := context.Background()
	for _, id := range []string{"1", "2"} {
		if _, err := issue.Ask(ctx, kit, id, struct{}{}); err != nil {
			fmt.Println(err)
		}
	}

	if _, err := pay.Ask(ctx, kit, "2", struct{}{}); err != nil {
		fmt.Println(err)
	}
	kit.Advance(30 * 24 * time.Hour)
	// Output: remind 1
}

func ExampleNewState() {
	type settings struct{ Theme string }
	users := persistence.NewState[settings]("settings")
	set := persistence.Update(users, "set-theme",
		func(s settings, theme string) (settings, error) {
			s.Theme = theme
			return s, nil
		},
		func(s settings) string { return s.Theme })

	kit := persistencetest.New(printer{}, users) // in a test: its t; in a program: a node
	for _, theme := range []string{"dark", "light"} {
		theme, err := set.Ask(context.Background(), kit, "alice", theme)
		fmt.Println(theme, err)
	}

	fmt.Println("revision", kit.State("alice").Seq)
	// Output:
	// dark <nil>
	// light <nil>
	// revision 2
}

func Example() {
	type deposited struct{ Amount int }
	accounts := persistence.NewType("account", func(balance int, e deposited) int { return balance + e.Amount })
	persistence.Event[deposited](accounts, "deposited")
	deposit := persistence.Handle(accounts, "deposit",
		func(_, amount int) ([]deposited, error) { return []deposited{{amount}}, nil },
		func(balance int) int { return balance })
	balance := persistence.Query(accounts, "balance", func(balance int, _ struct{}) (int, error) { return balance, nil })

	kit := persistencetest.New(printer{}, accounts) // a program would use a node instead
	ctx := context.Background()
	fmt.Println(deposit.Ask(ctx, kit, "alice", 100))
	fmt.Println(deposit.Ask(ctx, kit, "alice", 20))
	fmt.Println(balance.Ask(ctx, kit, "alice", struct{}{}))
	// Output:
	// 100 <nil>
	// 120 <nil>
	// 120 <nil>
}

package holdfasttest_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// purchase is paid by an order, which has a shop pay, which has an account pay; without a shop
// the order calls the account itself.
type purchase struct {
	ID            string
	Shop, Account string
	Account2      string // pays after the first one, if there is one
	Partner       string // how the last account behaves: "", slow, silent or refuses
}

// receipts are how often an entity has paid for each purchase.
type receipts map[string]int

var errNoMoney = sharding.Reject("no-money")

// payers are three types, each of whose entities may call one of the next type.
type payers struct {
	entities            []sharding.Entity
	order, shop, wallet sharding.Method[purchase, int]
	paid                map[string]sharding.Method[struct{}, receipts] // by type
}

func newPayers() *payers {
	p := &payers{paid: map[string]sharding.Method[struct{}, receipts]{}}
	add := func(name string, before func(ctx context.Context, q purchase) error) sharding.Method[purchase, int] {
		typ := persistence.NewType(name, func(r receipts, id string) receipts {
			next := maps.Clone(r)
			if next == nil {
				next = receipts{}
			}
			next[id]++
			return next
		})
		p.entities = append(p.entities, typ)
		p.paid[name] = persistence.Query(typ, "paid", func(r receipts, _ struct{}) (receipts, error) { return r, nil })
		return persistence.HandleResult(typ, "pay", func(ctx context.Context, _ persistence.Result[receipts], q purchase) ([]string, error) {
			if err := before(ctx, q); err != nil {
				return nil, err
			}
			return []string{q.ID}, nil
		}, func(r persistence.Result[receipts]) int { return len(r.State) })
	}
	p.order = add("order", func(ctx context.Context, q purchase) error {
		if q.Shop != "" {
			_, err := p.shop.Ask(ctx, sharding.RouterOf(ctx), q.Shop, q)
			return err
		}
		return p.withdraw(ctx, q)
	})
	p.shop = add("shop", p.withdraw)
	p.wallet = add("wallet", func(ctx context.Context, q purchase) error {
		var answer <-chan time.Time // a partner outside of the cluster
		switch q.Partner {
		case "refuses":
			return errNoMoney
		case "slow":
			answer = time.After(3 * time.Second)
		case "silent":
		default:
			return nil
		}

		select {
		case <-answer:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	return p
}

// withdraw has the accounts of a purchase pay, one after the other.
func (p *payers) withdraw(ctx context.Context, q purchase) error {
	first := q
	if q.Account2 != "" {
		first.Partner = ""
	}
	if _, err := p.wallet.Ask(ctx, sharding.RouterOf(ctx), q.Account, first); err != nil || q.Account2 == "" {
		return err
	}
	_, err := p.wallet.Ask(ctx, sharding.RouterOf(ctx), q.Account2, q)
	return err
}

// bill is a purchase and what its customer has heard.
type bill struct {
	purchase

	keyed bool
	err   error
}

// order returns the order that pays for the purchase.
func (b *bill) order() string { return "order of " + b.ID }

// model returns who has paid after the purchase has ended, and whether it succeeds.
func (b *bill) model() (paid map[string]bool, succeeds bool) {
	paid = map[string]bool{}
	if b.Account2 != "" {
		paid["wallet/"+b.Account] = true
	}
	if b.Partner == "refuses" || b.Partner == "silent" {
		return paid, false
	}
	paid["wallet/"+b.Account], paid["order/"+b.order()] = true, true
	if b.Account2 != "" {
		paid["wallet/"+b.Account2] = true
	}
	if b.Shop != "" {
		paid["shop/"+b.Shop] = true
	}
	return paid, true
}

// TestNestedPaymentsRunOnceUnderFaults runs purchases through chains of two to four entities under faults, and then
// compares the payers of each purchase with a simple model.
func TestNestedPaymentsRunOnceUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	p := newPayers()
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 5), Entities: p.entities}, func(c *holdfasttest.Cluster) {
		var mu sync.Mutex
		var bills []*bill
		ask := func(ctx context.Context, b *bill, limit time.Duration) {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			if b.keyed {
				ctx = sharding.CommandID(ctx, b.ID)
			}
			_, b.err = p.order.Ask(ctx, c, b.order(), b.purchase)
		}
		var customers sync.WaitGroup
		for customer := range 6 {
			customers.Add(1)
			c.Go(func(ctx context.Context) {
				defer customers.Done()
				rnd := rand.New(rand.NewPCG(c.Seed(), uint64(customer)))
				for n := range 20 {
					b := &bill{purchase: purchase{ID: fmt.Sprint(customer, "/", n), Account: fmt.Sprint(rnd.IntN(5))}, keyed: rnd.IntN(2) == 0}
					if rnd.IntN(2) == 0 {
						b.Shop = fmt.Sprint(rnd.IntN(3))
					}
					if rnd.IntN(3) == 0 {
						b.Account2 = fmt.Sprint(5 + rnd.IntN(5))
					}
					b.Partner = []string{"", "", "", "", "", "slow", "silent", "refuses"}[rnd.IntN(8)]
					mu.Lock()
					bills = append(bills, b)
					mu.Unlock()
					ask(ctx, b, time.Duration(1+rnd.IntN(8))*time.Second)
					time.Sleep(time.Duration(rnd.IntN(1000)) * time.Millisecond)
				}
			})
		}

		c.Hurt(30 * time.Second)
		c.Heal()
		customers.Wait()
		for _, b := range bills {
			if b.keyed && b.err != nil && b.Partner != "silent" { // an order with an id can always be sent again
				ask(c.Context(), b, time.Minute)
			}
		}

		times := map[string]receipts{}
		read := func(typ, id string, b *bill) int {
			name := typ + "/" + id
			if _, ok := times[name]; !ok {
				r, err := p.paid[typ].Ask(c.Context(), c, id, struct{}{})
				if err != nil {
					c.Fatalf("%s: %v", name, err)
				}
				times[name] = r
			}
			return times[name][b.ID]
		}
		for _, b := range bills {
			want, succeeds := b.model()
			ended := b.err == nil || (b.keyed && b.Partner != "silent")
			if (b.err == nil && !succeeds) || (b.err != nil && succeeds && b.keyed) {
				c.Errorf("%+v ended with %v, want success: %v", b.purchase, b.err, succeeds)
			}

			for _, who := range [][2]string{{"order", b.order()}, {"shop", b.Shop}, {"wallet", b.Account}, {"wallet", b.Account2}} {
				if who[1] == "" {
					continue
				}
				got, pays := read(who[0], who[1], b), want[who[0]+"/"+who[1]]
				switch {
				case got > 1, got == 1 && !pays, ended && pays && got != 1:
					c.Errorf("%s %s has paid %d times for %+v, which ended with %v, want at most once and by the model: %v", who[0], who[1], got, b.purchase, b.err, pays)
				case got > 0 && b.err != nil && !sharding.MayHaveRun(b.err):
					c.Errorf("%s %s has paid for %+v (with an id: %v), which has not run, it says: %v", who[0], who[1], b.purchase, b.keyed, b.err)
				}
			}
		}
	})
}

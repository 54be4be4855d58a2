package holdfasttest_test

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// A concert sells each seat to one customer.
type (
	Concert struct{ Seats map[int]int } // seat -> customer
	Booked  struct{ Seat, Customer int }
)

var ErrTaken = sharding.Reject("seat-taken")

func (c Concert) Apply(e Booked) Concert {
	seats := map[int]int{e.Seat: e.Customer}
	maps.Copy(seats, c.Seats)
	return Concert{seats}
}

func (c Concert) Book(b Booked) ([]Booked, error) {
	if _, taken := c.Seats[b.Seat]; taken {
		return nil, ErrTaken
	}
	return []Booked{b}, nil
}

func (c Concert) Sold() int                                    { return len(c.Seats) }
func (c Concert) Plan(_ struct{}) (seats map[int]int, _ error) { return c.Seats, nil }

var (
	concerts = persistence.NewType("concert", Concert.Apply)
	book     = persistence.Handle(concerts, "book", Concert.Book, Concert.Sold)
	plan     = persistence.Query(concerts, "plan", Concert.Plan)
)

func TestNoSeatIsSoldTwice(t *testing.T) {
	holdfasttest.Run(t, holdfasttest.Config{Runs: 5, StrictRetries: true, Entities: []sharding.Entity{concerts}}, func(c *holdfasttest.Cluster) {
		tickets := make(chan Booked, 100)
		for customer := range 20 {
			c.Go(func(ctx context.Context) {
				for seat := range 5 { // five seats, which all want
					once := sharding.CommandID(ctx, fmt.Sprint(customer, "/", seat))
					if _, err := book.Ask(once, c, "tonight", Booked{seat, customer}); err == nil {
						tickets <- Booked{seat, customer}
					}
					time.Sleep(5 * time.Second)
				}
			})
		}

		c.Hurt(30 * time.Second)
		c.Heal()
		for seat := range 5 { // perhaps nobody has reached the concert for one of them
			_, _ = book.Ask(c.Context(), c, "tonight", Booked{seat, 99})
		}

		seats, err := plan.Ask(c.Context(), c, "tonight", struct{}{})
		if err != nil || len(seats) != 5 {
			c.Errorf("got %v, %v, want 5 seats sold", seats, err)
		}
		for range len(tickets) {
			if got := <-tickets; seats[got.Seat] != got.Customer {
				c.Errorf("customer %d has a ticket for seat %d, which belongs to customer %d", got.Customer, got.Seat, seats[got.Seat])
			}
		}
	})
}

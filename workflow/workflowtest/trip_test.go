package workflowtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// Places are the seats of a flight, or the rooms of a hotel, that are taken.
type Places int

var ErrFull = sharding.Reject("full")

func placesOf(name string, all Places) (*persistence.Type[Places, int], sharding.Method[int, Places], sharding.Method[int, Places]) {
	t := persistence.NewType(name, func(taken Places, n int) Places { return taken + Places(n) })
	count := func(taken Places) Places { return taken }
	take := persistence.Handle(t, "take", func(taken Places, n int) ([]int, error) {
		if taken+Places(n) > all {
			return nil, ErrFull
		}
		return []int{n}, nil
	}, count)
	release := persistence.Handle(t, "release", func(_ Places, n int) ([]int, error) { return []int{-n}, nil }, count)
	return t, take, release
}

var (
	flights, takeSeats, releaseSeats = placesOf("flight", 3)
	hotels, takeRooms, _             = placesOf("hotel", 2)
)

type Guest struct{ Mail string }

var (
	guests    = persistence.NewState[Guest]("guest")
	setGuest  = persistence.Update(guests, "set", func(_, g Guest) (Guest, error) { return g, nil }, func(Guest) struct{} { return struct{}{} })
	readGuest = persistence.Query(guests, "read", func(g Guest, _ struct{}) (Guest, error) { return g, nil })
)

func sendMail(context.Context, string, string) error { return nil }

type Trip struct {
	Guest, Flight, Hotel string
	People               int
}

var trips = workflow.New("trip", func(ctx context.Context, w *workflow.Run, t Trip) (bool, error) {
	if _, err := takeSeats.Ask(ctx, w, t.Flight, t.People); err != nil {
		return false, err // refused: nothing was taken
	}
	if _, err := takeRooms.Ask(ctx, w, t.Hotel, t.People); err != nil {
		_, undo := releaseSeats.Ask(w.Always(ctx), w, t.Flight, t.People)
		return false, errors.Join(err, undo)
	}
	return workflow.Step(ctx, w, "mail", func(ctx context.Context) (mailed bool, err error) {
		guest, err := readGuest.Ask(ctx, sharding.RouterOf(ctx), t.Guest, struct{}{})
		if err != nil || guest.Mail == "" {
			return false, err
		}
		return true, sendMail(ctx, sharding.Key(ctx), guest.Mail)
	})
})

func TestTripBookingIsAtomic(t *testing.T) {
	kit := workflowtest.New(t, trips, flights, hotels, guests)
	kit.CrashEverywhere(func(kit *workflowtest.Kit) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if _, err := setGuest.Ask(ctx, kit, "guest-17", Guest{"anna@example.com"}); err != nil {
			kit.Fatal(err)
		}
		if mailed, err := trips.Run(ctx, kit, "order-7", Trip{"guest-17", "LH 1", "Ritz", 2}); !mailed || err != nil {
			kit.Errorf("got %v, %v, want a mail", mailed, err)
		}
		if _, err := trips.Run(ctx, kit, "order-8", Trip{"guest-18", "LH 1", "Ritz", 1}); !errors.Is(err, ErrFull) {
			kit.Errorf("got %v, want a full hotel", err)
		}
	})
}

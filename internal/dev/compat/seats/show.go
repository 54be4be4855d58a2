package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

const holdFor = 10 * time.Minute

// Show is the state of a concert. Its maps and slices are changed in place by Apply.
type Show struct {
	Price int             // cents, of one seat
	Seats []string        // who has each seat: the id of a hold, or "" if it is free; seat 1 is Seats[0]
	Holds map[string]Hold // those that are not confirmed
	Free  int
	Stats
}

// Hold is a number of seats that someone has until some time.
type Hold struct {
	Seats []int
	Until time.Time
}

// ShowEvent is what happens to a show. Held is different in each release.
type ShowEvent interface{ showEvent() }

type (
	// Opened: seats are for sale, each for a price in cents.
	Opened struct{ Price, Seats int }
	// Sold: a hold was confirmed.
	Sold struct {
		Hold  string
		Seats []int
	}
	// Released: the seats of a hold are free again.
	Released struct {
		Hold    string
		Seats   []int
		Expired bool
	}
)

func (Opened) showEvent()   {}
func (Held) showEvent()     {}
func (Sold) showEvent()     {}
func (Released) showEvent() {}

var (
	errNoShow  = sharding.Reject("no-such-show")
	errOpened  = sharding.Reject("show-exists")
	errTaken   = sharding.Reject("seats-taken")
	errExpired = sharding.Reject("hold-expired")
)

// Apply says what a show is after an event.
func (s Show) Apply(e ShowEvent) Show {
	switch e := e.(type) {
	case Opened:
		s.Price, s.Free = e.Price, e.Seats
		s.Seats, s.Holds = make([]string, e.Seats), map[string]Hold{}
	case Held:
		for _, no := range e.Seats {
			s.Seats[no-1] = e.Hold
		}
		s.Holds[e.Hold] = Hold{e.Seats, e.until()}
		s.Free -= len(e.Seats)
	case Sold:
		delete(s.Holds, e.Hold)
		s.Stats = s.sold(len(e.Seats))
	case Released:
		for _, no := range e.Seats {
			s.Seats[no-1] = ""
		}
		delete(s.Holds, e.Hold)
		s.Free += len(e.Seats)
	}
	return s
}

func (s Show) open(o Opened) ([]ShowEvent, error) {
	if s.Seats != nil {
		return nil, errOpened
	}
	return []ShowEvent{o}, nil
}

// Reserve holds the first seats that are free.
type Reserve struct {
	Hold  string `json:"hold"`
	Count int    `json:"count"`
}

func reserve(r persistence.Result[Show], q Reserve) ([]ShowEvent, error) {
	s := r.State
	if s.Seats == nil {
		return nil, errNoShow
	}
	var seats []int
	for i, by := range s.Seats {
		if by == "" && len(seats) < q.Count {
			seats = append(seats, i+1)
		}
	}
	if len(seats) < q.Count {
		return nil, fmt.Errorf("%w: %d are free", errTaken, s.Free)
	}
	return []ShowEvent{Held{q.Hold, seats, r.Now.Add(holdFor)}}, nil
}

// Reservation is what a hold got.
type Reservation struct {
	Seats []int `json:"seats"`
	Price int   `json:"price"`
}

func reserved(d persistence.Done[Show, ShowEvent, Reserve]) Reservation {
	h, _ := d.Events[0].(Held) // reserve causes nothing else
	return Reservation{h.Seats, len(h.Seats) * d.State.Price}
}

func (s Show) confirm(hold string) ([]ShowEvent, error) {
	h, ok := s.Holds[hold]
	if !ok {
		return nil, errExpired
	}
	return []ShowEvent{Sold{hold, h.Seats}}, nil
}

// release never refuses, so that it can undo.
func (s Show) release(hold string) ([]ShowEvent, error) {
	h, ok := s.Holds[hold]
	if !ok {
		return nil, nil
	}
	return []ShowEvent{Released{Hold: hold, Seats: h.Seats}}, nil
}

// next is the one reminder of a show: the end of its oldest hold.
func (s Show) next() []persistence.Reminder {
	var due time.Time
	for _, h := range s.Holds {
		if due.IsZero() || h.Until.Before(due) {
			due = h.Until
		}
	}
	if due.IsZero() {
		return nil
	}
	return []persistence.Reminder{{Name: "expire", Due: due}}
}

func expire(_ context.Context, r persistence.Result[Show], rem persistence.Reminder) ([]ShowEvent, error) {
	var events []ShowEvent
	for id, h := range r.State.Holds {
		if !h.Until.After(rem.Due) {
			events = append(events, Released{id, h.Seats, true})
		}
	}
	return events, nil
}

// Summary is what a show looks like from outside.
type Summary struct {
	Free int `json:"free"`
	Held int `json:"held"`
	Stats
}

func (s Show) describe(struct{}) (Summary, error) { return Summary{s.Free, len(s.Holds), s.Stats}, nil }

// plan lists who has each seat. The state is copied, because the reply is encoded later.
func (s Show) plan(struct{}) ([]string, error) { return slices.Clone(s.Seats), nil }

var (
	shows        = newShows()
	openShow     = persistence.Handle(shows, "open", Show.open, none[Show])
	reserveSeats = persistence.HandleDone(shows, "reserve", func(_ context.Context, r persistence.Result[Show], q Reserve) ([]ShowEvent, error) {
		return reserve(r, q)
	}, reserved)
	confirmHold = persistence.Handle(shows, "confirm", Show.confirm, none[Show])
	releaseHold = persistence.Handle(shows, "release", Show.release, none[Show])
	describe    = persistence.Query(shows, "describe", Show.describe)
	seatPlan    = persistence.Query(shows, "plan", Show.plan)
)

func newShows() *persistence.Type[Show, ShowEvent] {
	t := persistence.NewType("show", Show.Apply)
	persistence.Event[Opened](t, "opened")
	nameHeld(t)
	persistence.Event[Sold](t, "sold")
	persistence.Event[Released](t, "released")
	persistence.Remind(t, Show.next, expire)
	return t
}

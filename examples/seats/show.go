package main

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

const maxSeats, maxPrice, holdFor = 20_000, 10_000_000, 10 * time.Minute

// Concert is the public description of a show.
type Concert struct {
	Name  string `json:"name"`
	Price int    `json:"price"` // of a seat, in cents
	Seats int    `json:"seats"`
}

// Show is the state of an entity.
type Show struct {
	Concert
	By    []string        // the hold that has each seat, or "" if it is free. Seat 1 is By[0].
	Holds map[string]Hold // that are not sold yet
	Free  int
}

// Hold reserves seats for a limited time. Its ID is a secret, because it allows buying or releasing them.
type Hold struct {
	ID    string    `json:"id"`
	Seats []int     `json:"seats"`
	Price int       `json:"price"` // of all its seats
	Until time.Time `json:"until"`
}

// Change is an event: a show opens, or the seats of a hold are held, sold or released.
type Change struct {
	Opened Concert `json:"opened,omitzero"`
	Hold   Hold    `json:"hold,omitzero"`
	By     string  `json:"by,omitempty"`   // the new holder of the seats
	Free   int     `json:"free,omitempty"` // the change in the number of free seats
}

var (
	errNoShow  = sharding.Reject("no-such-show")
	errBadShow = sharding.Reject("bad-show")
	errTaken   = sharding.Reject("seats-taken")
	errBadSeat = sharding.Reject("no-such-seat")
	errBadName = sharding.Reject("bad-name")
	errExpired = sharding.Reject("hold-expired")
	errExists  = sharding.Reject("hold-exists")
)

// Apply returns the show after a change. The entity owns its state, so Apply may modify it in place.
func (s Show) Apply(c Change) Show {
	if c.Opened.Seats > 0 {
		return Show{c.Opened, make([]string, c.Opened.Seats), map[string]Hold{}, c.Free}
	}
	for _, no := range c.Hold.Seats {
		s.By[no-1] = c.By
	}
	delete(s.Holds, c.Hold.ID)
	if c.Free < 0 {
		s.Holds[c.Hold.ID] = c.Hold
	}
	s.Free += c.Free
	return s
}

func (s Show) open(c Concert) ([]Change, error) {
	switch {
	case s.By != nil && s.Concert == c:
		return nil, nil
	case s.By != nil:
		return nil, sharding.Reject("show-exists")
	case c.Name == "" || c.Price <= 0 || c.Price > maxPrice || c.Seats < 1 || c.Seats > maxSeats:
		return nil, fmt.Errorf("%w: it needs a name, a price of 1 to %d cents and 1 to %d seats", errBadShow, maxPrice, maxSeats)
	}
	return []Change{{Opened: c, Free: c.Seats}}, nil
}

// Wish is a request for a hold. It takes over the seats of another hold, or names seats, or takes the first
// Count free ones.
type Wish struct {
	Hold     string `json:"hold" required:"true" pattern:"^[\\w-]{1,64}$"`
	Replaces string `json:"replaces,omitempty" pattern:"^[\\w-]{1,64}$"`
	Seats    []int  `json:"seats,omitempty"`
	Count    int    `json:"count,omitempty" minimum:"1"`
}

func reserve(_ context.Context, r persistence.Result[Show], q Wish) ([]Change, error) {
	s, seats := r.State, slices.Compact(slices.Sorted(slices.Values(q.Seats)))
	hold := func(seats []int) Change {
		return Change{Hold: Hold{q.Hold, seats, len(seats) * s.Price, r.Now.Add(holdFor)}, By: q.Hold, Free: -len(seats)}
	}
	old, replaces := s.Holds[q.Replaces]
	switch _, exists := s.Holds[q.Hold]; {
	case s.By == nil:
		return nil, errNoShow
	case q.Hold == "": // that would mark the seats as free
		return nil, fmt.Errorf("%w: a hold needs a name", errBadName)
	case exists:
		return nil, errExists
	case q.Replaces != "" && (len(seats) > 0 || q.Count > 0):
		return nil, fmt.Errorf("%w: select either a hold or seats", errBadSeat)
	case replaces:
		return []Change{{Hold: old, Free: len(old.Seats)}, hold(old.Seats)}, nil
	case q.Replaces != "":
		return nil, fmt.Errorf("%w: the seats are no longer held", errExpired)
	}

	for i := 0; len(q.Seats) == 0 && i < len(s.By) && len(seats) < q.Count; i++ {
		if s.By[i] == "" {
			seats = append(seats, i+1)
		}
	}

	for _, no := range seats {
		if no < 1 || no > len(s.By) {
			return nil, fmt.Errorf("%w: %d", errBadSeat, no)
		}
		if s.By[no-1] != "" {
			return nil, fmt.Errorf("%w: seat %d is taken", errTaken, no)
		}
	}

	if len(seats) == 0 || len(seats) < q.Count {
		return nil, fmt.Errorf("%w: %d seats are free", errTaken, s.Free)
	}
	return []Change{hold(seats)}, nil
}

func (s Show) sell(hold string) ([]Change, error) {
	if h, ok := s.Holds[hold]; ok {
		return []Change{{Hold: h, By: hold}}, nil
	}
	return nil, errExpired
}

// Release is a request to free the seats of a hold.
type Release struct {
	Hold string `json:"hold" pattern:"^[\\w-]{1,64}$"`
}

// release never rejects, so it can compensate for a failed purchase.
func (s Show) release(q Release) ([]Change, error) {
	if h, ok := s.Holds[q.Hold]; ok {
		return []Change{{Hold: h, Free: len(h.Seats)}}, nil
	}
	return nil, nil
}

// ends returns the reminders of a show, at which its holds expire.
func (s Show) ends() (all []persistence.Reminder) {
	for id, h := range s.Holds {
		all = append(all, persistence.Reminder{Name: "end", Key: id, Due: h.Until})
	}
	return all
}

func end(_ context.Context, r persistence.Result[Show], rem persistence.Reminder) ([]Change, error) {
	return r.State.release(Release{rem.Key})
}

// Summary is the public state of a show.
type Summary struct {
	Concert
	Free int `json:"free"`
}

func (s Show) describe(struct{}) (Summary, error) {
	if s.By == nil {
		return Summary{}, errNoShow
	}
	return s.summary(), nil
}

func (s Show) summary() Summary { return Summary{s.Concert, s.Free} }

// plan returns "held", "sold" or "" for each seat. It does not reveal the IDs of holds.
func (s Show) plan(struct{}) ([]string, error) {
	plan := make([]string, len(s.By))
	for i, by := range s.By {
		if by != "" {
			plan[i] = "sold"
		}
	}
	for _, h := range s.Holds {
		for _, no := range h.Seats {
			plan[no-1] = "held"
		}
	}
	return plan, nil
}

func none[S any](S) struct{} { return struct{}{} }

var (
	shows       = persistence.NewType("show", Show.Apply)
	openShow    = persistence.Handle(shows, "open", Show.open, Show.summary)
	reserveSeat = persistence.HandleDone(shows, "reserve", reserve, func(d persistence.Done[Show, Change, Wish]) Hold { return d.Events[len(d.Events)-1].Hold })
	sellHold    = persistence.Handle(shows, "sell", Show.sell, none[Show])
	releaseHold = persistence.Handle(shows, "release", Show.release, none[Show])
	describe    = persistence.Query(shows, "describe", Show.describe)
	seatPlan    = persistence.Query(shows, "plan", Show.plan)
)

func init() { persistence.Remind(shows, Show.ends, end) }

var db *sql.DB // of the view, a table of all shows

func listing(view *projection.SQL) sharding.Entity {
	return projection.New(projection.Config[Change, *sql.Tx]{
		Name: "listing", Source: shows, View: view, Handle: list,
		Schema: []string{`CREATE TABLE listing (show TEXT PRIMARY KEY, name TEXT, price INTEGER, seats INTEGER, free INTEGER)`},
	})
}

// list counts the free seats. A show is inserted when it opens.
func list(ctx context.Context, tx *sql.Tx, e projection.Envelope[Change]) error {
	_, err := tx.ExecContext(ctx, `INSERT INTO listing VALUES ($1, $2, $3, $4, $5) ON CONFLICT (show) DO UPDATE SET free = listing.free + excluded.free`,
		e.Entity, e.Event.Opened.Name, e.Event.Opened.Price, e.Event.Opened.Seats, e.Event.Free)
	return err
}

// Listed is a show that was found.
type Listed struct {
	Show string `json:"show"`
	Summary
}

// search finds shows by a part of their name.
func search(ctx context.Context, _ sharding.Router, _ string, q struct {
	Text string `json:"q"`
},
) ([]Listed, error) {
	return api.Rows[Listed](db.QueryContext(ctx, `SELECT * FROM listing WHERE name LIKE '%' || $1 || '%' ORDER BY free DESC, show LIMIT 100`, q.Text))
}

package persistence_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Show has the seats of a theatre that are reserved, until when.
type Show struct{ Until map[int]time.Time }

// Seat is an event: reserved until a time, or free again.
type Seat struct {
	No    int
	Until time.Time
}

// Reserve is a command for some seats, whichever are free.
type Reserve struct{ Seats int }

// Reserved is its reply.
type Reserved struct {
	Asked int
	Seats []int
}

func (s Show) Apply(e Seat) Show {
	until := map[int]time.Time{}
	maps.Copy(until, s.Until)
	until[e.No] = e.Until
	if e.Until.IsZero() {
		delete(until, e.No)
	}
	return Show{until}
}

func (s Show) Pending() []persistence.Reminder {
	var all []persistence.Reminder
	for no, at := range s.Until {
		all = append(all, persistence.Reminder{Name: "free", Key: fmt.Sprint(no), Due: at})
	}
	return all
}

func newShows() (*persistence.Type[Show, Seat], sharding.Method[Reserve, Reserved]) {
	shows := persistence.NewType("show", Show.Apply)
	reserve := persistence.HandleDone(shows, "reserve",
		func(_ context.Context, r persistence.Result[Show], q Reserve) ([]Seat, error) {
			var seats []Seat
			for no := 1; len(seats) < q.Seats; no++ {
				if r.State.Until[no].IsZero() {
					seats = append(seats, Seat{no, r.Now.Add(time.Hour)})
				}
			}
			return seats, nil
		},
		func(d persistence.Done[Show, Seat, Reserve]) Reserved {
			reply := Reserved{Asked: d.Request.Seats}
			for _, e := range d.Events {
				reply.Seats = append(reply.Seats, e.No)
			}
			return reply
		})
	persistence.Remind(shows, Show.Pending, func(_ context.Context, _ persistence.Result[Show], rem persistence.Reminder) ([]Seat, error) {
		var no int
		_, err := fmt.Sscan(rem.Key, &no)
		return []Seat{{No: no}}, err
	})
	return shows, reserve
}

func TestRepeatReportsFirstRunResult(t *testing.T) {
	shows, reserve := newShows()
	kit := persistencetest.New(t, shows)
	first := sharding.CommandID(t.Context(), "first")
	for _, tt := range []struct {
		ctx  context.Context //nolint:containedctx // a case
		want []int
	}{{first, []int{1, 2}}, {t.Context(), []int{3, 4}}, {first, []int{1, 2}}} {
		got, err := reserve.Ask(tt.ctx, kit, "hamlet", Reserve{2})
		if err != nil || got.Asked != 2 || !slices.Equal(got.Seats, tt.want) {
			t.Errorf("got %+v, %v, want seats %v", got, err, tt.want)
		}
	}
}

func TestRemindersOfOneNameAndTimeAreToldApartByTheirKeys(t *testing.T) {
	shows, reserve := newShows()
	kit := persistencetest.New(t, shows)
	shardtest.MustAsk(t.Context(), t, reserve, kit, "hamlet", Reserve{3})
	kit.Advance(2 * time.Hour)
	got, err := reserve.Ask(t.Context(), kit, "hamlet", Reserve{1})
	if err != nil || !slices.Equal(got.Seats, []int{1}) {
		t.Errorf("after the reservations have ended: got %+v, %v, want seat 1", got, err)
	}
}

func TestUnkeyedReminderCommandIDIsStable(t *testing.T) {
	rem := persistence.Reminder{Name: "free", Due: time.UnixMilli(1_700_000_000_000)}
	sum := sha256.Sum256([]byte(`"show" "hamlet" "free" 1700000000000 "tell"`))
	if got, want := rem.CommandID("show", "hamlet", "tell"), "reminder-"+hex.EncodeToString(sum[:16]); got != want {
		t.Errorf("got %s, want %s: a call that an older node has made would run again", got, want)
	}
	keyed := rem
	keyed.Key = "1"
	if keyed.CommandID("show", "hamlet", "tell") == rem.CommandID("show", "hamlet", "tell") {
		t.Error("got the same id with another key")
	}
}

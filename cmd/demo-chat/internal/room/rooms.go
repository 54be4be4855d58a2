package room

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// shards is low, to limit the overhead on a cluster of two small tasks.
	shards = 100
	// maxRooms and maxBytes limit the rooms that a node keeps in memory.
	maxRooms = 2000
	maxBytes = 64 << 20
	// MaxPage is the maximum number of lines that History returns.
	MaxPage = 200
)

// Rooms is the entity type of rooms, with its methods.
type Rooms struct {
	Type  *persistence.Type[Room, Said]
	say   sharding.Method[Say, Receipt]
	since sharding.Method[Since, Page]
}

// NewRooms declares the entity type. said is called on the room's node after lines have been stored. It is
// called at most once per line, and not at all if the node fails first.
func NewRooms(said func(ctx context.Context, room string, lines []Line)) *Rooms {
	t := persistence.NewType("room", Room.Apply)
	t.Shards = shards
	t.PassivateAfter = 5 * time.Minute
	t.Passivation = sharding.Passivation{MaxEntities: maxRooms, MaxBytes: maxBytes}
	persistence.Event[Said](t, "said")
	if said != nil {
		persistence.Effect(t, func(ctx context.Context, r persistence.Result[Room], events []Said) {
			lines := r.State.Lines[max(0, len(r.State.Lines)-len(events)):]
			said(ctx, r.ID, append([]Line(nil), lines...))
		})
	}

	return &Rooms{
		Type: t,
		say: persistence.HandlePure(t, "say",
			func(r persistence.Result[Room], q Say) ([]Said, error) {
				return r.State.Say(q, r.Now)
			},
			func(r persistence.Result[Room]) Receipt { return r.State.Receipt() }),
		since: persistence.Query(t, "since", Room.Since),
	}
}

// Client calls the rooms from a node.
type Client struct {
	Rooms  *Rooms
	Router sharding.Router
	// Store is the journal, for pages of old lines.
	Store journal.Streams
}

// Say posts a line, once for each combination of name and key. It retries until ctx is done.
func (c Client) Say(ctx context.Context, room string, s Say) (Receipt, error) {
	if err := CheckRoom(room); err != nil {
		return Receipt{}, err
	}
	if err := s.check(); err != nil {
		return Receipt{}, err
	}
	return c.Rooms.say.Ask(sharding.CommandID(ctx, s.Key+" "+s.Name), c.Router, room, s) // no key has a space
}

// Since returns the lines in the room's memory that follow the given ID.
func (c Client) Since(ctx context.Context, room string, after uint64) (Page, error) {
	if err := CheckRoom(room); err != nil {
		return Page{}, err
	}
	return c.Rooms.since.Ask(ctx, c.Router, room, Since{After: after})
}

// History reads up to limit lines that precede the given ID from the journal, oldest first.
func (c Client) History(ctx context.Context, room string, before uint64, limit int) ([]Line, error) {
	if err := CheckRoom(room); err != nil {
		return nil, err
	}
	limit = max(1, min(limit, MaxPage))
	after := uint64(0)
	if before > uint64(limit)+1 {
		after = before - uint64(limit) - 1
	}

	var lines []Line
	for rec, err := range c.Rooms.Type.History(ctx, c.Store, room, after) {
		if err != nil {
			return nil, err
		}
		if rec.Seq >= before {
			break
		}
		e := rec.Event
		lines = append(lines, Line{ID: rec.Seq, Name: e.Name, Text: e.Text, Key: e.Key, At: e.At})
	}
	return lines, nil
}

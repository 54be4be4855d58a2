package bulk

import (
	"math"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Limits for one stream in the result of Access.Read. They limit the size of the result.
const (
	// MaxRows applies to the events and to the command records separately.
	MaxRows = 64
	// MaxPayload is the size limit of an event or a reply, and MaxSnapshot applies to a snapshot.
	MaxPayload  = 2 << 10
	MaxSnapshot = 64 << 10
)

// In the rows of a SQL store, these versions distinguish other data from events.
const (
	SnapshotRow = -1
	CommandRow  = -2
)

// Contents is the data of a stream.
type Contents struct {
	journal.Page
	// Commands has no particular order.
	Commands []journal.Command
	// Snapshot is nil if there is none.
	Snapshot *journal.Snapshot
	// Unfit is set if the stream is too large or damaged, and must be read separately. The other fields are then invalid.
	Unfit bool
}

// Row is an event, a snapshot or a command record, as a SQL store returns it.
type Row struct {
	Seq, Generation, Epoch, Activation, Time, Version int64
	// Name is the type of an event or the ID of a command. It is empty in the row that replaces deleted events.
	Name          string
	Payload, Hash []byte
	// Large is set if the payload was omitted because of its size.
	Large bool
}

// Add adds a row, and keeps its payload. Events must be added in order.
func (c *Contents) Add(r *Row) {
	switch {
	case c.Unfit || r.Large:
		c.Unfit = true
	case r.Version == SnapshotRow && r.Activation == 0:
		c.Snapshot, c.Unfit = &journal.Snapshot{Seq: uint64(r.Seq), Payload: r.Payload}, r.Seq < 1
	case r.Version == CommandRow && len(r.Hash) == 16:
		c.Commands = append(c.Commands, journal.Command{ID: r.Name, Hash: [16]byte(r.Hash), Reply: r.Payload, Seq: uint64(r.Seq), Time: time.Unix(0, r.Time)})
		c.Unfit = len(c.Commands) == MaxRows
	// The row is malformed, or is an event after a gap, or is a tombstone (which has no name) that does not come first.
	case r.Seq < 1 || r.Generation < 0 || r.Epoch < 0 || r.Activation < 1 || r.Version < 0 || r.Version > math.MaxUint16,
		uint64(r.Seq) != c.Forgotten+uint64(len(c.Events))+1 && r.Name != "",
		r.Name == "" && (len(c.Events) > 0 || c.Forgotten > 0):
		c.Unfit = true
	case r.Name == "":
		c.Forgotten = uint64(r.Seq)
	default:
		c.Events = append(c.Events, journal.Recorded{
			Event: journal.Event{Type: r.Name, Version: uint16(r.Version), Payload: r.Payload},
			Token: journal.Token{Generation: uint64(r.Generation), Epoch: uint64(r.Epoch), Activation: uint64(r.Activation)},
			Seq:   uint64(r.Seq), Time: time.Unix(0, r.Time),
		})
		c.Unfit = len(c.Events) == MaxRows-1 // one more row may replace deleted events
	}
}

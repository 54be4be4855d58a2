package legacy

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	// errMoved rejects a record that is based on an outdated state.
	errMoved = sharding.Reject("remittance-moved-on")
	// errReplaced rejects a request from a remitter whose successor has already written Barred.
	errReplaced = sharding.Reject("remitter-replaced")
)

// RemitEvent is an event of the book.
type RemitEvent interface{ remitEvent() }

// Begun records the request. Key is the random prefix of its command IDs.
type Begun struct {
	Source      string    `json:"source"`
	Destination string    `json:"destination"`
	Amount      int64     `json:"amount"`
	Key         string    `json:"key"`
	At          time.Time `json:"at"`
	Deadline    time.Time `json:"deadline"`
}

// Barred records that a remitter found no work and is about to be forgotten. Delayed requests from before Turn
// are rejected, because no remitter would execute them.
type Barred struct {
	Turn Turn `json:"turn"`
}

// Moved records a change of stage.
type Moved struct {
	To bank.Stage `json:"to"`
	// Line is the sequence number of the posting that caused the change.
	Line uint64 `json:"line,omitempty"`
	// Reason explains why the remittance will fail.
	Reason string `json:"reason,omitempty"`
}

// Tried records a failed attempt and the time of the next one.
type Tried struct {
	Error string    `json:"error"`
	Next  time.Time `json:"next"`
}

// Overdue records that the deadline has passed.
type Overdue struct{}

// Stuck records that the attempts are exhausted, so an operator must intervene.
type Stuck struct{}

// Resolved records an admin operation.
type Resolved struct {
	Action bank.Action `json:"action"`
	Note   string      `json:"note,omitempty"`
	At     time.Time   `json:"at"`
	// Deadline replaces the previous deadline.
	Deadline time.Time `json:"deadline"`
}

func (Begun) remitEvent()    {}
func (Barred) remitEvent()   {}
func (Moved) remitEvent()    {}
func (Tried) remitEvent()    {}
func (Overdue) remitEvent()  {}
func (Stuck) remitEvent()    {}
func (Resolved) remitEvent() {}

// Turn orders the requests of a remittance's successive remitters across nodes. Turns are compared by shard
// assignment, and then by a per-node counter.
type Turn struct {
	Generation uint64 `json:"generation"`
	Epoch      uint64 `json:"epoch"`
	Number     uint64 `json:"number"`
}

func (t Turn) before(u Turn) bool {
	return cmp.Or(cmp.Compare(t.Generation, u.Generation), cmp.Compare(t.Epoch, u.Epoch), cmp.Compare(t.Number, u.Number)) < 0
}

// Booked is the state of a remittance in the book. The zero value means that it does not exist.
type Booked struct {
	bank.Remittance

	// Key is the prefix of the remittance's command IDs.
	Key string `json:"key"`
	// Cancelling is set if an operator has requested cancellation.
	Cancelling bool `json:"cancelling,omitempty"`
	// Barred is the earliest turn that may still start or resume the remittance.
	Barred Turn `json:"barred,omitzero"`
}

// isInProgress reports whether there is work left.
func (r Booked) isInProgress() bool { return r.Stage != "" && !r.Settled() && !r.Stuck }

// Apply returns the remittance after e.
func (r Booked) Apply(e RemitEvent) Booked {
	r.Sequence++
	switch e := e.(type) {
	case Begun:
		r.Stage, r.Source, r.Destination, r.Amount = bank.Withdrawing, e.Source, e.Destination, e.Amount
		r.Key, r.Begun, r.Deadline = e.Key, e.At, e.Deadline
	case Barred:
		r.Barred = e.Turn
	case Moved:
		switch r.Stage {
		case bank.Withdrawing:
			r.Withdrawal = e.Line
		case bank.Depositing:
			if e.To == bank.Succeeded {
				r.Deposit = e.Line
			}
		case bank.Refunding:
			r.Refund = e.Line
		case bank.Succeeded, bank.Failed:
		}
		r.Stage, r.Attempts, r.Error, r.Next = e.To, 0, "", time.Time{}
		if e.Reason != "" {
			r.Reason = e.Reason
		}
		if r.Settled() {
			r.Stuck, r.Cancelling = false, false
		}
	case Tried:
		r.Attempts++
		r.Error, r.Next = e.Error, e.Next
	case Overdue:
		r.Overdue = true
	case Stuck:
		r.Stuck = true
	case Resolved:
		r.Note, r.Stuck, r.Attempts, r.Error, r.Next = e.Note, false, 0, "", time.Time{}
		r.Overdue, r.Deadline = false, e.Deadline
		switch e.Action {
		case bank.Cancel:
			r.Cancelling = true
		case bank.Close:
			r.Stage, r.Reason = bank.Failed, bank.ReasonClosed
		case bank.Retry:
		}
	}
	return r
}

// begin is the command that starts a remittance.
type begin struct {
	bank.Remit
	Key      string        `json:"key"`
	Patience time.Duration `json:"patience"`
	Turn     Turn          `json:"turn"`
}

func (b begin) decide(_ context.Context, r persistence.Result[Booked]) ([]RemitEvent, error) {
	s := r.State
	switch {
	case s.Stage != "" && (s.Source != b.Source || s.Destination != b.Destination || s.Amount != b.Amount):
		return nil, fmt.Errorf("%w: the remittance moves %d from %s to %s", bank.ErrRemittanceReused, s.Amount, s.Source, s.Destination)
	case s.Stage != "":
		return nil, nil
	case b.Turn.before(s.Barred):
		return nil, errReplaced
	}
	if err := b.Validate(); err != nil {
		return nil, err
	}
	return []RemitEvent{Begun{
		Source: b.Source, Destination: b.Destination, Amount: b.Amount, Key: b.Key, At: r.Now.UTC(), Deadline: r.Now.Add(b.Patience).UTC(),
	}}, nil
}

// bar is the command that a remitter sends when it finds no work.
type bar struct {
	Turn Turn `json:"turn"`
}

func (b bar) decide(_ context.Context, r persistence.Result[Booked]) ([]RemitEvent, error) {
	if r.State.isInProgress() || r.State.Settled() || b.Turn.before(r.State.Barred) {
		return nil, nil
	}
	return []RemitEvent{Barred(b)}, nil
}

// record is the command that stores the outcome of an attempt. At is the sequence number that the attempt was
// based on.
type record struct {
	At      uint64  `json:"at"`
	Moved   []Moved `json:"moved,omitempty"`
	Tried   *Tried  `json:"tried,omitempty"`
	Overdue bool    `json:"overdue,omitempty"`
	Stuck   bool    `json:"stuck,omitempty"`
}

func (c record) decide(_ context.Context, r persistence.Result[Booked]) ([]RemitEvent, error) {
	if r.Seq != c.At || r.State.Settled() {
		return nil, fmt.Errorf("%w: %d things happened to it, not %d", errMoved, r.Seq, c.At)
	}
	var events []RemitEvent
	for _, m := range c.Moved {
		events = append(events, m)
	}
	if c.Tried != nil {
		events = append(events, *c.Tried)
	}
	if c.Overdue {
		events = append(events, Overdue{})
	}
	if c.Stuck {
		events = append(events, Stuck{})
	}
	return events, nil
}

// Ordered is the command for an admin operation.
type Ordered struct {
	Action bank.Action `json:"action"`
	Note   string      `json:"note,omitempty"`
	// Patience is the time until the new deadline. The Saga sets it, and the remitter sets Turn.
	Patience time.Duration `json:"patience"`
	Turn     Turn          `json:"turn"`
}

func (c Ordered) decide(_ context.Context, r persistence.Result[Booked]) ([]RemitEvent, error) {
	switch {
	case r.State.Stage == "":
		return nil, bank.ErrNoRemittance
	case r.State.Settled():
		return nil, fmt.Errorf("%w: it has %s", bank.ErrSettled, r.State.Stage)
	case c.Action == bank.Cancel && r.State.Stage == bank.Refunding:
		return nil, fmt.Errorf("%w: use retry", bank.ErrNoCancel)
	case c.Turn.before(r.State.Barred):
		return nil, errReplaced
	}
	return []RemitEvent{Resolved{Action: c.Action, Note: c.Note, At: r.Now.UTC(), Deadline: r.Now.Add(c.Patience).UTC()}}, nil
}

// book is the entity type that stores each remittance's request and progress.
type book struct {
	typ     *persistence.Type[Booked, RemitEvent]
	begin   sharding.Method[begin, Booked]
	bar     sharding.Method[bar, Booked]
	record  sharding.Method[record, Booked]
	resolve sharding.Method[Ordered, Booked]
	status  sharding.Method[struct{}, Booked]
}

// bookShards and remitterShards are lower than the accounts' shard count, because each remitter shard stores a
// list of its entities.
const (
	bookShards     = 256
	remitterShards = 64
	// bookIdle is how long an idle remittance stays in memory.
	bookIdle = 15 * time.Second
)

func newBook() *book {
	t := persistence.NewType("remittance", Booked.Apply)
	t.Shards, t.PassivateAfter, t.SnapshotAtStop = bookShards, bookIdle, -1
	persistence.Event[Begun](t, "begun")
	persistence.Event[Barred](t, "barred")
	persistence.Event[Moved](t, "moved")
	persistence.Event[Tried](t, "tried")
	persistence.Event[Overdue](t, "overdue")
	persistence.Event[Stuck](t, "stuck")
	persistence.Event[Resolved](t, "resolved")
	return &book{
		typ:     t,
		begin:   handleRemit(t, "begin", begin.decide),
		bar:     handleRemit(t, "bar", bar.decide),
		record:  handleRemit(t, "record", record.decide),
		resolve: handleRemit(t, "resolve", Ordered.decide),
		status:  persistence.Query(t, "status", func(r Booked, _ struct{}) (Booked, error) { return r, nil }),
	}
}

func handleRemit[Q any](t *persistence.Type[Booked, RemitEvent], name string,
	decide func(Q, context.Context, persistence.Result[Booked]) ([]RemitEvent, error),
) sharding.Method[Q, Booked] {
	return persistence.HandleResult(t, name,
		func(ctx context.Context, r persistence.Result[Booked], q Q) ([]RemitEvent, error) {
			return decide(q, ctx, r)
		},
		func(r persistence.Result[Booked]) Booked { return r.State })
}

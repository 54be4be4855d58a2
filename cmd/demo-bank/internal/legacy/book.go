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
	// errMoved: the recorder has not seen the latest state.
	errMoved = sharding.Reject("remittance-moved-on")
	// errReplaced: a later remitter has found nothing to do and is forgotten.
	errReplaced = sharding.Reject("remitter-replaced")
)

// RemitEvent is what happens to remittances.
type RemitEvent interface{ remitEvent() }

// Begun: the remittance was asked for. The keys under which its commands run
// are drawn once.
type Begun struct {
	Source      string    `json:"source"`
	Destination string    `json:"destination"`
	Amount      int64     `json:"amount"`
	Key         string    `json:"key"`
	At          time.Time `json:"at"`
	Deadline    time.Time `json:"deadline"`
}

// Barred: nobody works on the remittance from now on, since there was nothing to
// do. What a remitter asked for before Turn and has not arrived would have nobody
// to carry it out, so it is refused.
type Barred struct {
	Turn Turn `json:"turn"`
}

// Moved: the remittance is in another stage.
type Moved struct {
	To bank.Stage `json:"to"`
	// Line is the sequence number of the posting that brought it there.
	Line uint64 `json:"line,omitempty"`
	// Reason why it will fail.
	Reason string `json:"reason,omitempty"`
}

// Tried: an attempt at the present stage failed; the next one is at a time.
type Tried struct {
	Error string    `json:"error"`
	Next  time.Time `json:"next"`
}

// Overdue: the deadline has passed.
type Overdue struct{}

// Stuck: the attempts are used up; only an operator can go on.
type Stuck struct{}

// Resolved: an operator gave an order.
type Resolved struct {
	Action bank.Action `json:"action"`
	Note   string      `json:"note,omitempty"`
	At     time.Time   `json:"at"`
	// Deadline is a new one.
	Deadline time.Time `json:"deadline"`
}

func (Begun) remitEvent()    {}
func (Barred) remitEvent()   {}
func (Moved) remitEvent()    {}
func (Tried) remitEvent()    {}
func (Overdue) remitEvent()  {}
func (Stuck) remitEvent()    {}
func (Resolved) remitEvent() {}

// Turn puts in order what the remitters of one remittance ask of its book, on
// whatever node they are: by the assignment of their shard, and by a number that
// the node counts up.
type Turn struct {
	Generation uint64 `json:"generation"`
	Epoch      uint64 `json:"epoch"`
	Number     uint64 `json:"number"`
}

func (t Turn) before(u Turn) bool {
	return cmp.Or(cmp.Compare(t.Generation, u.Generation), cmp.Compare(t.Epoch, u.Epoch), cmp.Compare(t.Number, u.Number)) < 0
}

// Booked is the state of a remittance in the book. The zero value is none.
type Booked struct {
	bank.Remittance

	// Key begins the ids of its commands.
	Key string `json:"key"`
	// Cancelling: an operator wants the money back.
	Cancelling bool `json:"cancelling,omitempty"`
	// Barred is the turn before which nothing may begin it or have it go on any more.
	Barred Turn `json:"barred,omitzero"`
}

// underWay reports whether there is work left.
func (r Booked) underWay() bool { return r.Stage != "" && !r.Settled() && !r.Stuck }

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

// begin is Remit with what was drawn and set for it.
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

// bar is asked for by a remitter that has found nothing to do.
type bar struct {
	Turn Turn `json:"turn"`
}

func (b bar) decide(_ context.Context, r persistence.Result[Booked]) ([]RemitEvent, error) {
	if r.State.underWay() || r.State.Settled() || b.Turn.before(r.State.Barred) {
		return nil, nil
	}
	return []RemitEvent{Barred(b)}, nil
}

// record is what became of an attempt by someone who had seen so many events.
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

// Ordered is an operator's order.
type Ordered struct {
	Action bank.Action `json:"action"`
	Note   string      `json:"note,omitempty"`
	// Patience until the new deadline, and Turn: whoever passes the order on sets them.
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

// book keeps remittances: what was asked for and what became of it.
type book struct {
	typ     *persistence.Type[Booked, RemitEvent]
	begin   sharding.Method[begin, Booked]
	bar     sharding.Method[bar, Booked]
	record  sharding.Method[record, Booked]
	resolve sharding.Method[Ordered, Booked]
	status  sharding.Method[struct{}, Booked]
}

// bookShards and remitterShards are fewer than accounts have: each shard of the
// remitters keeps a record.
const (
	bookShards     = 256
	remitterShards = 64
	// bookIdle is how long a remittance stays in memory that nobody asks about.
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

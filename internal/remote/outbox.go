package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// Bounds are the limits of one lane. The zero value of a field means its default.
type Bounds struct {
	// QueueLen is the maximum number of messages that wait to be sent. Defaults to
	// 16384.
	QueueLen int
	// QueueBytes limits the total size of the queued payloads. A message is accepted as
	// long as the queue is below the limit, even if that message takes it over the limit.
	// Payloads of 64 KiB or more have a separate limit of the same size, so that they
	// cannot crowd out small ones. Defaults to 32 MiB.
	QueueBytes int
	// MaxMessage is the maximum payload of one message or reply. Defaults to 16 MiB.
	MaxMessage int
	// MaxAsks is the maximum number of asks that wait for a reply. Defaults to 65536.
	MaxAsks int
}

// WithDefaults returns b with its zero fields set to their defaults.
func (b Bounds) WithDefaults() Bounds {
	set := func(v *int, d int) {
		if *v == 0 {
			*v = d
		}
	}
	set(&b.QueueLen, 16384)
	set(&b.QueueBytes, 32<<20)
	set(&b.MaxMessage, 16<<20)
	set(&b.MaxAsks, 65536)
	return b
}

// maxAsk is the time limit of an ask whose context has no deadline.
const maxAsk = time.Hour

// frameCost is the size that a message adds to a batch besides its payload.
const frameCost = 48

// An outbox holds the outgoing messages of one [Lane] in a bounded queue, and tracks the requests (asks) that are
// waiting for a reply. It has no connection and starts no goroutines. The lane calls Take to get the messages to
// send, and Complete to deliver the replies.
//
// The methods are safe for concurrent use, except that only one goroutine at a time may
// call Take.
//
//	Post ──> queued ──Take──> sent ──Complete──> done
//	            │               │
//	          Expire          Expire, LoseSent, Close
//	         NotSent         Timeout, LaneLost
//
// For every ask that Post accepted, Done is called exactly once, and never while a lock
// is held.
type outbox struct {
	bounds    Bounds
	deadlines *deadlines
	start     time.Time
	wake      wait.Signal

	mu     sync.Mutex
	closed bool
	room   chan struct{} // closed when there is room again; nil when no goroutine waits

	queue []queued // queue[head:] waits, dead asks included
	head  int
	live  int // waiting messages whose ask has not failed
	small int // payload bytes of the small ones among those
	large int // payload bytes of the large ones
	// passed: the last batch passed a large message, so the next turn is that one's.
	passed bool
	// passing holds the ordering keys of the large messages that the current batch
	// overtakes.
	passing passedOrders
	// answering means that callers are receiving replies and will probably send
	// again, so their messages are batched.
	answering bool
	// held: the messages wait for Flush.
	held atomic.Bool

	entries []askEntry
	free    int32 // first free entry, -1 when none
	asks    int
	// since is when pending asks last started waiting without any reply, or zero if
	// there are none.
	since time.Time
	wheel [wheelSize]int32 // first slot of each bucket, -1 when none
	tick  int64            // last tick that was expired
}

type queued struct {
	service  Service
	payload  []byte
	ask      uint64 // gone for a message that has left the queue
	deadline time.Time
	order    Order
}

// gone marks the gap of a message that has left the queue. No ask has this number.
const gone = ^uint64(0)

// outgoing is a message that Take returned for sending.
type outgoing struct {
	Service Service
	Payload []byte
	// Ask identifies the ask in Complete. It is 0 for a tell.
	Ask uint64
	// Deadline of the ask, zero for a tell.
	Deadline time.Time

	order Order
}

// newOutbox returns an empty outbox whose asks are expired by d.
func newOutbox(b Bounds, d *deadlines) *outbox {
	o := &outbox{bounds: b.WithDefaults(), deadlines: d, start: time.Now(), wake: wait.NewSignal(), free: -1, passing: passedOrders{}}
	for i := range o.wheel {
		o.wheel[i] = -1
	}
	d.add(o)
	return o
}

// sendAtOnce is the number of queued messages that triggers a send even if more
// may follow, so that the peer can handle them while this node prepares the next
// batch.
const sendAtOnce = 32

// Wake returns a channel that receives a value when Take has messages to return.
func (o *outbox) Wake() <-chan struct{} { return o.wake }

// Post queues a message like [Lane.Post], and returns the number of the ask.
func (o *outbox) Post(p Post) (ask uint64, err error) {
	if len(p.Payload) > o.bounds.MaxMessage {
		return 0, &Error{Code: CodeTooLarge, Text: fmt.Sprintf("payload for %q has %d bytes, the bound is %d: send it in parts or raise MaxMessage on all nodes", p.Service, len(p.Payload), o.bounds.MaxMessage)}
	}
	if len(p.Service) > maxName {
		return 0, &Error{Code: CodeTooLarge, Text: fmt.Sprintf("the name of service %q has %d bytes, the bound is %d", p.Service[:32], len(p.Service), maxName)}
	}
	if p.Done != nil && p.Deadline.IsZero() {
		return 0, &Error{Code: CodeNotSent, Text: fmt.Sprintf("an ask of %q needs a deadline", p.Service)}
	}

	o.mu.Lock()
	if o.closed {
		o.mu.Unlock()
		return 0, ErrClosed
	}
	if !o.hasRoom(len(p.Payload)) {
		o.mu.Unlock()
		return 0, ErrQueueFull
	}

	q := queued{service: p.Service, payload: p.Payload, deadline: p.Deadline, order: p.Order}
	if p.Done != nil {
		q.ask = o.addAsk(p)
		if o.since.IsZero() {
			o.since = time.Now()
		}
	}

	// Reuse the space of sent messages instead of growing the queue.
	if len(o.queue) == cap(o.queue) && o.head > len(o.queue)/2 {
		o.compact()
	}
	o.queue = append(o.queue, q)
	o.adjustTotals(len(p.Payload), 1)

	// The first message triggers a send, unless callers are receiving replies and are about to add more. If this is the
	// only ask or it completes a batch, a caller that flushes sends it itself, which is cheaper than waking the lane's
	// goroutine.
	many := o.live == sendAtOnce
	wake := many || (o.live == 1 && !o.answering)
	if wake && p.Flushes && q.ask != 0 && (many || o.asks == 1) {
		wake = false
		o.held.Store(true)
	}
	o.mu.Unlock()

	if wake {
		o.wake.Notify()
	}
	if p.Done != nil {
		o.deadlines.checkAfter(p.Deadline)
	}
	return q.ask, nil
}

// Flush is [Flusher.Flush] for a transport that always sends in its own goroutine.
func (o *outbox) Flush() {
	if o.held.Load() && o.held.Swap(false) {
		o.wake.Notify()
	}
}

// Unanswered is [Lane.Unanswered].
func (o *outbox) Unanswered() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() {
		return 0
	}
	return time.Since(o.since)
}

// queueLen returns the number of queued messages.
func (o *outbox) queueLen() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.live
}

// expectsMore reports whether to wait for more messages. None follows if a single caller waits for the only
// ask, and to yield may wake a thread.
func (o *outbox) expectsMore() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.live < sendAtOnce && (o.asks > 1 || o.live > o.asks)
}

// WaitRoom is [Lane.WaitRoom].
func (o *outbox) WaitRoom(ctx context.Context) error {
	for {
		o.mu.Lock()
		if o.closed {
			o.mu.Unlock()
			return ErrClosed
		}
		if o.hasRoomForAll() {
			o.mu.Unlock()
			return nil
		}
		if o.room == nil {
			o.room = make(chan struct{})
		}

		room := o.room
		o.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Ask posts an ask, waiting for room in the queue if necessary, and blocks until
// the reply arrives or ctx is done.
func (o *outbox) Ask(ctx context.Context, s Service, payload []byte) ([]byte, error) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(maxAsk)
	}
	replies := make(chan askReply, 1)
	post := Post{Service: s, Payload: payload, Deadline: deadline, Done: func(payload []byte, err error) {
		replies <- askReply{Payload: payload, Err: err}
	}}
	ask, err := o.Post(post)
	for errors.Is(err, ErrQueueFull) {
		if err := o.WaitRoom(ctx); err != nil {
			return nil, &Error{Code: CodeNotSent, Text: err.Error(), Err: err}
		}
		ask, err = o.Post(post)
	}
	if err != nil {
		return nil, err
	}

	select {
	case r := <-replies:
		return r.Payload, r.Err
	case <-ctx.Done():
		o.Cancel(ask, context.Cause(ctx))
		r := <-replies // from Cancel, or from what ended the ask before
		return r.Payload, r.Err
	}
}

// Cancel fails an open ask: with CodeTimeout when it was sent, otherwise with
// CodeNotSent.
func (o *outbox) Cancel(ask uint64, cause error) {
	o.mu.Lock()
	if o.findAsk(ask) == nil {
		o.mu.Unlock()
		return
	}
	r := o.failAsk(int32(ask&0xffffffff)-1, &Error{Code: CodeTimeout, Text: "the caller stopped waiting: " + cause.Error(), Err: cause})
	o.compactIfSparse()
	o.signalRoom()
	o.mu.Unlock()
	r.done(nil, r.Err)
}

// Take removes about maxBytes of messages from the queue, appends them to into, and
// returns the extended slice. A message larger than maxBytes is returned without any
// other messages. Requests whose deadline has passed are skipped.
//
// While [outbox.Complete] is delivering replies, the callers are likely to post more
// messages. Take therefore leaves a small batch in the queue during that time, so that
// the batch can grow.
//
// Small messages overtake large ones if their [Order] allows it. If both kinds are
// queued, calls to Take alternate between a batch of small messages and one large
// message.
func (o *outbox) Take(into []outgoing, maxBytes int, now time.Time) []outgoing {
	return o.takePassing(into, maxBytes, now, Order{})
}

// takePassing is Take while a large message is being sent, and returns only messages that may pass it.
// sending is its order, or zero when there is none.
func (o *outbox) takePassing(into []outgoing, maxBytes int, now time.Time, sending Order) []outgoing {
	o.mu.Lock()
	defer o.mu.Unlock()
	// Callers that are receiving replies will probably send again, so wait for a larger batch.
	if o.answering && o.live < sendAtOnce {
		return into
	}

	clear(o.passing)
	if sending.Group != 0 {
		o.passing.add(sending)
	}
	size, large := 0, -1 // large is the index of the first message that others pass
	for i := o.head; i < len(o.queue); i++ {
		q := &o.queue[i]
		if q.ask != 0 {
			s := o.findAsk(q.ask)
			if s == nil { // it has left the queue, or failed there
				o.drop(i)
				continue
			}
			if !q.deadline.After(now) { // Expire reports it
				s.size = -1
				o.adjustTotals(len(q.payload), -1)
				o.drop(i)
				continue
			}
		}

		// Skip large messages, and those that must stay behind a skipped one. A message without a group may overtake
		// nothing, so the batch ends there.
		if passable := q.order.Group != 0 && isLarge(len(q.payload)); passable || len(o.passing) > 0 {
			if q.order.Group == 0 {
				break
			}
			if passable || o.passing.blocks(q.order) {
				if large < 0 && sending.Group == 0 {
					large = i
				}
				if o.passed && size == 0 && large == i {
					break // it is the large message's turn
				}
				o.passing.add(q.order)
				continue
			}
		}

		cost := len(q.payload) + len(q.service) + frameCost
		if size > 0 && size+cost > maxBytes {
			break
		}
		size += cost
		into = append(into, o.dequeue(i))
	}

	// Batches alternate with the large message that they overtake, so that it cannot starve.
	o.passed = large >= 0 && size > 0
	if large >= 0 && size == 0 {
		into = append(into, o.dequeue(large))
	}
	if o.head == len(o.queue) {
		o.queue, o.head = o.queue[:0], 0
	}

	o.compactIfSparse()
	o.signalRoom()
	return into
}

// dequeue takes a message out of the queue for sending.
func (o *outbox) dequeue(i int) outgoing {
	q := &o.queue[i]
	out := outgoing{Service: q.service, Payload: q.payload, Ask: q.ask, Deadline: q.deadline, order: q.order}
	if s := o.findAsk(q.ask); s != nil {
		s.sent, s.size = true, -1
	}
	o.adjustTotals(len(q.payload), -1)
	o.drop(i)
	return out
}

// drop removes a message and leaves a gap in the queue.
func (o *outbox) drop(i int) {
	o.queue[i] = queued{ask: gone}
	if i == o.head {
		o.head++
	}
}

// adjustTotals adds n messages with such a payload to the queue's totals.
func (o *outbox) adjustTotals(payload, n int) {
	o.live += n
	if isLarge(payload) {
		o.large += n * payload
	} else {
		o.small += n * payload
	}
}

// Complete delivers replies to their asks, in order. Replies to asks that have
// already completed are dropped.
func (o *outbox) Complete(replies []askReply) {
	o.mu.Lock()
	for i := range replies {
		r := &replies[i]
		r.done = nil
		if s := o.findAsk(r.Ask); s != nil && s.sent {
			r.done = s.done
			o.releaseAsk(r.Ask)
		}
	}

	o.since = (time.Time{})
	if o.asks > 0 {
		o.since = time.Now()
	}
	o.signalRoom()
	o.answering = true
	o.mu.Unlock()

	for i := range replies {
		if r := &replies[i]; r.done != nil {
			r.done(r.Payload, r.Err)
			r.done = nil
		}
	}

	o.mu.Lock()
	o.answering = false
	wake := o.live > 0
	o.mu.Unlock()
	if wake {
		o.wake.Notify()
	}
}

// Seal rejects new messages. Pending asks remain pending until Close.
func (o *outbox) Seal() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	if o.room != nil {
		close(o.room)
		o.room = nil
	}
}

// Close seals the outbox and fails all open asks, from the calling goroutine. It
// returns how many tells were still queued.
func (o *outbox) Close(text string) (tells int) {
	o.Seal()
	o.mu.Lock()
	for _, q := range o.queue[o.head:] {
		if q.ask == 0 {
			tells++
		}
	}

	var lost []askReply
	for i := range o.entries {
		if o.entries[i].done != nil {
			lost = append(lost, o.failAsk(int32(i), &Error{Code: CodeLaneLost, Text: text, Err: ErrClosed}))
		}
	}

	o.queue, o.head, o.live, o.small, o.large = nil, 0, 0, 0, 0
	o.mu.Unlock()
	o.deadlines.remove(o)
	notifyFailed(lost)
	return tells
}

// Reopen makes an outbox accept messages again after Close. It does nothing if the outbox is open.
func (o *outbox) Reopen() {
	o.deadlines.add(o)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		o.closed, o.since = false, time.Time{}
	}
}

// hasRoom reports whether a message with such a payload can be queued.
func (o *outbox) hasRoom(payload int) bool {
	bytes := o.small
	if isLarge(payload) {
		bytes = o.large
	}
	return bytes < o.bounds.QueueBytes && o.live < o.bounds.QueueLen && o.asks < o.bounds.MaxAsks
}

// hasRoomForAll reports whether any message can be queued.
func (o *outbox) hasRoomForAll() bool { return o.hasRoom(0) && o.hasRoom(partBytes) }

func (o *outbox) signalRoom() {
	if o.room != nil && o.hasRoomForAll() {
		close(o.room)
		o.room = nil
	}
}

// compactIfSparse drops the messages of completed asks once they outnumber the others, so
// that a disconnected lane's queue does not grow as asks time out.
func (o *outbox) compactIfSparse() {
	if len(o.queue)-o.head > 2*o.live+64 {
		o.compact()
	}
}

// compact moves the live messages to the front of the queue.
func (o *outbox) compact() {
	n := 0
	for _, q := range o.queue[o.head:] {
		if q.ask != 0 && o.findAsk(q.ask) == nil {
			continue
		}
		o.queue[n] = q
		n++
	}
	clear(o.queue[n:])
	o.queue, o.head = o.queue[:n], 0
}

// passedOrders is the set of ordering keys of the messages being overtaken.
type passedOrders map[Order]struct{}

// anyKey stands for the keys of all passed messages of a group.
const anyKey = ^uint64(0)

func (h passedOrders) add(o Order) {
	h[o] = struct{}{}
	h[Order{o.Group, anyKey}] = struct{}{}
}

// blocks reports whether a message must not pass the large ones.
func (h passedOrders) blocks(o Order) bool {
	_, group := h[Order{Group: o.Group}]
	if o.Key == 0 {
		o.Key = anyKey
	}
	_, key := h[o]
	return group || key
}

package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/watch"
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

// Stream defines how the state and events of an entity type are presented to HTTP clients.
// Create it with [Events] and serve it with [Follow].
type Stream[S, E any] struct {
	t     *persistence.Type[S, E]
	state func(S) any
	each  func(persistence.Recorded[E]) any
	allow func(context.Context, S) bool // nil if everyone may follow
}

// Events returns a Stream for the entities of type t. The two functions decide what a
// client receives:
//
//   - The first function converts the entity's current state to the first message.
//   - The second function converts each later event to a message, or returns nil to skip
//     the event.
//
// A client receives the messages exactly once and in order. If the second function
// panics, or returns a value that cannot be encoded, the error is logged. Clients
// then receive a "problem" event instead of that message.
func Events[S, E any](t *persistence.Type[S, E], state func(S) any, each func(persistence.Recorded[E]) any) *Stream[S, E] {
	return &Stream[S, E]{t: t, state: state, each: each}
}

// Follow adds a route that streams an entity's changes as server-sent events. The wildcard
// {id} in the pattern selects the entity. The first event has the type "state" and carries
// the entity's state. Later events have the default type. All clients that follow an entity
// see the same data. Every caller of a tenant can follow all its entities, unless s comes from
// [Stream.Authorize].
//
// The ID of each event is its sequence number in the entity's history. A client can
// therefore resume on any node, by sending the header Last-Event-ID or the query parameter
// lastEventId. The client receives the state again instead of the missed events if those
// events have been deleted, or if their number exceeds [Options.History].
//
// Besides {id}, the pattern may contain {tenant} if [Mux.Caller] is set. To use any other
// wildcard, set [Mux.ID] to a function that reads the wildcard. Without Mux.ID, the
// wildcard would be ignored, so Follow panics.
func Follow[S, E any](m *Mux, pattern string, s *Stream[S, E]) {
	rt := newRoute[struct{}, struct{}](m, pattern, s.t.Name(), "events")
	if rt.verb != http.MethodGet || !rt.hasID {
		misuse("%s: a stream must be a GET with {id}, which selects the entity", rt)
	}
	if m.options.NoStream {
		misuse("%s: Follow cannot be used with Options.NoStream", rt)
	}

	rt.requireUsed(nil)
	rt.status, rt.events = http.StatusOK, true
	m.add(rt, func(m *Mux, w http.ResponseWriter, r *http.Request) error {
		id, err := m.idOf(r, rt)
		if err != nil {
			return err
		}
		if id == "" || len(id) > sharding.MaxEntityID {
			return malformedID("the ID must have 1 to %d bytes; got %d", sharding.MaxEntityID, len(id))
		}
		if err := m.checkStream(w, r); err != nil {
			return err
		}
		if r.Method == http.MethodHead {
			w.Header().Set("Content-Type", eventTypes)
			return nil
		}

		name := ""
		if m.User != nil {
			name = m.User(r)
		}
		// The key also determines the topic on which nodes exchange their followers.
		f, leave := m.streams.join(m.node, rt.String()+"\x00"+id, fmt.Sprintf("%p", rt), func(ctx context.Context) source { //nolint:contextcheck // the feed outlives the request
			e := &events[S, E]{Stream: s, m: m, id: id, more: make(chan struct{}), ready: make(chan struct{}), loading: make(chan struct{}, 1), nudge: wait.NewSignal()}
			go e.run(ctx)
			return e
		})
		if e, ok := f.source.(*events[S, E]); ok && s.allow != nil {
			f = &feed{source: &authorized[S, E]{events: e, values: retainValues(r.Context())}, presence: f.presence}
		}
		return m.stream(w, r, f, name, leave)
	})
}

// These constants limit the memory of a feed. Clients that are further behind read the journal.
const (
	keptEvents       = 1000
	keptBytes        = 1 << 20
	maxNotifications = 32       // buffered by the subscription of a feed
	updateBytes      = 32 << 10 // no frame is added to an update of this size, which limits the memory of a slow client
)

// events is the source of a Follow route for one entity. The route's clients on a node share it, so each new
// event is received and encoded only once.
//
// The goroutine of run subscribes to the entity's notifications, which contain its new events, and keeps the
// latest events as encoded frames. Notifications can be lost, so run reads the journal if it sees a gap, and
// also polls it. run never waits for a client's connection. Each client requests the data after its position:
//
//	The position is                The client receives
//	empty, or in deleted history   the state (begin)
//	before the kept frames         events from the journal (read)
//	within the kept frames         the frames after it (next)
//	ahead of this node             nothing yet, or the state if the journal was restored (ahead)
//
// A position is a sequence number followed by a slash and the number of erasures, because an erasure without an
// event changes the state but not the sequence number. The methods in the table use only the sequence number.
type events[S, E any] struct {
	*Stream[S, E]

	m     *Mux
	id    string
	ready chan struct{} // closed when last or err is set
	// loading is a lock for reading the state and verifying it, and nudge triggers a poll.
	loading chan struct{}
	nudge   wait.Signal
	// verifying counts the verifications that have started, and verified is the last one that has succeeded.
	verifying atomic.Uint64
	verified  uint64
	// checked is the state against which followers are authorized. It is protected by loading.
	checked checkedState[S]

	mu     sync.Mutex
	last   uint64   // sequence number
	frames [][]byte // of the events up to last
	size   int
	more   chan struct{}
	err    error
	// start is the first event of the current history. Clients before it need the state.
	start    uint64
	erasures uint64
	// oldest is the first event that is known to be in the journal, or 0 if there is none.
	oldest uint64
	// stateFrame is the state after the event stateSeq, for new clients. It is nil if it must be read again.
	stateFrame []byte
	stateSeq   uint64
}

func (e *events[S, E]) journal() journal.Journal { return e.m.node.Journal() }

func (e *events[S, E]) frameOf(rec persistence.Recorded[E]) []byte {
	id := strconv.FormatUint(rec.Seq, 10)
	data, err := callWithRecovery(func() ([]byte, error) {
		if v := e.each(rec); v != nil {
			return codec.MarshalForClient(v)
		}
		return nil, nil
	})
	if err != nil {
		e.m.log().Error("event cannot be sent to followers", slog.String("entity_type", e.t.Name()), slog.String("entity_id", e.id),
			slog.String("error", err.Error()))
		return e.m.problemFrame(id, err)
	}
	if data == nil {
		return nil
	}
	return frame("", id, data)
}

func (e *events[S, E]) open(ctx context.Context, at string) (update, error) {
	select {
	case <-e.ready:
	case <-ctx.Done():
		return update{}, context.Cause(ctx)
	}

	if e.err != nil {
		return update{}, e.err
	}
	if err := e.checkErasure(ctx); err != nil {
		return update{}, err
	}

	e.mu.Lock()
	last, oldest, erasures := e.last, e.oldest, e.erasures
	e.mu.Unlock()
	seq, _ := strconv.ParseUint(at, 10, 64)
	deleted := (oldest == 0 && last > 0) || (oldest > 1 && seq < oldest)
	if limit := e.m.options.History; deleted || (limit != 0 && seq+uint64(max(limit, 0)) < last) || strings.Contains(at, "/") {
		at = ""
	}
	return e.after(ctx, at+"/"+strconv.FormatUint(erasures, 10))
}

// checkErasure drops the cached state if history has been deleted since it was read. The notification of an
// erasure can be late or lost, so every new client needs a verification that has started after its arrival.
// Clients that arrive together share one.
func (e *events[S, E]) checkErasure(ctx context.Context) error {
	arrived := e.verifying.Load()
	unlock, err := e.lockLoading(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if e.verified > arrived {
		return nil
	}

	number := e.verifying.Add(1)
	e.mu.Lock()
	before := e.oldest
	e.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, sharding.DefaultTimeout)
	defer cancel()

	// Only the sequence number of the oldest event is needed. It changes when history is deleted.
	store := &oldestEvent{Streams: e.journal()}
	for range e.t.History(ctx, store, e.id, 0) { //nolint:errcheck // store keeps the error and returns no events
	}
	if errors.Is(store.err, journal.ErrUnavailable) {
		return &sharding.Error{Code: sharding.Unavailable, Type: e.t.Name(), ID: e.id, Err: store.err}
	} else if store.err != nil {
		return store.err
	}

	e.verified = number
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case store.seq == 0 && before > 0 && e.oldest > 0:
		e.onErased()
	case store.seq == 0 && e.last > 0: // either erased earlier, or the first events arrived during the read
		e.stateFrame = nil
	case store.seq != e.oldest && store.seq > 0:
		e.stateFrame, e.oldest = nil, store.seq
	}
	return nil
}

// oldestEvent is a store that finds the first event of the stream that is read, and returns nothing.
type oldestEvent struct {
	journal.Streams

	seq uint64
	err error
}

// Read implements journal.Streams.
func (o *oldestEvent) Read(ctx context.Context, s journal.Stream, after uint64, _ int) (journal.Page, error) {
	page, err := o.Streams.Read(ctx, s, after, 1)
	if err == nil && len(page.Events) == 0 && page.More {
		page, err = o.Streams.Read(ctx, s, page.Forgotten, 1)
	}
	o.err = err
	if len(page.Events) > 0 {
		o.seq = page.Events[0].Seq
	}
	return journal.Page{}, nil
}

// onErased drops the cached data, and makes all clients fetch the state. e.mu must be held.
func (e *events[S, E]) onErased() {
	e.stateFrame, e.frames, e.size, e.oldest = nil, nil, 0, 0
	e.erasures++
	e.wakeClients()
}

func (e *events[S, E]) lockLoading(ctx context.Context) (unlock func(), err error) {
	select {
	case e.loading <- struct{}{}:
		return func() { <-e.loading }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (e *events[S, E]) after(ctx context.Context, at string) (update, error) {
	e.mu.Lock()
	erasures := e.erasures
	e.mu.Unlock()
	suffix := "/" + strconv.FormatUint(erasures, 10)
	seq, current := strings.CutSuffix(at, suffix)
	if !current {
		seq = ""
	}

	u, err := e.nextUpdate(ctx, seq)
	e.mu.Lock()
	defer e.mu.Unlock()
	if err == nil && e.erasures != erasures { // the update may predate the erasure
		return update{more: immediately}, nil
	}
	u.next += suffix
	return u, err
}

// nextUpdate returns the frames after a sequence number, or the state if at is not a number.
func (e *events[S, E]) nextUpdate(ctx context.Context, at string) (update, error) {
	seq, err := strconv.ParseUint(at, 10, 64)
	e.mu.Lock()
	last, frames, more, start := e.last, e.frames, e.more, e.start
	e.mu.Unlock()
	switch {
	case err != nil || seq < start:
		return e.initialUpdate(ctx)
	case seq == last:
		return update{next: at, more: more}, nil
	case seq > last:
		return e.onClientAhead(ctx, at, seq, more)
	}

	missed := last - seq
	if missed > uint64(len(frames)) {
		return e.readFrames(ctx, seq)
	}
	frames = frames[uint64(len(frames))-missed:]
	out, n := frames[0], 1 // shared by all clients that are up to date
	if len(frames) > 1 {
		out = slices.Clone(out)
	}

	for ; n < len(frames) && len(out) < updateBytes; n++ {
		out = append(out, frames[n]...)
	}
	if n < len(frames) {
		more = immediately
	}
	return update{data: out, next: strconv.FormatUint(seq+uint64(n), 10), more: more}, nil
}

// readFrames returns the next frames from the journal.
func (e *events[S, E]) readFrames(ctx context.Context, seq uint64) (update, error) {
	ctx, cancel := context.WithTimeout(ctx, sharding.DefaultTimeout)
	defer cancel()
	var out []byte
	from := seq
	for rec, err := range e.eventsSince(ctx, seq) {
		if errors.Is(err, persistence.ErrForgotten) {
			return e.initialUpdate(ctx)
		}
		if err != nil {
			return update{}, err
		}
		out, seq = append(out, e.frameOf(rec)...), rec.Seq
		if len(out) >= updateBytes {
			break
		}
	}

	if seq == from { // the missing events have been erased
		return e.initialUpdate(ctx)
	}
	return update{data: out, next: strconv.FormatUint(seq, 10), more: immediately}, nil
}

// eventsSince is Type.Since with an error for a panic, which can occur in the program's decoding of an event.
func (e *events[S, E]) eventsSince(ctx context.Context, seq uint64) iter.Seq2[persistence.Recorded[E], error] {
	return func(yield func(persistence.Recorded[E], error) bool) {
		if _, err := callWithRecovery(func() (struct{}, error) { e.t.Since(ctx, e.journal(), e.id, seq)(yield); return struct{}{}, nil }); err != nil {
			yield(persistence.Recorded[E]{}, err)
		}
	}
}

// onClientAhead handles a client with an event that this node has not seen. If the journal does not have the event
// either, it was restored from a backup, and the client needs the state.
func (e *events[S, E]) onClientAhead(ctx context.Context, at string, seq uint64, more <-chan struct{}) (update, error) {
	e.nudge.Notify()
	unlock, err := e.lockLoading(ctx)
	if err != nil {
		return update{}, err
	}
	defer unlock()

	e.mu.Lock()
	known := e.stateSeq >= seq
	e.mu.Unlock()
	if known {
		return update{next: at, more: more}, nil
	}
	if err := e.loadState(ctx); err != nil {
		return update{}, err
	}

	state := e.cachedState()
	if n, _ := strconv.ParseUint(state.next, 10, 64); n >= seq {
		return update{next: at, more: more}, nil // more is closed if events have arrived during the load
	}
	return state, nil
}

// initialUpdate returns the state. Clients that arrive within a few events of each other share one read.
func (e *events[S, E]) initialUpdate(ctx context.Context) (update, error) {
	unlock, err := e.lockLoading(ctx)
	if err != nil {
		return update{}, err
	}
	defer unlock()
	e.mu.Lock()
	known := e.stateFrame != nil && e.stateSeq >= e.start && e.stateSeq <= e.last && e.last-e.stateSeq <= uint64(min(len(e.frames), keptEvents/10))
	e.mu.Unlock()
	if !known {
		if err := e.loadState(ctx); err != nil {
			return update{}, err
		}
	}
	return e.cachedState(), nil
}

// cachedState returns the cached state.
func (e *events[S, E]) cachedState() update {
	e.mu.Lock()
	defer e.mu.Unlock()
	more := e.more
	if e.last > e.stateSeq {
		more = immediately
	}
	return update{data: e.stateFrame, next: strconv.FormatUint(e.stateSeq, 10), more: more}
}

// loadState reads the state from the journal.
func (e *events[S, E]) loadState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sharding.DefaultTimeout)
	defer cancel()
	e.mu.Lock()
	erasures := e.erasures
	e.mu.Unlock()

	var seq uint64
	data, err := callWithRecovery(func() ([]byte, error) {
		s, err := e.t.Load(ctx, e.journal(), e.id)
		if err != nil {
			return nil, err
		}
		seq = s.Seq
		return codec.MarshalForClient(e.state(s.State))
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	if err == nil && erasures == e.erasures {
		e.stateFrame, e.stateSeq = frame("state", strconv.FormatUint(seq, 10), data), seq
	}
	return err
}

// run keeps the entity's latest events in memory.
func (e *events[S, E]) run(ctx context.Context) {
	// A durable state publishes the notifications of a whole batch together, and the journal cannot replace
	// the dropped ones.
	buffer := maxNotifications
	if !e.t.KeepsHistory() {
		buffer = pubsub.DefaultBuffer
	}

	sub, err := e.m.node.Follow(e.t.Name(), e.id, pubsub.Options{Buffer: buffer})
	var notifications <-chan persistence.Appended
	soon := err != nil // with too many subscriptions, the feed polls
	if err == nil {
		defer sub.Close()
		notifications = sub.C()
	}

	if e.err = e.checkErasure(ctx); e.err == nil {
		e.err = e.loadState(ctx)
		e.last = e.stateSeq
	}
	close(e.ready)
	if e.err != nil {
		return
	}

	// Read the journal again once the subscription has taken effect, because events since the load may have had no
	// notification.
	settle, cancel := context.WithTimeout(ctx, watch.SettleFor) // other nodes publish only after they learn of the subscription
	_ = e.m.node.PubSub().AwaitSubscriptions(settle)
	cancel()
	e.catchUp(ctx)

	decode := e.t.Decoder()
	moved := services.Of(e.m.node).Watches.Departure()
	poll := time.NewTimer(watch.PollIn(soon))
	defer poll.Stop()

	old := e.last
	for {
		select {
		case <-ctx.Done():
			return
		case a, ok := <-notifications:
			if !ok {
				return // the node stops
			}
			e.onAppended(ctx, a, decode)
			continue
		case <-moved:
			moved = services.Of(e.m.node).Watches.Departure()
			poll.Reset(watch.PollIn(true))
			continue
		case <-e.nudge:
		case <-poll.C:
			old = e.dropFrames(old)
			_ = e.checkErasure(ctx) // retried at the next poll
		}

		known := e.last
		e.catchUp(ctx)
		// Poll in case the entity's owner sends no notification.
		poll.Reset(watch.PollIn(soon || e.last > known))
	}
}

// onAppended adds the events of a notification.
func (e *events[S, E]) onAppended(ctx context.Context, a persistence.Appended, decode func(journal.Recorded) (E, error)) {
	if a.Anew && len(a.Events) == 0 {
		e.mu.Lock()
		e.onErased()
		e.mu.Unlock()
	}

	if a.First != e.last+1 || len(a.Events) == 0 {
		if a.First+uint64(len(a.Events)) > e.last+1 { // some are missing
			e.catchUp(ctx)
		}
		return
	}

	fresh := make([][]byte, 0, len(a.Events))
	for i, ev := range a.Events {
		rec := journal.Recorded{Event: ev, Seq: a.First + uint64(i)}
		v, err := callWithRecovery(func() (E, error) { return decode(rec) })
		if err != nil {
			break // this program does not know the event
		}
		fresh = append(fresh, e.frameOf(persistence.Recorded[E]{Event: v, Seq: rec.Seq}))
	}

	start := uint64(0)
	if a.Anew {
		start = a.First + uint64(len(a.Events)) - 1
	}
	e.addFrames(fresh, start)
}

// catchUp reads the events whose notifications are missing.
func (e *events[S, E]) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, sharding.DefaultTimeout)
	defer cancel()
	var fresh [][]byte
	for rec, err := range e.eventsSince(ctx, e.last) {
		if errors.Is(err, persistence.ErrForgotten) && e.loadState(ctx) == nil {
			e.mu.Lock()
			e.last, e.start, e.frames, e.size, fresh = e.stateSeq, e.stateSeq, nil, 0, nil
			e.wakeClients()
			e.mu.Unlock()
		}
		if err != nil {
			break
		}
		fresh = append(fresh, e.frameOf(rec))
		if len(fresh) == keptEvents {
			e.addFrames(fresh, 0)
			fresh = nil
		}
	}
	e.addFrames(fresh, 0)
}

// addFrames adds the frames of the next events. start is the first position of a new history, or 0.
func (e *events[S, E]) addFrames(fresh [][]byte, start uint64) {
	if len(fresh) == 0 {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, f := range fresh {
		e.size += len(f)
	}
	e.oldest = cmp.Or(e.oldest, e.last+1)
	e.frames, e.last = append(e.frames, fresh...), e.last+uint64(len(fresh)) // readers use only the length that they saw
	e.start = max(e.start, start)
	for len(e.frames) > 0 && (len(e.frames) > keptEvents || e.size > keptBytes) {
		e.size, e.frames = e.size-len(e.frames[0]), e.frames[1:]
	}
	e.wakeClients()
}

// dropFrames drops the frames up to old, the last event at the previous poll. Clients that keep up have them by
// now. It returns the current last event.
func (e *events[S, E]) dropFrames(old uint64) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if drop := len(e.frames) - int(e.last-old); drop > 0 {
		e.frames = slices.Clone(e.frames[drop:])
		e.size = 0
		for _, f := range e.frames {
			e.size += len(f)
		}
	}
	return e.last
}

// wakeClients notifies the clients. e.mu must be held.
func (e *events[S, E]) wakeClients() {
	close(e.more)
	e.more = make(chan struct{})
}

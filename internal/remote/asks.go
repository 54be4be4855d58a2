package remote

import "time"

// tick is the interval at which the deadlines of requests (asks) are checked. A request
// that gets no reply fails at most two ticks after its deadline, and never before the
// deadline.
const tick = 10 * time.Millisecond

// wheelSize is the number of buckets of the deadline wheel. An ask that is due beyond
// one turn stays in its bucket for further turns.
const wheelSize = 512

// askEntry is an entry of the table of open asks. Free entries form a list through next; the entries of one
// bucket of the wheel form a list through prev and next.
type askEntry struct {
	done       func([]byte, error)
	size       int
	gen        uint32
	due        int64
	prev, next int32
	sent       bool
}

// askReply is the reply to an ask.
type askReply struct {
	Ask     uint64
	Payload []byte
	Err     error

	done func([]byte, error)
}

// addAsk opens an entry for an ask and returns the ask's number.
func (o *outbox) addAsk(p Post) uint64 {
	i := o.free
	if i < 0 {
		i = int32(len(o.entries))
		o.entries = append(o.entries, askEntry{})
	} else {
		o.free = o.entries[i].next
	}

	s := &o.entries[i]
	s.done, s.size, s.sent = p.Done, len(p.Payload), false
	// A deadline inside a tick is due at the tick's end; one in the past is due
	// at the next tick.
	s.due = max(int64((p.Deadline.Sub(o.start)+tick-1)/tick), o.tick+1)
	b := &o.wheel[s.due%wheelSize]
	s.prev, s.next = -1, *b
	if *b >= 0 {
		o.entries[*b].prev = i
	}

	*b = i
	o.asks++
	return uint64(s.gen)<<32 | uint64(i+1)
}

// findAsk returns the entry of a pending ask, or nil if it has completed.
func (o *outbox) findAsk(ask uint64) *askEntry {
	i := int64(ask&0xffffffff) - 1
	if i < 0 || i >= int64(len(o.entries)) {
		return nil
	}
	if s := &o.entries[i]; s.done != nil && s.gen == uint32(ask>>32) {
		return s
	}
	return nil
}

// releaseAsk frees the entry of an open ask.
func (o *outbox) releaseAsk(ask uint64) {
	i := int32(ask&0xffffffff) - 1
	s := &o.entries[i]
	if s.prev >= 0 {
		o.entries[s.prev].next = s.next
	} else {
		o.wheel[s.due%wheelSize] = s.next
	}
	if s.next >= 0 {
		o.entries[s.next].prev = s.prev
	}
	s.done = nil
	s.gen++
	s.next = o.free
	o.free = i
	o.asks--
}

// Expire fails the asks whose deadline has passed. It returns the number of open asks.
func (o *outbox) Expire(now time.Time) int {
	var due []askReply
	o.mu.Lock()
	to := int64(now.Sub(o.start) / tick)
	from := max(o.tick+1, to-wheelSize+1)
	for t := from; t <= to && o.asks > 0; t++ {
		for i := o.wheel[t%wheelSize]; i >= 0; {
			s := &o.entries[i]
			next := s.next
			if s.due <= to {
				due = append(due, o.failAsk(i, &Error{Code: CodeTimeout, Text: "no reply before the deadline"}))
			}
			i = next
		}
	}

	o.tick = max(o.tick, to)
	if len(due) > 0 {
		o.compactIfSparse()
		o.signalRoom()
	}

	open := o.asks
	o.mu.Unlock()
	notifyFailed(due)
	return open
}

// LoseSent fails the asks that were sent on a connection that broke.
func (o *outbox) LoseSent(text string) {
	o.mu.Lock()
	var lost []askReply
	for i := range o.entries {
		if s := &o.entries[i]; s.done != nil && s.sent {
			lost = append(lost, o.failAsk(int32(i), &Error{Code: CodeLaneLost, Text: text}))
		}
	}
	o.signalRoom()
	o.mu.Unlock()
	notifyFailed(lost)
}

// notifyFailed calls the Done functions of failed asks.
func notifyFailed(failed []askReply) {
	for _, r := range failed {
		r.done(nil, r.Err)
	}
}

// failAsk releases entry i and returns how its ask ends: with err when it was sent, otherwise with CodeNotSent.
func (o *outbox) failAsk(i int32, err *Error) askReply {
	s := &o.entries[i]
	r := askReply{Err: err, done: s.done}
	if !s.sent {
		if err.Code == CodeTimeout && err.Err == nil {
			err.Text = "the deadline passed while the message was queued"
		}
		err.Code = CodeNotSent
	}
	if s.size >= 0 { // still in the queue: give its room back
		o.adjustTotals(s.size, -1)
	}
	o.releaseAsk(uint64(s.gen)<<32 | uint64(i+1))
	return r
}

package limit

import "slices"

// slots is the state of a key. without and take modify its slices.
type slots struct {
	// Held has the tokens of the attempts that hold a slot.
	Held []string `json:"held,omitempty"`
	// Queue has the tickets of the waiting steps, in the order of their arrival.
	Queue []string `json:"queue,omitempty"`
	// Size is set by Type.Resize, and overrides Config.Size.
	Size *int `json:"size,omitempty"`
}

// Request identifies a step and its next attempt. The ticket stays the same when the workflow moves.
type Request struct {
	Ticket string `json:"ticket,omitempty"`
	Token  string `json:"token,omitempty"`
	// Queued is set once the step knows that it must wait. Only then is the reply deferred.
	Queued bool `json:"queued,omitempty"`
	// Since is when the step started to wait, in Unix microseconds. Returns is set if it has asked before.
	Since   int64 `json:"since,omitempty"`
	Returns bool  `json:"returns,omitempty"`
}

// without returns s without the holders and the waiting steps for which gone returns true.
func (s slots) without(gone func(id string) bool) slots {
	s.Held, s.Queue = slices.DeleteFunc(s.Held, gone), slices.DeleteFunc(s.Queue, gone)
	return s
}

// dueTickets returns the tickets for which a slot is free.
func (s slots) dueTickets(size int) []string {
	return s.Queue[:min(max(size-len(s.Held), 0), len(s.Queue))]
}

// take returns the state after a step has asked for a slot, and whether it holds one. A step that is not in the
// queue joins it at the given index.
func (s slots) take(q Request, size, at int) (next slots, held bool, err error) {
	if slices.Contains(s.Held, q.Token) { // the first reply was lost
		return s, true, nil
	}
	if !slices.Contains(s.Queue, q.Ticket) {
		if len(s.Queue) >= max(MaxQueue, size-len(s.Held)) {
			return s, false, ErrQueueFull
		}
		s.Queue = slices.Insert(s.Queue, at, q.Ticket)
	}
	i := slices.Index(s.dueTickets(size), q.Ticket)
	if i >= 0 {
		s.Held, s.Queue = append(s.Held, q.Token), slices.Delete(s.Queue, i, i+1)
	}
	return s, i >= 0, nil
}

// copyTo returns a copy of s that reuses the memory of buffer.
func (s slots) copyTo(buffer slots) slots {
	return slots{Held: append(buffer.Held[:0], s.Held...), Queue: append(buffer.Queue[:0], s.Queue...), Size: s.Size}
}

func (s slots) equal(other slots) bool {
	return slices.Equal(s.Held, other.Held) && slices.Equal(s.Queue, other.Queue)
}

package resume

import "time"

// resumption is a workflow that has to be called.
type resumption struct {
	id string
	at time.Time
	// served is the result of Scheduler.served when the entry was added.
	served uint64
	// index is the position in its queue, or -1 during the call.
	index    int
	failures int
	lane     Lane
}

// resumptions is a heap that is ordered by time.
type resumptions []*resumption

// Len implements heap.Interface.
func (h *resumptions) Len() int { return len(*h) }

// Less implements heap.Interface.
func (h *resumptions) Less(i, j int) bool { return (*h)[i].at.Before((*h)[j].at) }

// Swap implements heap.Interface.
func (h *resumptions) Swap(i, j int) {
	s := *h
	s[i], s[j] = s[j], s[i]
	s[i].index, s[j].index = i, j
}

// Push implements heap.Interface.
func (h *resumptions) Push(v any) {
	e, _ := v.(*resumption)
	e.index, *h = len(*h), append(*h, e)
}

// Pop implements heap.Interface.
func (h *resumptions) Pop() any {
	s, last := *h, len(*h)-1
	e := s[last]
	e.index, s[last], *h = -1, nil, s[:last]
	return e
}

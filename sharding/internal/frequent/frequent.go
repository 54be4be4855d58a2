package frequent

import (
	"cmp"
	"slices"
)

// Count of one name.
type Count struct {
	Name string
	// Count is an upper bound on the number of times that Name was added. Error is the
	// largest possible overestimate, so the true number is at least Count - Error.
	Count, Error uint64
}

// Summary counts names.
type Summary struct {
	size   int
	total  uint64
	byName map[string]*counter
	// heap has the smallest count first.
	heap []*counter
}

type counter struct {
	Count

	at int // in the heap
}

// New returns an empty summary with a number of counters, at least one.
func New(counters int) *Summary {
	counters = max(counters, 1)
	return &Summary{size: counters, byName: map[string]*counter{}}
}

// Add counts a name once.
func (s *Summary) Add(name string) {
	s.total++
	c := s.byName[name]
	switch {
	case c != nil:
	case len(s.heap) < s.size:
		c = &counter{Count: Count{Name: name}, at: len(s.heap)}
		s.heap = append(s.heap, c)
		s.byName[name] = c
		s.up(c)
	default:
		c = s.heap[0]
		delete(s.byName, c.Name)
		c.Name, c.Error = name, c.Count.Count
		s.byName[name] = c
	}
	c.Count.Count++
	s.down(c)
}

// Total is the number of names that were added.
func (s *Summary) Total() uint64 { return s.total }

// Reset forgets everything.
func (s *Summary) Reset() {
	s.total = 0
	clear(s.byName)
	clear(s.heap)
	s.heap = s.heap[:0]
}

// All returns the counters, the largest first.
func (s *Summary) All() []Count {
	out := make([]Count, 0, len(s.heap))
	for _, c := range s.heap {
		out = append(out, c.Count)
	}
	slices.SortFunc(out, func(a, b Count) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name))
	})
	return out
}

func (s *Summary) swap(a, b int) {
	s.heap[a], s.heap[b] = s.heap[b], s.heap[a]
	s.heap[a].at, s.heap[b].at = a, b
}

// up moves a new counter, whose count is 0, to the top of the heap.
func (s *Summary) up(c *counter) {
	for c.at > 0 && s.heap[(c.at-1)/2].Count.Count > c.Count.Count {
		s.swap(c.at, (c.at-1)/2)
	}
}

// down moves a counter down the heap after its count has grown.
func (s *Summary) down(c *counter) {
	for {
		least := c.at
		for _, child := range [2]int{2*c.at + 1, 2*c.at + 2} {
			if child < len(s.heap) && s.heap[child].Count.Count < s.heap[least].Count.Count {
				least = child
			}
		}
		if least == c.at {
			return
		}
		s.swap(c.at, least)
	}
}

// Package provenance tracks which erasable data a reply may contain, when the entity that replies has read
// that data elsewhere. Callers that store replies use it to keep them erasable.
//
//	route ──> desk ──> person     the person adds itself to its reply
//	route <── desk <── person     the desk passes that source on
//
// Package sharding gives each run of a handler a [Set], sends it with the reply, and adds it to the Set in the
// caller's scope.
package provenance

import (
	"encoding/json"
	"slices"
	"sync"
)

// maxSources limits a Set. A full Set also has an Untracked source.
const maxSources = 64

// Kind is a kind of source. The values are sent to other nodes.
type Kind string

// The kinds of sources. A receiver treats an unknown kind as Untracked.
const (
	Entity   Kind = "entity"
	Workflow Kind = "workflow"
	// Untracked stands for sources that the caller cannot identify, such as the keys of sealed values.
	Untracked Kind = "untracked"
)

// Source identifies data that can be erased.
type Source struct {
	Kind Kind   `json:"kind"`
	Type string `json:"type,omitempty"`
	ID   string `json:"id,omitempty"`
	// Seq is the number of events that an entity had when it was called, or zero if that is unknown.
	Seq uint64 `json:"seq,omitempty"`
}

// Set collects the sources of one run of a function. It is safe for concurrent use. A nil Set collects nothing.
type Set struct {
	// InEntity is set if the function is a handler.
	InEntity bool
	// Nested is set if the handler knows that an entity waits for it. Other callers add the handler's entity
	// themselves.
	Nested bool
	// FromState is set if the reply is computed from stored state. Data that the run has copied into its events
	// belongs to its own entity.
	FromState bool

	mu      sync.Mutex
	sources []Source
	// rejections has the sources of the rejections that the function has received, by their code.
	rejections map[string]*Set
}

// Method is implemented by the Invoke of a method whose entities may be erasable.
type Method interface {
	// RevealsErasable reports whether the method's reply may contain erasable data.
	RevealsErasable() bool
}

// Add records that the function has read the sources.
func (s *Set) Add(sources ...Source) {
	if s != nil && !s.FromState && len(sources) > 0 {
		s.add(sources...)
	}
}

// AddSelf records that the function belongs to an erasable entity.
func (s *Set) AddSelf(entityType, id string, seq uint64) {
	if s != nil && s.Nested {
		s.add(Source{Entity, entityType, id, seq})
	}
}

// AddRejection records that the function has received a rejection whose text may contain data of the sources. Unlike Add,
// it ignores FromState, because a handler can return that rejection without storing it in its events.
func (s *Set) AddRejection(code string, sources ...Source) {
	if s == nil || len(sources) == 0 {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rejections == nil {
		s.rejections = map[string]*Set{}
	}
	if s.rejections[code] == nil {
		s.rejections[code] = new(Set)
	}
	s.rejections[code].add(sources...)
}

// RejectionSources returns the sources that AddRejection has recorded for a code.
func (s *Set) RejectionSources(code string) []Source {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rejections[code].Sources()
}

func (s *Set) add(sources ...Source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, source := range sources {
		if s.index(source) < 0 && len(s.sources) >= maxSources {
			source = Source{Kind: Untracked}
		}
		if i := s.index(source); i >= 0 {
			s.sources[i].Seq = min(s.sources[i].Seq, source.Seq)
		} else {
			s.sources = append(s.sources, source)
		}
	}
}

func (s *Set) index(source Source) int {
	return slices.IndexFunc(s.sources, func(known Source) bool {
		known.Seq = source.Seq
		return known == source
	})
}

// Sources returns a copy of the sources. An entity that was read several times has its lowest Seq.
func (s *Set) Sources() []Source {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.sources)
}

// Encode returns the sources as they are sent to another node. The result is nil if there are none.
func Encode(sources []Source) []byte {
	if len(sources) == 0 {
		return nil
	}
	b, _ := json.Marshal(sources) //nolint:errchkjson // strings and numbers
	return b
}

// Decode is the inverse of Encode. Invalid input results in an Untracked source.
func Decode(b []byte) []Source {
	if len(b) == 0 {
		return nil
	}
	var sources []Source
	if json.Unmarshal(b, &sources) != nil {
		return []Source{{Kind: Untracked}}
	}
	return sources
}

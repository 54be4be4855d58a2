package connections

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Outcome classifies the result of an incoming message.
type Outcome string

// The outcomes are labels of a metric.
const (
	OK          Outcome = "ok"
	Malformed   Outcome = "malformed"
	Rejected    Outcome = "rejected"
	Unavailable Outcome = "unavailable"
	Failed      Outcome = "failed"
)

// An Observer is notified of everything that Stats counts. It is implemented by *telemetry.Metrics.
type Observer interface {
	SocketMessage(route, outcome string, took time.Duration)
	SocketClosed(route string, code int)
	SocketRejected(route, reason string)
}

// Stats counts the events of connections by route. The zero value is ready for use.
type Stats struct {
	// Observer is optional. It must be set before the first connection.
	Observer Observer

	mu     sync.Mutex
	routes map[string]*RouteStats
}

// RouteStats has the totals of one route.
type RouteStats struct {
	Route string
	// Messages counts the incoming messages by outcome, and Busy is their total duration.
	Messages map[string]uint64
	Busy     time.Duration
	// Closes counts the closed sockets by code.
	Closes map[int]uint64
	// Rejections counts the rejected connections by reason.
	Rejections map[string]uint64
}

func (s *Stats) update(route string, f func(*RouteStats)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.routes[route]
	if r == nil {
		r = &RouteStats{Route: route, Messages: map[string]uint64{}, Closes: map[int]uint64{}, Rejections: map[string]uint64{}}
		if s.routes == nil {
			s.routes = map[string]*RouteStats{}
		}
		s.routes[route] = r
	}
	f(r)
}

// Message counts an incoming message.
func (s *Stats) Message(route string, o Outcome, took time.Duration) {
	s.update(route, func(r *RouteStats) {
		r.Messages[string(o)]++
		r.Busy += took
	})
	if s.Observer != nil {
		s.Observer.SocketMessage(route, string(o), took)
	}
}

// Closed counts a closed socket.
func (s *Stats) Closed(route string, code int) {
	s.update(route, func(r *RouteStats) { r.Closes[code]++ })
	if s.Observer != nil {
		s.Observer.SocketClosed(route, code)
	}
}

func (s *Stats) countRejection(route string, reason Reason) {
	s.update(route, func(r *RouteStats) { r.Rejections[string(reason)]++ })
	if s.Observer != nil {
		s.Observer.SocketRejected(route, string(reason))
	}
}

// Routes returns a copy of the totals, sorted by route.
func (s *Stats) Routes() (out []RouteStats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.routes {
		out = append(out, RouteStats{r.Route, maps.Clone(r.Messages), r.Busy, maps.Clone(r.Closes), maps.Clone(r.Rejections)})
	}
	slices.SortFunc(out, func(a, b RouteStats) int { return strings.Compare(a.Route, b.Route) })
	return out
}

package balance

import "time"

const (
	// A node sheds connections if it has more than nearLimit of its capacity, until it is at comfortable. It counts
	// the room of other nodes up to comfortable too, so that they do not pass the clients on.
	nearLimit, comfortable = 0.9, 0.8
	// settleFor is how long others must have had room. After a crash, the clients that have no connection need it first.
	settleFor = time.Minute
	// A node asks one in shedShare of its clients at each step.
	shedShare = 40
	// A client may return to the same node, so a round asks up to attempts times as many as it has to move.
	attempts = 4
	// After a round that has missed its target, a node waits for minBackoff, and twice as long after each further one.
	// The load balancer may be sending each client to a fixed node, or none to the nodes that have room.
	minBackoff, maxBackoff = 10 * time.Minute, 24 * time.Hour
)

// Load is the number of long-lived connections of a node, and the number that it could have.
type Load struct {
	Open     int `json:"open"`
	Capacity int `json:"capacity"`
}

func (l Load) nearLimit() bool { return float64(l.Open) > nearLimit*float64(l.Capacity) }

// room returns the distance from the comfortable level. It is negative above that level.
func (l Load) room() int { return int(comfortable*float64(l.Capacity)) - l.Open }

// planner decides how many clients to ask to reconnect. The zero value is ready for use.
type planner struct {
	// since is when the node was first found near its limit while others had room, or zero.
	since time.Time
	// A round continues while budget is positive, until the node has target connections.
	target, budget int
	backoff        time.Duration
	notBefore      time.Time
}

// needsOtherLoads reports whether step needs the loads of the other nodes.
func (p *planner) needsOtherLoads(own Load) bool { return p.budget > 0 || own.nearLimit() }

// step returns the number of clients to ask now.
func (p *planner) step(now time.Time, own Load, others []Load) int {
	room := 0
	for _, l := range others {
		room += max(l.room(), 0)
	}
	switch {
	case p.budget > 0 && (own.Open <= p.target || room == 0):
		*p = planner{}
		return 0
	case p.budget > 0:
	case !own.nearLimit() || room == 0 || now.Before(p.notBefore):
		p.since = time.Time{}
		return 0
	case p.since.IsZero():
		p.since = now
		return 0
	case now.Sub(p.since) < settleFor:
		return 0
	default:
		excess := min(-own.room(), room)
		p.target, p.budget = own.Open-excess, attempts*excess
	}

	n := min(max(own.Open/shedShare, 1), own.Open-p.target, p.budget, room)
	p.budget -= n
	if p.budget == 0 {
		p.backoff = min(max(2*p.backoff, minBackoff), maxBackoff)
		p.since, p.notBefore = time.Time{}, now.Add(p.backoff)
	}
	return n
}

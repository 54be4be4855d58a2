package gateway

import "golang.org/x/time/rate"

// Rate is a limit in requests per second, with a burst.
type Rate struct {
	PerSecond float64
	Burst     int
}

func (r Rate) newLimiter() *rate.Limiter { return rate.NewLimiter(rate.Limit(r.PerSecond), r.Burst) }

// person is a user with sockets on this node.
type person struct {
	sockets int
	limiter *rate.Limiter
}

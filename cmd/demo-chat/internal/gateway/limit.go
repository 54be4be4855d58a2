package gateway

import "time"

// Rate is a limit in requests per second, with a burst.
type Rate struct {
	PerSecond float64
	Burst     int
}

// bucket is a token bucket. The zero value is full.
type bucket struct {
	spent float64
	at    time.Time
}

// take consumes a token, and reports whether one was available.
func (b *bucket) take(r Rate, now time.Time) bool {
	if !b.at.IsZero() {
		b.spent = max(0, b.spent-now.Sub(b.at).Seconds()*r.PerSecond)
	}
	b.at = now
	if b.spent+1 > float64(r.Burst) {
		return false
	}
	b.spent++
	return true
}

// person is a user with sockets on this node.
type person struct {
	sockets int
	bucket  bucket
}

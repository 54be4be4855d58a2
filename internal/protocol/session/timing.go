package session

import "time"

// ClockRate is the maximum tolerated error in a clock's rate. At 2%, it is a hundred times the
// error that clock synchronization causes.
const ClockRate = 0.02

// Timing holds the durations that govern sessions. Package cluster defines the defaults.
type Timing struct {
	// TTL is how long a node may run entities after sending a renewal that is confirmed.
	TTL time.Duration
	// Renew is the time between renewals.
	Renew time.Duration
	// StableAfter is how much longer than ExpireAfter a member must be silent before
	// the split-brain resolver decides about it.
	StableAfter time.Duration
}

// ExpireAfter returns how long a leader waits after the arrival of a member's last
// renewal before it declares the session expired. The node started counting earlier,
// when it sent the renewal.
func (t Timing) ExpireAfter() time.Duration { return Outlast(t.TTL) }

// Outlast returns how long to wait on this clock until d has passed on any other. Two
// clocks within [ClockRate] of true time differ by at most (1+0.02)/(1-0.02) < 1.041.
func Outlast(d time.Duration) time.Duration { return d * 1041 / 1000 }

// Grace returns how long a new leader waits for renewals before checking for silent members.
// The leader announces itself immediately, and members renew in response.
func (t Timing) Grace() time.Duration { return 2 * t.Renew }

// Extend returns a session's expiry time after a confirmed renewal. until is the previous
// expiry time, and sent is the time at which the renewal was sent.
func Extend(until, sent time.Time, ttl time.Duration) time.Time {
	if end := sent.Add(ttl); end.After(until) {
		return end
	}
	return until
}

// Counts reports whether a node may use a confirmed renewal. applied is the index of the node's
// table, and expired is the index at which its session last expired. The node must apply that
// expiry first, so that it knows that it has lost its shards.
func Counts(applied, expired uint64) bool { return applied >= expired }

package session

import "time"

// Floor computes the session floor, which is the latest time at which a leader of an earlier
// term may have confirmed a session. Each confirmation required a majority to hear from that
// leader, and that majority intersects any majority in the new term. No session was therefore
// confirmed after the last contact between a voter of the new majority and an earlier leader.
type Floor struct {
	voters, heard int
	at            time.Time
}

// NewFloor returns a Floor for the given number of voters.
func NewFloor(voters int) *Floor { return &Floor{voters: voters} }

// Never records a voter that has never heard from an earlier leader.
func (f *Floor) Never() { f.heard++ }

// Heard records a voter's reply, which arrived at now. age is the time since the voter last
// heard from an earlier leader, on the voter's clock.
func (f *Floor) Heard(now time.Time, age time.Duration) {
	f.heard++
	// Reduce the age, because the voter's clock may run faster than the local one.
	if at := now.Add(-age * 96 / 100); at.After(f.at) {
		f.at = at
	}
}

// Known returns the floor and reports whether a majority has replied. The floor is zero if none
// of those voters has heard from an earlier leader.
func (f *Floor) Known() (time.Time, bool) { return f.at, f.heard > f.voters/2 }

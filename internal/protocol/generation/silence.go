package generation

import (
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/session"
)

// WriteEvery returns the longest time between two writes of the row by a leader that reaches
// the store, given the TTL of sessions.
func WriteEvery(ttl time.Duration) time.Duration { return ttl / 2 }

// QuietAfter returns how long the row must stay unchanged to confirm that its voters are silent.
// It exceeds [WriteEvery], and leaves a live majority enough time to elect a new leader. heartbeat
// is raft's election timeout.
func QuietAfter(ttl, heartbeat time.Duration) time.Duration {
	return max(session.Outlast(ttl), 3*heartbeat) + heartbeat
}

// Silence checks refused connections against the store. A firewall or a stopped sidecar can refuse
// connections on behalf of running voters, but their leader then keeps writing the row.
//
// The zero value is ready to use.
type Silence struct {
	generation, version uint64
	since               time.Time // the first read of this version
	accused             bool      // Accuse was called for this version
	refuted             int       // the number of accused versions that were replaced
}

// Saw records a successful read of the row.
func (s *Silence) Saw(r Row, now time.Time) {
	if r.Generation != s.generation {
		*s = Silence{generation: r.Generation}
	}
	if r.Version != s.version {
		if s.accused {
			s.refuted++
		}
		s.version, s.accused, s.since = r.Version, false, time.Time{}
	}
	if s.since.IsZero() {
		s.since = now
	}
}

// Failed records a failed read. The measurement restarts, because the leader may have been unable
// to reach the store, too.
func (s *Silence) Failed() { s.since = time.Time{} }

// Accuse records that the voters in the last row appear to have lost their quorum, based on
// refused connections. If that is true, they will never write the row again.
func (s *Silence) Accuse() { s.accused = true }

// Confirmed reports whether r has been unchanged for at least d. It stays false for the rest of the
// generation after two writes that followed an accusation, because these prove that the refusals
// are false. A single write does not, because it may have been in flight when the leader crashed.
func (s *Silence) Confirmed(r Row, now time.Time, d time.Duration) bool {
	return s.refuted < 2 && r.Generation == s.generation && r.Version == s.version && !s.since.IsZero() && now.Sub(s.since) >= d
}

// Package session (for Holdfast's own use) implements the timing rules for sessions. A session is a
// lease that allows a node to run entities. The rules determine how long the node may run them, and how
// long the leader must wait before reassigning its shards.
//
//	node    sent ├──────────── TTL ───────────┤ over
//	leader        arrived ├──────── TTL x 1.04 ───────┤ Expire: shards move
//
// The node measures [Timing.TTL] from the time it sent a renewal ([Extend]). The leader measures
// [Timing.ExpireAfter] from the time the renewal arrived, and confirms the renewal only with a commit
// that starts afterwards. The node's interval starts earlier and is shorter, by a margin that exceeds
// the drift between two clocks within [ClockRate] of true time. The node therefore stops before its
// shards move, regardless of delays, lost messages and pauses. The clocks need not agree on the time of
// day.
//
// A [Book] is the leader's record of the members' sessions in one term. The session floor is the latest
// time at which an earlier leader may have confirmed a session. A [Floor] computes it from the replies
// of a majority of the voters.
//
// A generation is "held" if it may lack the last commits of its predecessor, or if it started from
// scratch while older sessions may still be valid. No session is confirmed in a held generation until
// one of its leaders has waited for [Timing.ExpireAfter] within its term and committed an Open command
// ([Book.MayOpen]).
//
// The package is pure: it starts no goroutine and reads no clock. Its values are not safe for
// concurrent use.
package session

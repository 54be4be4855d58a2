// Package voters (for Holdfast's own use) decides which members vote in raft, and which single change
// of the configuration comes next.
//
//	members     1  2  3  4  5 and more    7 and more in more than three zones
//	voters      1  2  3  3  5             7
//
// In a cluster with roles, a [Rule] ranks the members. Those with the role of the
// split-brain strategy come first, then members that can own a shard, and then all others.
// A majority of the seats is filled from the highest rank that has members left, spread
// over their zones. Exactly three preferred members get five voters instead of seven, so
// that they have the majority.
//
// The other seats are spread over all zones. Ties go to the higher rank, then to a current
// voter, so that a join changes as little as possible, and then to the oldest member.
//
// With Rule.Max, all seats go to the highest rank if it has enough members, and their number
// grows with that rank.
//
// A change adds a non-voter, promotes one that has caught up, or removes a server. Dead
// voters are removed first, because they count against the quorum and never respond. Other
// voters are removed only when their replacements vote.
//
// The package is pure: it starts no goroutine and reads no clock.
package voters

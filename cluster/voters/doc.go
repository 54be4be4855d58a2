// Package voters (for Holdfast's own use) decides which members vote in raft, and which single change
// of the configuration comes next.
//
//	members     1  2  3  4  5 and more    7 and more in more than three zones
//	voters      1  2  3  3  5             7
//
// Voters are spread over the zones, oldest first. Members that already vote are
// preferred, so that a join changes as little as possible. A change is one of: add as a
// non-voter, promote when caught up, remove. Dead voters are removed first, because
// they count against the quorum and never answer. Leaving voters are removed only when
// their replacements vote.
//
// The package is pure: it starts no goroutine and reads no clock.
//
// Deprecated: Internal to Holdfast. Use holdfast.Node.View or the holdfast command to inspect a
// cluster.
package voters

// Package generation (for Holdfast's own use) decides which generation of a cluster may run. It defines
// the contents of the claim row, when a generation has permanently stopped, and the behavior of a node
// without a session.
//
//	no session ──> call the roll ──┬─ a node has a session, or a quorum is here ──> wait for a leader
//	                               ├─ a newer generation answers ─────────────> follow it, or stop
//	                               ├─ no side can have a quorum any more ──> promise ──> claim g+1
//	                               └─ another side may have one ──> wait, then give up with the reason
//
// A generation has stopped once its voters can never form a quorum again. Every voter change is
// registered in the row before it is applied, so the row lists the voters both before and after the
// change. A voter no longer counts if it is proved dead or has promised to leave the generation.
// Promising permanently shuts down its raft server for that generation. [Row.Over] checks this
// condition without a clock, and a compare-and-set on the row then elects a single successor.
//
// A refused connection does not prove death, because a firewall or a sidecar can refuse connections to
// a running voter. A claim may rely on refused connections only after [Silence] has confirmed them.
//
// The successor starts from the most up-to-date log among the nodes that promised. If these nodes
// include at least half of every registered voter set, they intersect every quorum. That log then
// contains every committed entry, and the successor need not wait. Otherwise the last commits may be
// missing, and the table may list a shard's previous owner. In that case, the successor grants no
// sessions until the sessions of the old generation have expired on every clock.
//
// The package is pure: it starts no goroutine and reads no clock.
package generation

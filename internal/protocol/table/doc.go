// Package table (for Holdfast's own use) implements a cluster's replicated table as a state machine.
// The table contains the members, their shared settings and the owner of each shard. Replicas stay
// identical because they apply the same commands at the same indexes.
//
// Commands are applied sequentially, so the safety rules are checked here, without races. A member's
// status must follow the life cycle in package member. A shard leaves its owner only if the owner
// releases it, the leader declares the owner's session expired ([Expire]), or the leader marks the
// owner as down.
//
// The package is pure: it starts no goroutine and reads no clock.
package table

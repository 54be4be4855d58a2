// Package reminders indexes the reminders of an entity type, and calls each entity when its first one is due.
//
// An entity's reminders follow from its state, so an [Index] stores only one time per entity. Each shard has one Index in
// a shardlog.Log. The [Scheduler] reads the indexes of the node's shards, and fires their due entries.
//
// The lock order is Index.writing, then Index.mu. Scheduler.mu is never held with either of them. Index.mu is held
// during calls of the admission.Postponer, which takes locks of package workflow.
package reminders

// Package shardlog fences the writes of a shard, and stores small records that belong to a shard instead of an entity.
//
// A [Fence] holds the token that the store requires for each write. A [Log] is a stream with its own fence. Packages
// remembered and reminders each keep one Log per shard.
package shardlog

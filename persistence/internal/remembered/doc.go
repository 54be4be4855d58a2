// Package remembered stores the IDs of the entities that must be restarted when their shard moves.
//
// Each shard has a log of starts and stops, which a snapshot of the whole set replaces from time to time.
package remembered

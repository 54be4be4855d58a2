package sharding

import "github.com/holdfast-go/holdfast/internal/remote"

// ShardOf returns the shard that contains the entity id, for a type with n shards. The
// result is the unsigned 64-bit FNV-1a hash of id, modulo n. This formula is part of the
// wire protocol.
func ShardOf(id string, n int) int {
	return int(hashOf(id) % uint64(n))
}

func hashOf(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return h
}

// shardOrder keeps a message to the owner of a shard behind all earlier ones about that shard.
func shardOrder(typeHash uint64, shard int) remote.Order {
	return remote.Order{Group: typeHash + uint64(shard) | 1<<63}
}

package pubsub

// interests is the number of hash buckets in PubSub.interest. It must be a power of two.
const interests = 4096

// HasSubscribers reports whether a topic has any known subscribers, local or remote. It is
// very cheap, so publishers can call it to avoid building a message that would not
// be delivered. The arguments are concatenated to form the topic name.
//
// Internal to Holdfast: it can change in any release.
func (ps *PubSub) HasSubscribers(topic ...string) bool {
	if ps.subscribed.Load() == 0 {
		return false
	}
	hash := hashOffset
	for _, part := range topic {
		hash = extendHash(hash, part)
	}
	if ps.interest[hash%interests].Load() == 0 {
		return false
	}
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	return ps.hashes[hash] > 0 || len(ps.remote[hash]) > 0
}

// adjustInterest adjusts the number of nodes subscribed to hash by the given amount.
func (ps *PubSub) adjustInterest(hash uint64, by int32) {
	ps.subscribed.Add(by)
	ps.interest[hash%interests].Add(by)
}

package wakeup

import (
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/pubsub"
)

// senderPrefix and a node's ID form a topic without messages. A node subscribes to its own to
// announce that it sends notifications.
const senderPrefix = "holdfast/notifies/"

// Announce lets the projections on all nodes rely on this node's notifications, if polling store is expensive.
// The announcement lasts until the node stops.
func (r *Relay) Announce(self member.NodeID, store journal.Journal) error {
	if store == nil || pollsCheaply(store) {
		return nil
	}
	_, err := pubsub.NewTopic[message](senderPrefix+string(self)).Subscribe(r.ps, pubsub.Options{Buffer: 1})
	return err
}

// pollsCheaply reports whether a store can read all slices with one request. It examines the innermost store,
// because a wrapper may have the method even if its store does not.
func pollsCheaply(store journal.Journal) bool {
	if wrapper, ok := store.(interface{ Unwrap() journal.Journal }); ok {
		return pollsCheaply(wrapper.Unwrap())
	}
	_, ok := store.(journal.SlicesTailer)
	return ok
}

// ReplacesPolling reports whether the cluster hosts an entity type, and all members that host it have called
// [Relay.Announce] with a store that is expensive to poll.
func (r *Relay) ReplacesPolling(entityType string) bool {
	hosted := false
	for _, m := range r.members() {
		t, declared := m.Type(entityType)
		switch {
		case m.Status == member.Down || m.Status == member.Removed:
		case !declared || t.Calls:
		case !r.ps.HasSubscribers(senderPrefix, string(m.ID)):
			return false
		default:
			hosted = true
		}
	}
	return hosted
}

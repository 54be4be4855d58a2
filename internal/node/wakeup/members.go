package wakeup

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// senderPrefix and a node's ID form a topic without messages. A node subscribes to its own to
	// announce that it sends notifications.
	senderPrefix = "holdfast/notifies/"
	// changeInterval is the minimum interval between the reads that changes of the cluster cause.
	changeInterval = time.Second
)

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
		case m.Types != nil && (!declared || t.Calls):
		case !r.ps.Wanted(senderPrefix, string(m.ID)):
			return false
		default:
			hosted = true
		}
	}
	return hosted
}

// TableReset implements sharding.TableObserver.
func (r *Relay) TableReset(sharding.TableView) { r.changed.Notify() }

// TableChanged implements sharding.TableObserver. A node that has crashed or lost a shard may not have sent its last
// notification, and a new member may send none.
func (r *Relay) TableChanged(d sharding.TableDelta) {
	if len(d.Members) > 0 || len(d.Shards) > 0 {
		r.changed.Notify()
	}
}

// ringAll wakes all projections on this node.
func (r *Relay) ringAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for entityType := range r.inboxes {
		for i := range journal.Slices {
			r.ring(journal.Slice{Type: entityType, Index: i})
		}
	}
}

// Package pubsub provides typed, cluster-wide publish/subscribe with
// at-most-once delivery. Use it for messages that are safe to miss, such as
// chat notifications, dashboard updates and cache invalidation hints.
//
// Declare a [Topic] once, then publish or subscribe on any node:
//
//	var room = pubsub.NewTopic[Line]("room/42")
//
//	sub, err := room.Subscribe(node.PubSub(), pubsub.Options{})
//	if err != nil {
//		return err
//	}
//	defer sub.Close()
//
//	err = room.Publish(ctx, node.PubSub(), Line{"alice", "hello"})
//
//	for line := range sub.C() { … }
//
// # Delivery
//
// Messages are not stored, so a subscriber never sees messages published before
// it subscribed. A message can also be lost if:
//
//   - the connection between two nodes breaks;
//   - the send queue to a node is full (see Stats.Unsent);
//   - the subscriber's buffer is full (see Stats.Dropped); or
//   - the subscription is only a few milliseconds old and has not reached the
//     publishing node yet (see [PubSub.AwaitSubscriptions]).
//
// If you can't afford to lose data, store it in an entity and use a topic only
// to signal that the entity has changed.
//
// Ordering is per publishing goroutine. Two subscribers may see messages from
// different publishers interleaved differently.
//
// Unlike entities, topics do not depend on the node's session (its permission to run
// entities). A node that has lost its session keeps publishing and receiving for as long
// as it can reach its peers.
//
// # Implementation
//
// Each node announces its topics to every peer as 8-byte hashes. Publish sends
// one copy of a message to each node with subscribers, and that node fans it out
// locally. Local subscribers also receive a copy, which may require encoding the
// message. A hash collision only causes some unnecessary traffic.
//
//	                 ┌─> subscriber's buffer ──> C
//	Publish ──> node ┼─> subscriber's buffer ──> C
//	                 └─lane─> other node ──> subscriber's buffer ──> C
//
// A new peer first receives the full set of topics and then incremental updates.
// At most one announcement per peer is in flight, and each must be acknowledged.
// After a failure the node resends the full set, backing off for up to 2 seconds.
//
// The package starts no goroutines: background work happens in [PubSub.Run].
//
// # Guarantees
//
//  1. A subscriber receives each message at most once, and receives the messages that one goroutine
//     publishes through one node in order.
//  2. Messages are sent only to nodes with subscribers, and a node without subscriptions
//     needs no connection.
//  3. A node learns the current subscriptions when it joins, rejoins or recovers from a
//     partition.
//  4. A slow subscriber never blocks publishers or other subscribers, and the messages it
//     misses are counted.
//  5. The number of topics, the buffers, the message size and the per-node send queue
//     (shared with entity calls) are all bounded.
//  6. No work continues after Run returns.
package pubsub

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestDeliveryOrder, TestLossyLinkNoDuplicatesOrReordering
//   - Guarantee 2: TestSendsOnlyToSubscribedNodes, TestIdleNodeSendsNoAnnouncements
//   - Guarantee 3: TestAnnounceOnJoinAndRejoin, TestAnnounceAfterPartition
//   - Guarantee 4: TestSlowSubscriberDoesNotBlock
//   - Guarantee 5: TestTopicLimit, TestInvalidUseReturnsErrors
//   - Guarantee 6: TestShutdown

// A single read-write lock protects the topics and peers. Publishing and receiving take it for reading;
// Subscribe and Close take it for writing. Each subscriber's buffer has its own lock.

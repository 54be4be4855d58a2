package pubsub

import "errors"

var (
	// ErrStopped is returned by Publish, Subscribe and AwaitSubscriptions after the node has
	// shut down.
	ErrStopped = errors.New("pubsub: stopped")
	// ErrTooLarge is returned by Publish if the encoded message exceeds MaxMessage. The
	// message is not delivered, even locally. Store large data elsewhere and publish a
	// reference to it.
	//
	// Publish checks the size only if another node has subscribers to the topic.
	ErrTooLarge = errors.New("pubsub: message too large")
	// ErrTooMany is returned by Subscribe if the node is already subscribed to
	// the maximum number of topics, which is [MaxTopics] on a node.
	ErrTooMany = errors.New("pubsub: too many topics: close the subscriptions that are no longer needed")
	// ErrOtherType is returned by Subscribe if this node already has a subscription to
	// the topic with a different Go type.
	ErrOtherType = errors.New("pubsub: topic is already subscribed to with a different type on this node; share a single Topic value")
)

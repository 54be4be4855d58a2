// Package link carries messages to the Proto.Actor actors and futures of other nodes. Messages to entities are routed
// by package sharding instead.
//
// The address of an actor system is the cluster address of its node. Messages travel on the data lanes, at most once
// and in order. Sending blocks while a lane is full, for up to sharding.DefaultTimeout. An undeliverable message is
// logged, and its sender receives an actor.DeadLetterResponse. Messages in transit are lost if a connection breaks,
// except for Watch and Terminated, which are repeated.
//
// A lane's handler must not block, but mailboxes and event subscribers may. Received messages therefore wait in one of
// two bounded inboxes: one for the event stream, and one for all other receivers.
//
// A link cannot check the tenant of a message. In a service with tenants, it sends no user messages.
package link

// Package watch decides when to repeat a query whose reply may have changed. Method.Watch, server-sent
// events and WebSocket routes all use it.
//
// # Model
//
// The owner of a [Watcher] alternates between running its query and calling [Watcher.Wait]. While the query
// runs, the Watcher is informed of the entities that it reads. Wait subscribes to them through the node's [Hub].
//
//	query ──> subscribe ──> query ──> notification or poll ──> query ──> …
//
// # Failures
//
// Notifications can be lost, so they only reduce the delay. A Watcher also polls every 15 s. It polls within
// 1 s after a change, an error or the departure of a node, and whenever it cannot subscribe.
//
// # Concurrency
//
// A Hub and [Watcher.Read] are safe for concurrent use. The other methods belong to the Watcher's owner.
package watch

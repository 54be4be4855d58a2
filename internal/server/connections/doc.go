// Package connections tracks the long-lived connections of a node, such as WebSockets and event streams. It
// implements httpapi.Sockets.
//
// # Model
//
// A [Registry] accepts a connection only if the node can keep it. Three resources limit their number:
//
//	count        Config.Max
//	memory       90% of the Go memory limit, including handshakes in progress and a reserve for each connection
//	descriptors  the process's limit, less one reserve for ordinary requests and one for the node itself
//
// While memory is short, the registry also limits how many messages are handled concurrently, and delays the rest.
//
// A registry never closes a long-lived connection to make room for another. It asks clients to leave only in
// [Registry.Drain] and [Registry.Shed].
//
// Ordinary connections and requests share those resources, so the registry admits them too. A [Listener] has idle
// connections closed when descriptors run out. With [Shedding], it also does so when memory is short, and
// [Registry.BeginRequest] paces and rejects requests.
//
// # Concurrency
//
// A Registry is safe for concurrent use. Its lock admitting is taken before mu.
package connections

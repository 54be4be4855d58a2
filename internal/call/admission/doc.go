// Package admission decides which calls may wait for a busy resource.
//
// The same [Policy] protects each entity's mailbox, the processors, and the store.
// It predicts nothing and needs no configuration. A call is lost if it has had to
// wait and its caller leaves before it has finished.
//
//  1. Calls wait in order of arrival, and none is rejected until the resource is
//     overloaded: its queue has not emptied for half a second, and a tenth of the
//     calls that left it were lost.
//  2. While it is overloaded, an arrival is rejected if the oldest call has waited for
//     25 ms, and a call that has waited for 500 ms is dropped if another can take its place.
//     Calls with more than twice the timeout of the lost calls are exempt.
//  3. The overload ends when less than a tenth of the calls are rejected or lost, and
//     after a minute at the latest. The first rule then applies again.
//
// A [Gate] adds an adaptive concurrency limit to the store, and each [Flow] through
// the gate has its own queue. A flow uses only the first rule. While it is overloaded, it
// rejects an arrival if more operations are waiting than running, unless they have just reached an
// empty flow and can be finished in half a second.
// It drops started work that would not finish in half of its timeout.
// Calls that are lost in the store's own queue can also start an overload.
// It ends after 3 s without a rejection, or 1 s without a queue.
// After a minute, it lets its queue grow until the last call would be lost, while the store's queue
// stays short.
package admission

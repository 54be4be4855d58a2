// Package admission decides which calls may wait for a busy resource.
//
// The same [Policy] protects each entity's mailbox, the processors, and the store.
// It needs no configuration, because it works with delays rather than counts:
//
//  1. A call is rejected on arrival if its predicted wait exceeds three quarters of
//     the time until its deadline. A burst that can finish in time is admitted in
//     full, however long the queue becomes.
//  2. If calls have been rejected or have expired for a whole second, the resource
//     is overloaded. For the processors and the store, a wait above both 2 s and a
//     fifth of the time until the deadline has the same effect.
//     As in CoDel (RFC 8289), the queue is then kept at a short [Target]
//     delay, by rejecting arrivals and dropping the excess at its head. This also
//     serves clients that give up long before the deadline.
//  3. After a second without a rejection, the first rule applies again.
//
// A [Pace] predicts waits from recent service times. A [Gate] adds an adaptive
// concurrency limit to the store, and each [Flow] through the gate has its own queue.
package admission

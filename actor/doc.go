// Package actor provides typed local actors with Holdfast's own bounded mailbox. The entities of packages
// sharding, persistence and workflow run on this mailbox, not on Proto.Actor. To run real Proto.Actor actors
// as entities, use [github.com/holdfast-go/holdfast/sharding/protoactor].
//
// Spawn actors on the system of a holdfast.Node, which stops them when it shuts down. A program without a node
// can create a system with [NewSystem].
//
//	type greeter struct{}
//
//	func (greeter) Receive(ctx *actor.Context[string], name string) error { … }
//
//	ref, err := actor.Spawn(node.Actors(), actor.Props[string]{New: func() actor.Behavior[string] { return greeter{} }})
//	err = ref.Tell("anna")
//
// # Model
//
// An actor consists of a behavior, a bounded queue and a position in a tree. It handles one message at a time.
// Other goroutines refer to it by its [Ref].
//
//	 Tell, Ask            one goroutine at a time
//	───────────▶ [ queue ] ───────────▶ Behavior.Receive ──error, panic──┐
//	     │ full, stopped                      ▲                          ▼
//	     ▼                                    │ fresh behavior     supervision
//	an error to the sender                    └───── restart ◀───────────┤
//	                                                                     ▼
//	               children end ▶ Stopped ▶ dead letters ▶ Done ◀────── stop
//
// Actors created by [Spawn] and [SpawnChild] are registered with Proto.Actor, which
// provides their identity and context. Actors of a [Kind], such as entities, are not
// registered. For all actors, this package provides its own mailbox, supervision, actor
// tree, stopping and Ask. They differ from Proto.Actor's as follows:
//
//   - A nil message is rejected. In Proto.Actor, it causes the mailbox to spin.
//   - Messages still queued when an actor stops are returned and counted. In Proto.Actor,
//     they vanish.
//   - Shutdown stops all actors, children first. Proto.Actor's Shutdown stops none.
//   - Done wakes all waiters. A Proto.Actor Future wakes only one.
//   - Ask costs two small allocations. A Future costs 12 allocations and a timer.
//   - There is no Stash or ReceiveTimeout. Proto.Actor's Stash reverses the order of
//     messages, and its ReceiveTimeout has a race.
//   - Warnings and errors go to Config.Logger, and metrics are disabled. Proto.Actor logs
//     to stderr at info level by default, and its metrics open an HTTP port.
//
// A message that caused a failure is not redelivered. If a behavior keeps running without
// replying, Ask blocks until ctx is done, so always set a deadline. Siblings stop in no
// particular order.
//
// # Cost
//
// To compare this package with Proto.Actor, run go test -bench . -run '^$' ./actor.
//
// An idle actor has no goroutine, no channel and no timer. A queue that has grown is
// freed when the actor becomes idle.
//
// # Concurrency
//
// System and Ref are safe for concurrent use. A [Context] is valid only during the call
// that received it.
//
// Behaviors may block, because every actor that has a message gets a goroutine
// immediately. Goroutines are reused, and the system keeps up to 256 idle ones until
// Shutdown.
//
// The callbacks in [Events] and [Props] run on the goroutine where the event occurs. A
// panic in a callback is logged.
//
// # Guarantees
//
//  1. An actor handles one message at a time, and those of one sender in order, also across a restart.
//  2. Tell never blocks, and a queue never exceeds its limit.
//  3. An accepted message is either handled, or counted in DeadLetters and passed to Undelivered.
//  4. A failure, including a panic and runtime.Goexit, leads to a restart, or to a stop with
//     its reason. It never crashes the process.
//  5. A parent stops or restarts only after all its children have stopped.
//  6. After Shutdown has returned nil, no actor and no goroutine of the system is left, even if Spawn
//     is called concurrently.
//  7. An Ask returns the reply to its own message. It fails as soon as it is known that no
//     reply will come, or when its ctx is done.
package actor

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestMessagesOfOneSenderAreHandledInOrder, TestFailuresRestartUntilLimit
//   - Guarantee 2: TestFullMailboxRefusesWithoutBlocking
//   - Guarantee 3: TestStopReturnsAndCountsQueuedMessages, TestDrainHandlesQueuedMessages
//   - Guarantee 4: TestFailuresRestartUntilLimit, TestActorEndsDespitePanicsInHooks
//   - Guarantee 5: TestChildrenEndBeforeParent
//   - Guarantee 6: TestConcurrentShutdownAndSpawn, TestPoolReusesGoroutinesAndEndsWithSystem
//   - Guarantee 7: TestLateReplyNeverReachesAnotherAsk, TestAskFailsImmediatelyWhenNoReplyCanCome

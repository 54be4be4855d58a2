// Package protoactor runs existing Proto.Actor actors as sharded entities.
//
//	var counters = protoactor.NewType("counter", actor.PropsFromProducer(newCounter))
//
//	node, err := holdfast.Start(ctx, holdfast.Config{Entities: []sharding.Entity{counters}, …})
//	reply, err := counters.Request(ctx, node, "alice", &pb.Increment{By: 1})
//
// Each entity is a top-level actor in the Proto.Actor system of the node that owns its shard. It is
// spawned by its first message. Its behaviors, middleware, mailbox, children and supervision work
// as they do in Proto.Actor. Messages and replies must be protobuf messages.
//
// # Where to start
//
//   - [NewType] declares an entity type from Props.
//   - [Type.Request] and [Type.Send] send messages from ordinary Go code.
//   - [Type.PID] addresses an entity from within another actor.
//   - [ID] returns the ID of the entity that an actor belongs to, and [Router] lets it call other
//     Holdfast entities.
//   - Package grain runs programs that were written for Proto.Actor's cluster.
//
// # Guarantees
//
//  1. At most one actor of an entity receives new messages at a time. If a node loses its session, its
//     actors and their children receive no more. They pause if the cause is an election, and are
//     stopped otherwise. A Receive that is already running, and Stopping and Stopped, can overlap with
//     the next actor. With Remember, stopped actors start again when the session returns.
//  2. When a shard moves or an entity is passivated, the actor first handles its queued
//     messages and gets time to send outstanding replies. The actor and its children stop
//     before the entity's next actor starts. An actor that fails to stop is reported as
//     stuck, like any other entity. Its shard then moves anyway after
//     sharding.Config.DrainTimeout.
//  3. Messages that one goroutine or actor sends through one node to one entity arrive in order, and so
//     do its replies.
//  4. Settings.Mailbox limits the number of queued messages from other nodes. It also limits the number
//     of requests that the actor has received but not yet replied to. Messages from actors wait on
//     their own node until there is room, up to 64 MiB per type.
//  5. An actor observes the same messages as in a plain Proto.Actor system, apart from the differences
//     on the page "Proto.Actor compatibility". The PIDs of an actor and its named children never
//     change, so Proto.Actor's persistence plugin finds their events.
//
// Holdfast does not store the state: after a move, a crash or passivation, the entity gets a new
// actor. Only messages addressed to the entity reset its idle time. Messages from the
// actor's own children and timers do not prevent passivation.
package protoactor

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestPartition, TestPauseDuringElection, TestPartitionDuringPause
//   - Guarantee 2: TestRollingUpdate, TestDeferredRepliesInMove
//   - Guarantee 3: TestOrderBetweenActors, TestReplyOrder
//   - Guarantee 4: TestReplyLimit, TestBurstBetweenActors
//   - Guarantee 5: TestSameAsPlainSystem, TestPersistencePlugin

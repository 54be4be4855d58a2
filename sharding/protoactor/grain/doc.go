// Package grain runs programs that were written for Proto.Actor's cluster. Grains and generated clients run unchanged,
// and a node replaces the code that starts the cluster:
//
//	grains := grain.New(cluster.WithKinds(pb.NewPlayerKind(newPlayer, 0)))
//	err := holdfast.Run(ctx, holdfast.Config{Cluster: "game", Entities: grains.Entities(), …})
//
// Code that has the node, such as the handler in holdfast.Config.HTTP, calls grains as before:
//
//	reply, err := pb.GetPlayerGrainClient(grains.Cluster(node), "alice").Join(request)
//
// Each kind is an entity type of package protoactor, and has that package's guarantees. The node provides the
// membership and the transport, so the program must not call the cluster's StartMember, StartClient or Shutdown.
//
// A grain loses its state when its shard moves or its node crashes. To keep data, it can call a durable entity through
// [protoactor.Router]. Subscriptions to topics survive a move. They also survive a crash if the nodes have a journal.
//
// A watch applies to one activation of a grain, and never starts one. Each topic queues its publications for grains in
// memory. The queue keeps their order when the topic moves, and a node's shutdown waits for it.
//
// A failed Cluster.Request returns a [sharding.Error], so [sharding.MayHaveRun] reports whether the grain may have
// handled the message. Unsupported methods that cannot return an error panic with a message that describes the
// alternative. The reference page "Proto.Actor compatibility" lists the supported features and the differences.
package grain

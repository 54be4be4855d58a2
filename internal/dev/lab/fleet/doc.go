// Package fleet (for Holdfast's own use) runs demo bank nodes as processes in a
// [github.com/holdfast-go/holdfast/ecslab/vpc.VPC], and implements a chaos target:
//
//	f := fleet.New(network, logger, fleet.Config{Bin: ".bin/demo-bank", Logs: dir, Name: "bank", Profile: "default", Nodes: 5})
//	err := f.Form(ctx)                                  // five nodes in three zones are a cluster
//	err = nemesis.Strike(ctx, f, nemesis.KillLeader, …) // one of them ends
//	err = f.Repair(ctx)                                 // and is replaced
//
// [Fleet.Run] immediately replaces nodes that exit, as ECS does.
//
// It has the same requirements as package vpc. Any remaining nodes are killed when the program exits.
package fleet

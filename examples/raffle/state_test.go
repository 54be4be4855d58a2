package main

import (
	"context"
	"testing"

	"github.com/asynkron/protoactor-go/cluster"

	pb "github.com/holdfast-go/holdfast/examples/raffle/internal/rafflepb"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

var (
	scores    = persistence.NewState[int64]("score")
	addPoints = persistence.Update(scores, "add", func(total, amount int64) (int64, error) { return total + amount, nil }, func(total int64) int64 { return total })
)

// durablePlayer is the migration guide's example of a grain that keeps its state in a durable entity.
type durablePlayer struct{ noHooks }

func (durablePlayer) Add(points *pb.Points, ctx cluster.GrainContext) (*pb.Points, error) {
	total, err := addPoints.Ask(context.Background(), protoactor.Router(ctx), ctx.Identity(), points.GetAmount())
	return &pb.Points{Amount: total}, err
}

func TestDurablePlayerAfterStop(t *testing.T) {
	defer pb.PlayerFactory(func() pb.Player { return &player{} }) // the generated factory is global
	grains := grain.New(cluster.WithKinds(pb.NewPlayerKind(func() pb.Player { return durablePlayer{} }, 0)))

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, StrictRetries: true, Nodes: 1, Entities: append(grains.Entities(), scores)}, func(c *holdfasttest.Cluster) {
		front := grains.Cluster(c.Node(0))
		for _, want := range []int64{5, 10} {
			if got, err := pb.GetPlayerGrainClient(front, "ada").Add(&pb.Points{Amount: 5}); got.GetAmount() != want {
				c.Errorf("got %v, %v, want %d", got, err, want)
			}
			if err := front.ActorSystem.Root.PoisonFuture(front.Get("ada", "Player")).Wait(); err != nil {
				c.Fatal(err)
			}
		}
	})
}

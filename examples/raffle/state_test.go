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
	balances = persistence.NewState[int64]("balance")
	addCoins = persistence.Update(balances, "add", func(total, amount int64) (int64, error) { return total + amount, nil }, func(total int64) int64 { return total })
)

// durableWallet is the migration guide's example of a grain that keeps its state in a durable entity.
type durableWallet struct{ noHooks }

func (durableWallet) Add(coins *pb.Coins, ctx cluster.GrainContext) (*pb.Coins, error) {
	total, err := addCoins.Ask(context.Background(), protoactor.Router(ctx), ctx.Identity(), coins.GetAmount())
	return &pb.Coins{Amount: total}, err
}

func TestDurableWalletAfterStop(t *testing.T) {
	defer pb.WalletFactory(func() pb.Wallet { return &wallet{} }) // the generated factory is global
	grains := grain.New(cluster.WithKinds(pb.NewWalletKind(func() pb.Wallet { return durableWallet{} }, 0)))

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: append(grains.Entities(), balances)}, func(c *holdfasttest.Cluster) {
		front := grains.Cluster(c.Node(0))
		for _, want := range []int64{5, 10} {
			if got, err := pb.GetWalletGrainClient(front, "ada").Add(&pb.Coins{Amount: 5}); got.GetAmount() != want {
				c.Errorf("got %v, %v, want %d", got, err, want)
			}
			if err := front.ActorSystem.Root.PoisonFuture(front.Get("ada", "Wallet")).Wait(); err != nil {
				c.Fatal(err)
			}
		}
	})
}

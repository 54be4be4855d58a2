package grains

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"

	pb "github.com/holdfast-go/holdfast/bench/grains/internal/walletpb"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

var wallets = cluster.WithKinds(pb.NewWalletKind(func() pb.Wallet { return wallet(os.Getpid()) }, 0))

// wallet is a generated grain that replies with the ID of its process.
type wallet int64

func (wallet) Init(cluster.GrainContext)           {}
func (wallet) Terminate(cluster.GrainContext)      {}
func (wallet) ReceiveDefault(cluster.GrainContext) {}

func (w wallet) Add(*pb.Coins, cluster.GrainContext) (*pb.Coins, error) {
	return &pb.Coins{Amount: int64(w)}, nil
}

func addHeader(next actor.SenderFunc) actor.SenderFunc {
	return func(ctx actor.SenderContext, to *actor.PID, e *actor.MessageEnvelope) {
		e.SetHeader("trace", "0123456789abcdef")
		next(ctx, to, e)
	}
}

// BenchmarkGeneratedClient compares the same generated client and grain on both clusters. The grains run in another
// process.
func BenchmarkGeneratedClient(b *testing.B) {
	ports := [4]int(porttest.Ports(b, 4))
	pid, served := spawn(b, ports)
	here, err := start(b.Context(), ports)
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { _ = here.node.Shutdown(context.Background()) })
	served()
	side := func(b *testing.B, name string, c *cluster.Cluster, callers int, middleware []actor.SenderMiddleware) turns.Side {
		via := cluster.WithContext(actor.NewRootContext(c.ActorSystem, nil, middleware...))
		call := func(id string) error {
			reply, err := pb.GetWalletGrainClient(c, id).Add(&pb.Coins{Amount: 1}, via)
			if err == nil && reply.GetAmount() != int64(pid) {
				return fmt.Errorf("grain %s is not in the other process", id)
			}
			return err
		}
		ids := elsewhere(func(id string) bool { return call(id) == nil })
		return turns.Side{Name: name, Run: func(d time.Duration) float64 {
			return turns.Callers(b, callers, d, func(caller, n int) error { return call(ids[(caller+n*callers)%distinct]) })
		}}
	}
	for _, callers := range []int{1, flight} {
		for _, middleware := range [][]actor.SenderMiddleware{nil, {addHeader}} {
			b.Run(fmt.Sprintf("callers=%d/middleware=%d", callers, len(middleware)), func(b *testing.B) {
				theirs, ours := side(b, "Proto.Actor", here.grains, callers, middleware), side(b, "Holdfast", here.migrated, callers, middleware)
				for b.Loop() {
					o := turns.Compare(b, turns.Pace{Rounds: 9, Turn: 500 * time.Millisecond, CPU: turns.Processor(0, os.Getpid(), pid)}, theirs, ours)
					b.ReportMetric(o.Rate[1], "calls/s")
					b.ReportMetric(o.Ratio[1], "of-protoactor")
					b.ReportMetric(o.Cost[0]/o.Cost[1], "of-protoactor-by-processor-time")
				}
				b.ReportMetric(0, "ns/op") // an iteration is a whole comparison
			})
		}
	}
}

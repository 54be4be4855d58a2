package main

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"

	pb "github.com/holdfast-go/holdfast/examples/raffle/internal/rafflepb"
)

const (
	// minScore qualifies a player for a raffle.
	minScore = 10
	// prize is the number of points that the winner earns.
	prize = 30
	// enoughTickets is the number of tickets at which a draw happens early.
	enoughTickets = 3
	winnersTopic  = "winners"
)

// kinds are the grains of a member. They use only Proto.Actor's API.
//
// A grain loses its state in a crash, so it must not hold money or stock. Use durable entities for those.
var kinds = cluster.WithKinds(
	pb.NewPlayerKind(func() pb.Player { return &player{} }, time.Hour),
	pb.NewRaffleKind(func() pb.Raffle { return &raffle{} }, time.Hour),
)

// noHooks implements the lifecycle methods that these grains do not need.
type noHooks struct{}

func (noHooks) Init(cluster.GrainContext)           {}
func (noHooks) Terminate(cluster.GrainContext)      {}
func (noHooks) ReceiveDefault(cluster.GrainContext) {}

type player struct {
	noHooks

	score int64
}

func (p *player) Add(points *pb.Points, _ cluster.GrainContext) (*pb.Points, error) {
	p.score += points.GetAmount()
	return &pb.Points{Amount: p.score}, nil
}

type raffle struct {
	noHooks

	holders []string
	// full is the future that the current draw waits for, if any.
	full *actor.PID
}

func (r *raffle) Enter(ticket *pb.Ticket, ctx cluster.GrainContext) (*pb.Ticket, error) {
	score, err := pb.GetPlayerGrainClient(ctx.Cluster(), ticket.GetPlayer()).Add(&pb.Points{})
	if err != nil {
		return nil, err
	}
	if score.GetAmount() < minScore {
		return nil, cluster.NewGrainErrorResponsef(cluster.ErrorReason_FAILED_PRECONDITION, "%s has only %d points", ticket.GetPlayer(), score.GetAmount())
	}

	r.holders = append(r.holders, ticket.GetPlayer())
	if r.full != nil && len(r.holders) >= enoughTickets {
		ctx.Send(r.full, ticket)
	}
	return &pb.Ticket{Player: ticket.GetPlayer(), Number: int64(len(r.holders))}, nil
}

// Draw is reentrant, so the raffle keeps issuing tickets during the countdown.
func (r *raffle) Draw(countdown *pb.Countdown, respond func(*pb.Winner), fail func(error), ctx cluster.GrainContext) error {
	if _, err := ctx.Cluster().Publisher().Publish(context.Background(), winnersTopic, countdown); err != nil {
		return err
	}
	timer := actor.NewFuture(ctx.ActorSystem(), time.Duration(countdown.GetMilliseconds())*time.Millisecond)
	r.full = timer.PID()
	ctx.ReenterAfter(timer, func(any, error) {
		r.full = nil
		winner, err := r.awardPrize(ctx.Cluster(), countdown.GetLuckyNumber())
		if err != nil {
			fail(err)
			return
		}
		respond(winner)
	})
	return nil
}

func (r *raffle) awardPrize(c *cluster.Cluster, lucky uint64) (*pb.Winner, error) {
	if len(r.holders) == 0 {
		return nil, cluster.NewGrainErrorResponse(cluster.ErrorReason_FAILED_PRECONDITION, "no tickets were issued")
	}
	winner := &pb.Winner{Player: r.holders[lucky%uint64(len(r.holders))], Prize: prize}
	r.holders = nil
	if _, err := pb.GetPlayerGrainClient(c, winner.GetPlayer()).Add(&pb.Points{Amount: winner.GetPrize()}); err != nil {
		return nil, err
	}
	_, err := c.Publisher().Publish(context.Background(), winnersTopic, winner)
	return winner, err
}

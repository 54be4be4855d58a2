package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"golang.org/x/sync/errgroup"

	pb "github.com/holdfast-go/holdfast/examples/raffle/internal/rafflepb"
)

// play runs one raffle, and returns a report. Like the grains, it uses only Proto.Actor's API.
func play(ctx context.Context, c *cluster.Cluster) ([]string, error) {
	news := make(chan string, 2)
	if _, err := c.SubscribeWithReceive(winnersTopic, func(ctx actor.Context) {
		switch m := ctx.Message().(type) {
		case *pb.Countdown:
			news <- "news: the countdown has started"
		case *pb.Winner:
			news <- fmt.Sprintf("news: %s wins %d points", m.GetPlayer(), m.GetPrize())
		}
	}); err != nil {
		return nil, err
	}

	for _, player := range []string{"ada", "ben"} {
		if _, err := pb.GetPlayerGrainClient(c, player).Add(&pb.Points{Amount: 25}); err != nil {
			return nil, err
		}
	}

	friday := pb.GetRaffleGrainClient(c, "friday")
	var draw errgroup.Group
	var winner *pb.Winner
	draw.Go(func() (err error) {
		winner, err = friday.Draw(&pb.Countdown{Milliseconds: 60_000, LuckyNumber: 7}, cluster.WithTimeout(2*time.Minute))
		return err
	})
	report := []string{next(ctx, news)}
	for _, player := range []string{"ada", "eve", "ben", "ada"} {
		ticket, err := friday.Enter(&pb.Ticket{Player: player})
		if rejection, ok := errors.AsType[*cluster.GrainErrorResponse](err); ok {
			report = append(report, rejection.GetMessage())
			continue
		}
		if err != nil {
			return nil, err
		}
		report = append(report, fmt.Sprintf("%s gets ticket %d", player, ticket.GetNumber()))
	}

	if err := draw.Wait(); err != nil {
		return nil, err
	}
	score, err := pb.GetPlayerGrainClient(c, winner.GetPlayer()).Add(&pb.Points{})
	return append(report, next(ctx, news), fmt.Sprintf("%s now has %d points", winner.GetPlayer(), score.GetAmount())), err
}

func next(ctx context.Context, news <-chan string) string {
	select {
	case line := <-news:
		return line
	case <-ctx.Done():
		return "no news"
	}
}

package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/sharding"
)

// This example tracks the guests of chat rooms. Each room is an in-memory entity that
// runs on one node and handles one call at a time.
func Example() {
	rooms := sharding.NewType[[]string]("room")
	enter := sharding.Handle(rooms, "enter", func(present *[]string, guest string) (int, error) {
		*present = append(*present, guest)
		return len(*present), nil
	})
	guests := sharding.Query(rooms, "guests", func(present []string, _ struct{}) ([]string, error) { return slices.Clone(present), nil })

	ctx := context.Background()
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "chat", Entities: []sharding.Entity{rooms},
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Println(err)
		return
	}

	fmt.Println(enter.Ask(ctx, node, "lobby", "anna"))
	fmt.Println(enter.Ask(ctx, node, "lobby", "ben"))
	fmt.Println(enter.Ask(ctx, node, "kitchen", "cleo"))
	fmt.Println(guests.Ask(ctx, node, "lobby", struct{}{}))
	fmt.Println(node.Shutdown(ctx))
	// Output:
	// 1 <nil>
	// 2 <nil>
	// 1 <nil>
	// [anna ben] <nil>
	// <nil>
}

// withNode runs f on a single-node cluster that hosts the given types.
func withNode(f func(context.Context, *holdfast.Node), types ...sharding.Entity) {
	ctx := context.Background()
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "chat", Entities: types,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	f(ctx, node)
	if err := node.Shutdown(ctx); err != nil {
		fmt.Println(err)
	}
}

func ExampleCommandID() {
	errTaken := sharding.Reject("seat-taken")
	seats := sharding.NewType[string]("seat")
	take := sharding.Handle(seats, "take", func(holder *string, guest string) (string, error) {
		if *holder != "" {
			return "", errTaken
		}
		*holder = guest
		return guest, nil
	})

	withNode(func(ctx context.Context, node *holdfast.Node) {
		// The retry receives the recorded reply instead of running again.
		for range 2 {
			fmt.Println(take.Ask(sharding.CommandID(ctx, "booking-1"), node, "7A", "anna"))
		}
		_, err := take.Ask(sharding.CommandID(ctx, "booking-2"), node, "7A", "ben")
		fmt.Println(errors.Is(err, errTaken), sharding.CodeOf(err), sharding.MayHaveRun(err))
	}, seats)
	// Output:
	// anna <nil>
	// anna <nil>
	// true rejected false
}

func ExampleHandleContext() {
	received := make(chan string, 1)
	users := sharding.NewType[struct{}]("user")
	notify := sharding.Handle(users, "notify", func(_ *struct{}, text string) (struct{}, error) {
		received <- text
		return struct{}{}, nil
	})
	rooms := sharding.NewType[struct{}]("room")
	invite := sharding.HandleContext(rooms, "invite", func(ctx context.Context, id string, _ *struct{}, user string) (struct{}, error) {
		return struct{}{}, notify.Tell(ctx, sharding.RouterOf(ctx), user, "join us in the "+id)
	})

	withNode(func(ctx context.Context, node *holdfast.Node) {
		if _, err := invite.Ask(ctx, node, "lobby", "anna"); err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(<-received)
	}, rooms, users)
	// Output: join us in the lobby
}

// A session evicts itself from memory when its timer fires.
func ExampleStartTimer() {
	stopped := make(chan string, 1)
	sessions := sharding.NewType[struct{}]("session")
	login := sharding.HandleContext(sessions, "login", func(ctx context.Context, _ string, _ *struct{}, ttl time.Duration) (struct{}, error) {
		return struct{}{}, sharding.StartTimer(ctx, sharding.Timer{Name: "ttl", After: ttl, Method: "expire", Request: struct{}{}})
	})
	sharding.HandleContext(sessions, "expire", func(ctx context.Context, _ string, _ *struct{}, _ struct{}) (struct{}, error) {
		return struct{}{}, sharding.Passivate(ctx)
	})
	sharding.OnStop(sessions, func(_ context.Context, id string, _ *struct{}) { stopped <- id })

	withNode(func(ctx context.Context, node *holdfast.Node) {
		if _, err := login.Ask(ctx, node, "anna", time.Millisecond); err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println("expired:", <-stopped)
	}, sessions)
	// Output: expired: anna
}

// A cart sends a mail once it has been left alone for a while. In a cluster, the timer follows the
// cart to its next owner, so an update neither loses nor repeats the mail.
func ExampleType_transferTimers() {
	carts := sharding.NewType[[]string]("cart")
	carts.Handoff = sharding.HandoffTransfer
	carts.TransferTimers = true

	mails := make(chan string, 1)
	remind := sharding.Query(carts, "remind", func(items []string, user string) (struct{}, error) {
		mails <- fmt.Sprint(user, ", your cart still has ", items)
		return struct{}{}, nil
	})
	add := sharding.HandleContext(carts, "add", func(ctx context.Context, id string, items *[]string, item string) (int, error) {
		*items = append(*items, item)
		timer := sharding.Timer{Name: "abandoned", After: 10 * time.Millisecond, Method: remind.Name(), Request: id}
		return len(*items), sharding.StartTimer(ctx, timer)
	})

	withNode(func(ctx context.Context, node *holdfast.Node) {
		if _, err := add.Ask(ctx, node, "anna", "tea"); err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(<-mails)
	}, carts)
	// Output: anna, your cart still has [tea]
}

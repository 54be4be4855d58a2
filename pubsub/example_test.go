package pubsub_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/pubsub"
)

// Line is a chat message.
type Line struct {
	From, Text string
}

// Two users share a chat room. In a cluster, they could be on different nodes.
func ExampleTopic() {
	ctx := context.Background()
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "chat", Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Println(err)
		return
	}

	lobby := pubsub.NewTopic[Line]("lobby")
	alice, err := lobby.Subscribe(node.PubSub(), pubsub.Options{Buffer: 64})
	if err != nil {
		fmt.Println(err)
	}

	bob, err := lobby.Subscribe(node.PubSub(), pubsub.Options{Buffer: 1, DropOldest: true}) // keep only the latest line
	if err != nil {
		fmt.Println(err)
	}
	for _, text := range []string{"hello", "anybody here?"} {
		if err := lobby.Publish(ctx, node.PubSub(), Line{"carol", text}); err != nil {
			fmt.Println(err)
		}
	}

	fmt.Println((<-alice.C()).Text, (<-alice.C()).Text)
	fmt.Println((<-bob.C()).Text, bob.Dropped())
	fmt.Println(node.Shutdown(ctx)) // closes the remaining subscriptions
	_, open := <-alice.C()
	fmt.Println(open)
	// Output:
	// hello anybody here?
	// anybody here? 1
	// <nil>
	// false
}

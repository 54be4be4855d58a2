//go:build system && unix

package main

import (
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// Without a cluster, two nodes behind a load balancer serve separate chats.
func TestUnclusteredPeopleAreInTwoChats(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	d := startDev(t, 2, "--unclustered")
	d.Out.Find(t, "each node is a chat of its own", 1)
	anna, ben := d.enter(t, 1, "anna", 0), d.enter(t, 2, "ben", 0)
	anna.say("a", "is anybody here?")
	ben.say("b", "hello?")
	anna.awaitLines(1) // so that their nodes can serve the lines to later clients
	ben.awaitLines(1)
	late := d.enter(t, 1, "late", 0)
	if got, want := late.texts(), []string{"is anybody here?"}; !slices.Equal(got, want) {
		t.Errorf("the chat of node 1: got %q, want %q", got, want)
	}

	late = d.enter(t, 2, "late", 0)
	if got, want := late.texts(), []string{"hello?"}; !slices.Equal(got, want) {
		t.Errorf("the chat of node 2: got %q, want %q", got, want)
	}
}

// With a cluster, the nodes serve one chat.
func TestClusteredChatSurvivesNodeLoss(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	d := startDev(t, 2)
	anna, ben := d.enter(t, 1, "anna", 0), d.enter(t, 2, "ben", 0)
	anna.say("a", "is anybody here?")
	ben.say("b", "me!")
	anna.awaitLines(2)
	ben.awaitLines(2)
	d.Out.Find(t, `step="voter added"`, 1)
	var others []*client
	for node := 1; node <= 2; node++ {
		d.Signal(t, node, syscall.SIGKILL)
		other := d.enter(t, 3-node, "anna", 2)
		others = append(others, other)
		other.say(fmt.Sprint("after", node), fmt.Sprint("after node ", node))
		d.Out.Find(t, fmt.Sprintf(`node-%d .*msg="node is ready"`, node), 2)
		d.Out.Find(t, `step="voter added"`, 1+node)
	}

	back := d.enter(t, 1, "anna", 2)
	if got, want := back.texts(), []string{"after node 1", "after node 2"}; !slices.Equal(got, want) {
		t.Errorf("what was said since line 2: got %q, want %q", got, want)
	}
	for _, k := range append(others, anna, ben, back) {
		_ = k.ws.CloseNow() // a node that stops waits for clients that do not answer
	}

	d.Stop()
	if err := <-d.Done; err != nil {
		t.Errorf("dev: got %v, want nil", err)
	}
}

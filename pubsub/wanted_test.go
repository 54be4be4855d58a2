package pubsub_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/pubsub"
)

func TestWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 3, nil)
		want := func(when string, want ...bool) {
			t.Helper()
			elapse(time.Second)
			for i, ps := range c.ps {
				if got := ps.HasSubscribers("room", "/", "1"); got != want[i] {
					t.Errorf("%s: got %t at node %d, want %t", when, got, i, want[i])
				}
				if ps.HasSubscribers("room/2") {
					t.Errorf("%s: node %d wants another topic", when, i)
				}
			}
		}
		want("nobody subscribes", false, false, false)
		first, second := subscribe(t, c.ps[0], pubsub.Options{}), subscribe(t, c.ps[0], pubsub.Options{})
		other := subscribe(t, c.ps[1], pubsub.Options{})
		want("two nodes subscribe", true, true, true)
		first.Close()
		other.Close()
		want("one subscriber is left", true, true, true)
		second.Close()
		want("all have left", false, false, false)
		subscribe(t, c.ps[2], pubsub.Options{})
		want("the last node subscribes", true, true, true)
		c.Kill(c.Nodes[2])
		elapse(time.Second)
		if c.ps[0].HasSubscribers("room/1") || c.ps[1].HasSubscribers("room/1") {
			t.Error("got a topic that is wanted by a dead node alone")
		}
	})
}

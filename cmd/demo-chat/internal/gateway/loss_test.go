package gateway_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/gateway"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
)

// A client that resumes on another node receives every line exactly once.
func TestResumeOnAnotherNode(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 2, nil)
		anna, ben := c.enter(t, 0, "anna"), c.enter(t, 1, "ben")
		anna.join("lobby")
		ben.join("lobby")
		for i := range 5 {
			ben.say("lobby", fmt.Sprint("b", i), fmt.Sprint("before ", i))
		}

		anna.until("three lines", func() bool { return len(anna.lines["lobby"]) >= 3 })
		had := anna.lines["lobby"]
		if err := anna.ws.CloseNow(); err != nil { // messages in flight are lost
			t.Error(err)
		}

		for i := range 5 {
			ben.say("lobby", fmt.Sprint("c", i), fmt.Sprint("meanwhile ", i))
		}
		again := c.enter(t, 1, "anna")
		again.lines["lobby"] = had
		again.resume(had[len(had)-1].ID)
		ben.say("lobby", "last", "the last one")
		again.until("the last line", func() bool {
			l := again.lines["lobby"]
			return len(l) > 0 && l[len(l)-1].Text == "the last one"
		})
		if got := again.texts(); len(got) != 11 {
			t.Errorf("got %q, want 11 lines", got)
		}

		// A client that resumes beyond the last line still receives new lines.
		odd := c.enter(t, 0, "odd")
		if a := odd.resume(1000); len(a.Lines) != 0 || a.Last != 11 {
			t.Errorf("got %+v, want no lines and last 11", a)
		}
		ben.say("lobby", "next", "next")
		odd.until("the next line", func() bool { return len(odd.lines["lobby"]) == 1 })
	})
}

// TestFetchAfterPubsubLoss hosts rooms that publish nothing.
func TestFetchAfterPubsubLoss(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := startWith(t, l, 2, nil, func(*holdfast.Config) {}, gateway.Quiet)
		anna, ben := c.enter(t, 0, "anna"), c.enter(t, 1, "ben")
		anna.join("lobby")
		ben.join("lobby")
		for i := range 3 {
			anna.say("lobby", fmt.Sprint(i), fmt.Sprint("line ", i))
		}

		for _, k := range []*client{anna, ben} {
			k.until("three lines", func() bool { return len(k.lines["lobby"]) == 3 })
			if got, want := k.texts(), []string{"line 0", "line 1", "line 2"}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		ben.join("lobby") // answered once what was fetched is counted
		if n := c.gateways[1].Stats().Fetched; n != 3 {
			t.Errorf("fetched on the other node: got %d, want 3", n)
		}
	})
}

func TestDrainAsksSocketsToReconnect(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 2, nil)
		ben := c.enter(t, 1, "ben")
		ben.join("lobby")
		var all []*client
		for i := range 20 {
			k := c.enter(t, 0, fmt.Sprint("p", i))
			k.join("lobby")
			all = append(all, k)
		}

		all[0].say("lobby", "1", "before")
		all[0].await("said")
		ben.until("the line", func() bool { return len(ben.lines["lobby"]) == 1 })
		done := make(chan error, 1)
		go func() { done <- c.nodes[0].Shutdown(within(t)) }()
		for _, k := range all {
			if a := k.await("bye"); a.Reason != "restart" || a.Within <= 0 {
				t.Errorf("got %+v, want a time to reconnect within", a)
			}
			if code, reason := k.closes(); code != 1012 {
				t.Errorf("got %d %q, want 1012", code, reason)
			}
		}

		again := c.enter(t, 1, "p0")
		if a := again.resume(0); len(a.Lines) != 1 || a.Lines[0].Text != "before" {
			t.Errorf("on the other node: got %+v, want the line from before", a)
		}
		ben.until("all but p0 to go", func() bool {
			n := 0
			for name, devices := range ben.who["lobby"] {
				if name != "ben" && devices > 0 {
					n++
				}
			}
			return n == 1 && ben.who["lobby"]["p0"] == 1
		})
		if err := <-done; err != nil {
			t.Errorf("shutdown: got %v, want nil", err)
		}
	})
}

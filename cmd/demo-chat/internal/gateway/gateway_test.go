package gateway_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
)

func TestPeopleOnTwoNodesSeeOneChat(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 2, nil)
		anna, ben := c.enter(t, 0, "anna"), c.enter(t, 1, "ben")
		for _, k := range []*client{anna, ben} {
			if a := k.join("lobby"); a.Last != 0 || len(a.Lines) != 0 {
				t.Errorf("a new room: got %+v, want no lines", a)
			}
			k.join("random")
		}

		anna.say("lobby", "a1", "hello")
		anna.say("random", "a2", "elsewhere")
		if said := anna.await("said"); said.ID != "a1" || said.Line != 1 {
			t.Errorf("got %+v, want line 1 for a1", said)
		}

		ben.until("anna's lines", func() bool { return len(ben.lines["lobby"]) == 1 && len(ben.lines["random"]) == 1 })
		ben.say("lobby", "b1", "hi anna")
		for _, k := range []*client{anna, ben} {
			k.until("both lines", func() bool { return len(k.lines["lobby"]) == 2 })
			if got, want := k.texts(), []string{"hello", "hi anna"}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			k.until("both names", func() bool { return k.who["lobby"]["anna"] == 1 && k.who["lobby"]["ben"] == 1 })
		}

		late := c.enter(t, 1, "late")
		if a := late.join("lobby"); a.Last != 2 || len(a.Lines) != 2 {
			t.Errorf("who comes later: got %+v, want both lines", a)
		}
		late.send(map[string]any{"type": "leave", "room": "lobby"})
		late.await("left")
		late.say("lobby", "l1", "too late")
		if a := late.await("error"); a.Code != "not-joined" || a.ID != "l1" || a.Retry {
			t.Errorf("got %+v, want that the room is not joined", a)
		}
	})
}

func TestRepeatedLineIsPostedOnce(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 2, nil)
		anna, again := c.enter(t, 0, "anna"), c.enter(t, 1, "anna")
		ben := c.enter(t, 1, "ben")
		for _, k := range []*client{anna, again, ben} {
			k.join("lobby")
		}

		for _, k := range []*client{anna, again, anna} { // on two nodes
			k.say("lobby", "one", "once")
			if said := k.await("said"); said.Line != 1 {
				t.Errorf("got %+v, want line 1 each time", said)
			}
		}

		again.say("lobby", "one", "another text")
		if a := again.await("error"); a.Code != "id-reused" || a.Retry {
			t.Errorf("got %+v, want that the id is used", a)
		}
		ben.say("lobby", "one", "ben's own")
		ben.await("said")
		anna.until("ben's line", func() bool { return len(anna.lines["lobby"]) == 2 })
		if got, want := anna.texts(), []string{"once", "ben's own"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestPresenceCountsDevices(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 2, nil)
		anna, ben, second := c.enter(t, 0, "anna"), c.enter(t, 1, "ben"), c.enter(t, 1, "anna")
		for _, k := range []*client{anna, ben, second} {
			k.join("lobby")
		}
		ben.until("two devices of anna", func() bool { return ben.who["lobby"]["anna"] == 2 })
		anna.until("two devices of anna", func() bool { return anna.who["lobby"]["anna"] == 2 && anna.who["lobby"]["ben"] == 1 })
		if err := second.ws.CloseNow(); err != nil {
			t.Error(err)
		}
		ben.until("one device of anna", func() bool { return ben.who["lobby"]["anna"] == 1 })
		anna.send(map[string]any{"type": "leave", "room": "lobby"})
		ben.until("no device of anna", func() bool { n, known := ben.who["lobby"]["anna"]; return known && n == 0 })
	})
}

func TestTypingIsBroadcast(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 2, nil)
		anna, ben := c.enter(t, 0, "anna"), c.enter(t, 1, "ben")
		anna.join("lobby")
		ben.join("lobby")
		ben.until("anna", func() bool { return ben.who["lobby"]["anna"] == 1 }) // the hubs know each other
		anna.send(map[string]any{"type": "typing", "room": "lobby"})
		if a := ben.await("typing"); !slices.Equal(a.Names, []string{"anna"}) {
			t.Errorf("got %v, want anna", a.Names)
		}
	})
}

func TestHistoryPagesAndGaps(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 1, nil)
		anna := c.enter(t, 0, "anna")
		anna.join("lobby")
		const n = 330
		for i := 1; i <= n; i++ { // several people: one may not say so much
			k := anna
			if i%25 == 1 {
				k = c.enter(t, 0, fmt.Sprintf("p%d", i))
				k.join("lobby")
				anna = k
			}
			k.say("lobby", fmt.Sprint("k", i), fmt.Sprint("line ", i))
			k.await("said")
		}

		anna.until("all lines, as the node has them then", func() bool {
			l := anna.lines["lobby"]
			return len(l) > 0 && l[len(l)-1].ID == n
		})
		ben := c.enter(t, 0, "ben")
		if a := ben.join("lobby"); a.Last != n || len(a.Lines) != 50 || a.Lines[0].ID != n-49 || a.Gap != nil {
			t.Errorf("join: got last %d, %d lines and gap %v, want the last 50", a.Last, len(a.Lines), a.Gap)
		}
		if a := ben.resume(n - 150); len(a.Lines) != 150 || a.Lines[0].ID != n-149 || a.Gap != nil {
			t.Errorf("resume behind the window: got %d lines from %v and gap %v, want 150 without a gap", len(a.Lines), a.Lines[:1], a.Gap)
		}

		a := ben.resume(0)
		if len(a.Lines) < 200 || a.Gap == nil || a.Gap.From != 1 || a.Gap.To != a.Lines[0].ID-1 || a.Lines[len(a.Lines)-1].ID != n {
			t.Fatalf("resume from the beginning: got %d lines and gap %+v, want a gap from 1 to the first", len(a.Lines), a.Gap)
		}
		ben.send(map[string]any{"type": "history", "room": "lobby", "before": a.Gap.To + 1, "limit": 200})
		h := ben.await("history")
		if uint64(len(h.Lines)) != min(200, a.Gap.To) || h.Lines[len(h.Lines)-1].ID != a.Gap.To {
			t.Errorf("history: got %d lines, want those of the gap, 1 to %d", len(h.Lines), a.Gap.To)
		}
	})
}

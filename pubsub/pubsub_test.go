package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/pubsub"
)

// chat is a simulated cluster with a PubSub on every node.
type chat struct {
	*shardtest.World
	t  *testing.T
	ps []*pubsub.PubSub
}

func newChat(t *testing.T, n int, configure func(*pubsub.Config)) *chat {
	t.Helper()
	c := &chat{World: shardtest.Empty(t), t: t}
	for range n {
		c.add(configure)
	}
	return c
}

func (c *chat) add(configure func(*pubsub.Config)) *pubsub.PubSub {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var ps *pubsub.PubSub
	c.Start(shardtest.Setup{Before: func(n *shardtest.Node) {
		cfg := pubsub.Config{Cluster: n, Transport: n.Transport}
		if configure != nil {
			configure(&cfg)
		}
		var err error
		if ps, err = pubsub.New(cfg); err != nil {
			c.t.Fatal(err)
		}
	}})
	wg.Go(func() {
		if err := ps.Run(ctx); err != nil {
			c.t.Errorf("Run: got %v, want nil", err)
		}
	})
	c.t.Cleanup(func() { cancel(); wg.Wait() })
	c.ps = append(c.ps, ps)
	return ps
}

func (c *chat) settle() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for i, ps := range c.ps {
		if err := ps.AwaitSubscriptions(ctx); err != nil {
			c.t.Fatalf("node %d: %v", i, err)
		}
	}
}

type line struct {
	From string `json:"from"`
	N    int    `json:"n"`
}

var room = pubsub.NewTopic[line]("room/1")

func subscribe(t *testing.T, ps *pubsub.PubSub, o pubsub.Options) *pubsub.Subscription[line] {
	t.Helper()
	s, err := room.Subscribe(ps, o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func publish(t *testing.T, ps *pubsub.PubSub, l line) {
	t.Helper()
	if err := room.Publish(t.Context(), ps, l); err != nil {
		t.Fatal(err)
	}
}

// taken drains a subscription's buffer.
func taken(s *pubsub.Subscription[line]) (lines []line) {
	for {
		select {
		case l, ok := <-s.C():
			if !ok {
				return lines
			}
			lines = append(lines, l)
		default:
			return lines
		}
	}
}

func elapse(d time.Duration) {
	shardtest.Elapse(d)
	synctest.Wait()
}

func TestDeliveryOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 3, nil)
		const each = 200
		var subs []*pubsub.Subscription[line]
		for _, ps := range c.ps {
			subs = append(subs, subscribe(t, ps, pubsub.Options{Buffer: 1000}), subscribe(t, ps, pubsub.Options{Buffer: 1000}))
		}

		c.settle()
		var wg sync.WaitGroup
		for i, ps := range c.ps {
			wg.Go(func() {
				for n := range each {
					publish(t, ps, line{fmt.Sprint("node-", i), n})
				}
			})
		}

		wg.Wait()
		elapse(time.Second)
		for i, s := range subs {
			next := map[string]int{}
			for _, l := range taken(s) {
				if l.N != next[l.From] {
					t.Fatalf("subscriber %d: got message %d of %s, want %d", i, l.N, l.From, next[l.From])
				}
				next[l.From]++
			}
			for from, n := range next {
				if n != each {
					t.Errorf("subscriber %d: got %d messages of %s, want %d", i, n, from, each)
				}
			}
			if len(next) != 3 || s.Dropped() != 0 {
				t.Errorf("subscriber %d: got %d publishers and %d drops, want 3 and none", i, len(next), s.Dropped())
			}
		}
	})
}

func TestSendsOnlyToSubscribedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 3, nil)
		s := subscribe(t, c.ps[1], pubsub.Options{})
		c.settle()
		publish(t, c.ps[0], line{"a", 1})
		elapse(time.Second)
		if got := taken(s); len(got) != 1 {
			t.Errorf("got %v, want one message", got)
		}
		if a, other := c.ps[0].Stats(), c.ps[2].Stats(); a.Sent != 1 || other.Received != 0 {
			t.Errorf("got %d sent and %d received by a node without subscribers, want 1 and 0", a.Sent, other.Received)
		}

		s.Close()
		s.Close()
		c.settle()
		publish(t, c.ps[0], line{"a", 2})
		elapse(time.Second)
		if a := c.ps[0].Stats(); a.Sent != 1 {
			t.Errorf("got %d sent after the last subscriber left, want still 1", a.Sent)
		}

		both := []*pubsub.Subscription[line]{subscribe(t, c.ps[1], pubsub.Options{}), subscribe(t, c.ps[2], pubsub.Options{})}
		c.settle()
		both[0].Close()
		c.settle()
		publish(t, c.ps[0], line{"a", 3})
		elapse(time.Second)
		if a := c.ps[0].Stats(); a.Sent != 2 || len(taken(both[1])) != 1 {
			t.Errorf("got %d sent when one of two subscribers has left, want one more, for the other", a.Sent)
		}
		if _, ok := <-s.C(); ok {
			t.Error("got a message of a closed subscription, want its end")
		}
	})
}

func TestAnnounceOnJoinAndRejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 2, nil)
		s := subscribe(t, c.ps[0], pubsub.Options{})
		c.settle()
		c.Kill(c.Nodes[1])
		elapse(time.Second)
		if m := c.ps[0].Stats().Members; m != 0 {
			t.Errorf("got %d members, want none", m)
		}

		late := c.add(nil) // another incarnation
		elapse(time.Second)
		publish(t, late, line{"late", 1})
		elapse(time.Second)
		if got := taken(s); len(got) != 1 || got[0].From != "late" {
			t.Errorf("got %v, want the message of the newcomer", got)
		}

		back := subscribe(t, late, pubsub.Options{})
		elapse(time.Second)
		publish(t, c.ps[0], line{"first", 2})
		elapse(time.Second)
		if got := taken(back); len(got) != 1 || got[0].From != "first" {
			t.Errorf("got %v, want the message of the first", got)
		}
	})
}

func TestAnnounceAfterPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 2, nil)
		gone := subscribe(t, c.ps[0], pubsub.Options{})
		c.settle()
		c.Net.BreakAfter(3 * time.Second)
		c.Net.Cut(c.Nodes[0].Self(), c.Nodes[1].Self())
		gone.Close()
		other := pubsub.NewTopic[line]("room/2")
		s, err := other.Subscribe(c.ps[0], pubsub.Options{})
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := c.ps[0].AwaitSubscriptions(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v while cut off, want that a member has not acknowledged", err)
		}

		c.Net.Heal()
		elapse(10 * time.Second)
		c.settle()
		sent := c.ps[1].Stats().Sent
		publish(t, c.ps[1], line{"b", 1})
		if err := other.Publish(t.Context(), c.ps[1], line{"b", 2}); err != nil {
			t.Fatal(err)
		}

		elapse(time.Second)
		if got := taken(s); len(got) != 1 || got[0].N != 2 {
			t.Errorf("got %v, want the message of the new topic", got)
		}
		if now := c.ps[1].Stats().Sent; now != sent+1 {
			t.Errorf("got %d sent after the cut, want 1: the old topic has no subscriber", now-sent)
		}
	})
}

func TestLossyLinkNoDuplicatesOrReordering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 2, nil)
		s := subscribe(t, c.ps[1], pubsub.Options{Buffer: 10_000})
		c.settle()
		c.Net.BreakAfter(500 * time.Millisecond)
		c.Net.Drop(c.Nodes[0].Self(), c.Nodes[1].Self(), 0.02)
		const n = 3000
		for i := range n {
			publish(t, c.ps[0], line{"a", i})
			shardtest.Elapse(5 * time.Millisecond)
		}

		c.Net.Heal()
		elapse(time.Minute)
		got := taken(s)
		last := -1
		for _, l := range got {
			if l.N <= last {
				t.Fatalf("got message %d after %d, want none twice and none late", l.N, last)
			}
			last = l.N
		}

		if len(got) < n/4 {
			t.Errorf("got %d of %d messages over a line that loses some, want more", len(got), n)
		}
		t.Logf("%d of %d arrived", len(got), n)
		publish(t, c.ps[0], line{"a", n})
		elapse(time.Second)
		if after := taken(s); len(after) != 1 {
			t.Errorf("got %v after the line was mended, want one message", after)
		}
	})
}

func TestSlowSubscriberDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 2, nil)
		newest := subscribe(t, c.ps[1], pubsub.Options{Buffer: 10})
		oldest := subscribe(t, c.ps[1], pubsub.Options{Buffer: 10, DropOldest: true})
		reads := subscribe(t, c.ps[1], pubsub.Options{Buffer: 1})
		got := 0
		done := make(chan error, 1)
		go func() {
			done <- reads.Each(t.Context(), func(line) { got++ })
		}()
		c.settle()
		const n = 1000
		for i := range n {
			publish(t, c.ps[0], line{"a", i})
			synctest.Wait()
		}

		elapse(time.Second)
		reads.Close()
		if err := <-done; err != nil || got != n {
			t.Errorf("got %d messages, %v by one who reads, want all %d", got, err, n)
		}
		if newest.Dropped() != n-10 || oldest.Dropped() != n-10 {
			t.Errorf("got %d and %d dropped, want %d", newest.Dropped(), oldest.Dropped(), n-10)
		}
		if first, last := taken(newest), taken(oldest); len(first) != 10 || first[0].N != 0 || len(last) != 10 || last[0].N != n-10 {
			t.Errorf("got %v and %v, want the first 10 and the last 10", first, last)
		}
		if s := c.ps[1].Stats(); s.Dropped != 2*(n-10) || s.Delivered != 2*n+10 {
			t.Errorf("got %d dropped and %d delivered in all, want %d and %d", s.Dropped, s.Delivered, 2*(n-10), 2*n+10)
		}
	})
}

func TestTopicLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 2, func(cfg *pubsub.Config) { cfg.MaxTopics = 5000 })
		var subs []*pubsub.Subscription[int]
		for i := range 5000 {
			s, err := pubsub.NewTopic[int](fmt.Sprint("topic-", i)).Subscribe(c.ps[0], pubsub.Options{Buffer: 1})
			if err != nil {
				t.Fatal(err)
			}
			subs = append(subs, s)
		}

		if _, err := room.Subscribe(c.ps[0], pubsub.Options{}); !errors.Is(err, pubsub.ErrTooMany) {
			t.Errorf("got %v, want ErrTooMany", err)
		}
		c.settle()
		for i := 0; i < 5000; i += 499 {
			if err := pubsub.NewTopic[int](fmt.Sprint("topic-", i)).Publish(t.Context(), c.ps[1], i); err != nil {
				t.Fatal(err)
			}
		}

		elapse(time.Second)
		for i := 0; i < 5000; i += 499 {
			if got := <-subs[i].C(); got != i {
				t.Errorf("got %d, want %d", got, i)
			}
		}

		for _, s := range subs {
			s.Close()
		}
		c.settle()
		if s := c.ps[0].Stats(); s.Topics != 0 || s.Subscribers != 0 {
			t.Errorf("got %+v, want no topic left", s)
		}
	})
}

func TestInvalidUseReturnsErrors(t *testing.T) {
	if err := (pubsub.Config{MaxTopics: -1, AnnounceTimeout: -1}).Validate(); err == nil ||
		!strings.Contains(err.Error(), "Cluster") || !strings.Contains(err.Error(), "Transport") ||
		!strings.Contains(err.Error(), "MaxTopics") || !strings.Contains(err.Error(), "AnnounceTimeout") {
		t.Errorf("got %v, want all four problems", err)
	}

	synctest.Test(t, func(t *testing.T) {
		c := newChat(t, 2, nil)
		s := subscribe(t, c.ps[1], pubsub.Options{})
		c.settle()
		big := pubsub.NewTopic[string]("room/1")
		if err := big.Publish(t.Context(), c.ps[0], strings.Repeat("x", pubsub.MaxMessage)); !errors.Is(err, pubsub.ErrTooLarge) {
			t.Errorf("got %v, want ErrTooLarge", err)
		}
		if _, err := big.Subscribe(c.ps[1], pubsub.Options{}); !errors.Is(err, pubsub.ErrOtherType) {
			t.Errorf("got %v, want ErrOtherType", err)
		}
		if err := big.Publish(t.Context(), c.ps[0], "no line"); err != nil {
			t.Errorf("got %v, want nil: the publisher cannot know", err)
		}

		elapse(time.Second)
		if got := c.ps[1].Stats().Malformed; got != 1 {
			t.Errorf("got %d malformed, want the one of another type", got)
		}
		for _, name := range []string{"", strings.Repeat("x", pubsub.MaxName+1), "\xff"} {
			if _, err := pubsub.NewTopic[int](name).Subscribe(c.ps[0], pubsub.Options{}); err == nil {
				t.Errorf("topic %q: got no error, want one", name)
			}
		}

		if _, err := room.Subscribe(c.ps[0], pubsub.Options{Buffer: -1}); err == nil {
			t.Error("got no error of a negative buffer, want one")
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := room.Publish(ended, c.ps[0], line{}); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want that ctx has ended", err)
		}
		s.Close()
	})
}

func TestShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := shardtest.Empty(t)
		var ps *pubsub.PubSub
		w.Start(shardtest.Setup{Before: func(n *shardtest.Node) {
			var err error
			if ps, err = pubsub.New(pubsub.Config{Cluster: n, Transport: n.Transport}); err != nil {
				t.Fatal(err)
			}
		}})
		s := subscribe(t, ps, pubsub.Options{})
		publish(t, ps, line{"a", 1})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := ps.Run(ctx); err != nil {
			t.Errorf("got %v, want nil", err)
		}
		if err := ps.Run(ctx); err == nil {
			t.Error("got nil from a second Run, want an error")
		}
		if got := taken(s); len(got) != 1 {
			t.Errorf("got %v, want what waited", got)
		}
		if _, ok := <-s.C(); ok {
			t.Error("got an open channel, want it closed")
		}
		if err := room.Publish(t.Context(), ps, line{}); !errors.Is(err, pubsub.ErrStopped) {
			t.Errorf("got %v, want ErrStopped", err)
		}
		if _, err := room.Subscribe(ps, pubsub.Options{}); !errors.Is(err, pubsub.ErrStopped) {
			t.Errorf("got %v, want ErrStopped", err)
		}
		if err := ps.AwaitSubscriptions(t.Context()); !errors.Is(err, pubsub.ErrStopped) {
			t.Errorf("got %v, want ErrStopped", err)
		}
		s.Close()
	})
}

// counted is a transport that counts outgoing messages.
type counted struct {
	remote.Transport
	posts *atomic.Int32
}

type countedLane struct {
	remote.Lane
	posts *atomic.Int32
}

func (c counted) Lane(to member.Node, class remote.Class) remote.Lane {
	return countedLane{c.Transport.Lane(to, class), c.posts}
}

func (l countedLane) Post(p remote.Post) error {
	l.posts.Add(1)
	return l.Lane.Post(p)
}

func TestIdleNodeSendsNoAnnouncements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var posts atomic.Int32
		c := newChat(t, 4, func(cfg *pubsub.Config) { cfg.Transport = counted{cfg.Transport, &posts} })
		elapse(10 * time.Second)
		c.settle()
		if n := posts.Load(); n != 0 {
			t.Errorf("no subscription: got %d messages to other nodes, want none", n)
		}

		s := subscribe(t, c.ps[0], pubsub.Options{})
		c.settle()
		if n := posts.Load(); n != 3 {
			t.Errorf("one subscription: got %d messages to other nodes, want one to each of 3", n)
		}

		publish(t, c.ps[3], line{"d", 1})
		elapse(time.Second)
		if got := taken(s); len(got) != 1 {
			t.Errorf("got %v, want the message", got)
		}
	})
}

func TestRenamedFieldDropsAndLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := newChat(t, 2, func(cfg *pubsub.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		s := subscribe(t, c.ps[0], pubsub.Options{})
		c.settle()
		type newer struct {
			From string `json:"from"`
			Text string `json:"text"`
		}
		type longer struct {
			line
			Text string `json:"text"`
		}
		if err := pubsub.NewTopic[newer]("room/1").Publish(t.Context(), c.ps[1], newer{"anna", "hello"}); err != nil {
			t.Fatal(err)
		}
		if err := pubsub.NewTopic[longer]("room/1").Publish(t.Context(), c.ps[1], longer{line{"ben", 5}, "hello"}); err != nil {
			t.Fatal(err)
		}

		elapse(time.Second)
		if got := taken(s); len(got) != 1 || got[0] != (line{"ben", 5}) {
			t.Errorf("got %+v, want the message with a field more", got)
		}
		if got := log.String(); strings.Count(got, "dropped a message") != 1 || !strings.Contains(got, "it has text, which this program does not know, and lacks n") {
			t.Errorf("got the log %q, want one line that names both fields", got)
		}
	})
}

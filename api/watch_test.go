package api_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func lastError[Q, R any](ctx context.Context, m sharding.Method[Q, R], r sharding.Router, q Q) (last error) {
	for _, err := range m.Watch(ctx, r, "a", q) {
		last = err
	}
	return last
}

// A watch yields each change promptly and only once, and survives the loss of every node.
func TestWatchAcrossRestarts(t *testing.T) {
	slowtest.Skip(t)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{notes}}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Minute)
		defer cancel()
		replies := make(chan string, 100)
		go func() {
			defer close(replies)
			for reply, err := range readNote.Watch(ctx, c, "a", struct{}{}) {
				if err != nil {
					return
				}
				replies <- reply
			}
		}()
		<-replies
		for i, fault := range []func(int){c.Kill, c.Kill, c.Kill, func(node int) { c.Replace(node) }} {
			fault(i % 3)
			c.Heal()
			time.Sleep(5 * time.Second)
			want, err := writeNote.Ask(ctx, c, "a", "x")
			began := time.Now()
			if got := <-replies; err != nil || got != want || time.Since(began) > 100*time.Millisecond {
				c.Fatalf("got %q after %v, want %q within 100 ms (%v)", got, time.Since(began), want, err)
			}
		}
	})
}

func TestWatchErrors(t *testing.T) {
	outside := workflow.New("outside", func(ctx context.Context, w *workflow.Run, q struct{}) (sharding.Code, error) {
		return sharding.CodeOf(lastError(ctx, readNote, w, q)), nil
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{notes, pagers, outside}}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), 30*time.Second)
		defer cancel()
		n := c.Node(0)
		inWorkflow, _ := outside.Run(ctx, n, "a", struct{}{})
		topics := n.PubSub().Stats().Topics
		got := []sharding.Code{
			inWorkflow,
			sharding.CodeOf(lastError(ctx, writeNote, n, "x")),
			sharding.CodeOf(lastError(ctx, pagerTexts, n, 7)),
			sharding.CodeOf(lastError(ctx, readNote, sharding.RouterOf(ctx), struct{}{})),
			sharding.CodeOf(lastError(ctx, readNote, n, struct{}{})),
		}
		if want := []sharding.Code{sharding.Malformed, sharding.Malformed, sharding.Rejected, sharding.Unavailable, sharding.Timeout}; !slices.Equal(got, want) {
			c.Errorf("got %q, want %q", got, want)
		}
		if got := n.PubSub().Stats().Topics; got > topics {
			c.Errorf("got %d topics, want at most %d", got, topics)
		}
	})
}

// A function that watches and then sends a command can run again. The request's key does not freeze the replies.
func TestWatchInRepeatedFunction(t *testing.T) {
	gauges := sharding.NewType[int]("gauge")
	raise := sharding.Handle(gauges, "raise", func(n *int, by int) (int, error) { *n += by; return *n, nil })
	level := sharding.Query(gauges, "level", func(n int, _ struct{}) (int, error) { return n, nil })
	totals := persistence.NewType("total", func(n, by int) int { return n + by })
	increase := persistence.Handle(totals, "increase", func(_, by int) ([]int, error) { return []int{by}, nil }, func(n int) int { return n })
	total := persistence.Query(totals, "total", func(n int, _ struct{}) (int, error) { return n, nil })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{gauges, totals}}, func(c *holdfasttest.Cluster) {
		m, failure := quietMux(c.Node(0)), errors.New("the first run fails")
		api.HandleFunc(m, "POST /{id}", func(ctx context.Context, r sharding.Router, id string, q struct{}) (n int, err error) {
			for _, query := range []sharding.Method[struct{}, int]{level, total} {
				for n, err = range query.Watch(ctx, r, id, q) {
					if n > 0 {
						break
					}
				}
			}
			if err == nil {
				n, err = increase.Ask(ctx, r, id, 10*n)
			}
			return n, errors.Join(err, failure)
		})
		c.Go(func(ctx context.Context) {
			for _, command := range []sharding.Method[int, int]{raise, increase} {
				time.Sleep(3 * time.Second)
				_, _ = command.Ask(ctx, c, "a", 1)
			}
		})
		first := record(c.Context(), m, "POST", "/a", "", keyHeader, "k")
		failure = nil
		began := time.Now()
		if w := record(c.Context(), m, "POST", "/a", "", keyHeader, "k"); first.Code != 500 || w.Body.String() != "11" || time.Since(began) > time.Second {
			c.Errorf("got %d, and then %s after %v; want 500, and then 11 without a delay", first.Code, w.Body, time.Since(began))
		}
	})
}

// A watch is notified of changes that no caller has requested.
func TestWatchSeesTimer(t *testing.T) {
	bells := sharding.NewType[bool]("bell")
	ring := sharding.Handle(bells, "ring", func(rung *bool, _ struct{}) (bool, error) { *rung = true; return true, nil })
	rung := sharding.Query(bells, "rung", func(rung bool, _ struct{}) (bool, error) { return rung, nil })
	set := sharding.HandleContext(bells, "set", func(ctx context.Context, _ string, _ *bool, d time.Duration) (bool, error) {
		return true, sharding.StartTimer(ctx, sharding.Timer{Name: "ring", After: d, Method: ring.Name(), Request: struct{}{}})
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{bells}}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
		defer cancel()
		_, err := set.Ask(ctx, c, "a", 5*time.Second)
		if err != nil {
			c.Fatal(err)
		}
		began, done := time.Now(), false
		for done, err = range rung.Watch(ctx, c, "a", struct{}{}) {
			if done {
				break
			}
		}
		if !done || time.Since(began) > 5100*time.Millisecond {
			c.Errorf("got %v, %v after %v, want true after 5 s", done, err, time.Since(began))
		}
	})
}

package diagnosis_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// runFlaky runs a cluster with a type whose entities fail as their ID says, until fixed is set.
func runFlaky(t *testing.T, f func(c *holdfasttest.Cluster, work sharding.Method[int, int], fixed *atomic.Bool)) {
	t.Helper()
	var fixed atomic.Bool
	jobs := sharding.NewType[int]("job")
	jobs.Shards = 4
	sharding.OnStart(jobs, func(_ context.Context, id string, _ *int) error {
		if id == "unloadable" && !fixed.Load() {
			return errors.New("secret password")
		}
		return nil
	})
	work := sharding.HandleContext(jobs, "work", func(ctx context.Context, id string, _ *int, _ int) (int, error) {
		switch {
		case fixed.Load():
		case strings.HasPrefix(id, "panicking"):
			panic("secret index")
		case id == "erring":
			return 0, errors.New("secret provider: user code panicked") // the text does not make it a panic
		case id == "rejecting":
			return 0, sharding.Reject("no")
		case id == "polling":
			return 0, sharding.Later(func(func(any, error)) {})
		case id == "hanging":
			<-ctx.Done()
			return 0, ctx.Err()
		}
		return 0, nil
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{jobs, accounts}}, func(c *holdfasttest.Cluster) { f(c, work, &fixed) })
}

func askWithin(c *holdfasttest.Cluster, m sharding.Method[int, int], id string, limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_, _ = m.Ask(ctx, c.Node(0), id, 1)
}

func TestFailingCallsAreReported(t *testing.T) {
	t.Parallel()
	for id, level := range map[string]problems.Level{
		"panicking": problems.Partial, "panicking-tell": problems.Partial, "unloadable": problems.Partial, "erring": problems.Risk,
		"hanging": problems.Risk, "polling": problems.Risk,
	} {
		runFlaky(t, func(c *holdfasttest.Cluster, work sharding.Method[int, int], fixed *atomic.Bool) {
			for range 8 {
				for range 30 { // the failures are too rare for the rule about the whole method
					askWithin(c, work, "healthy", time.Second)
				}
				if id == "panicking-tell" {
					_ = work.Tell(context.Background(), c.Node(0), id, 1)
				} else {
					askWithin(c, work, id, 2*time.Second)
				}
				pause(time.Second)
			}

			p, timesOut := named(c, 1, problems.CallsFailing), id == "hanging" || id == "polling"
			if p.Level != level || !strings.Contains(p.What, "work to type job") || !strings.Contains(p.Cause, "job/"+id) || (!timesOut && !strings.Contains(p.Cause, "secret")) {
				c.Errorf("%s: got %+v, want level %q with the method, the entity and the error", id, p, level)
			}
			if public := fmt.Sprint(p.ForStrangers()); strings.Contains(public, id) || strings.Contains(public, "secret") {
				c.Errorf("%s: got %s without a token, want neither the ID nor the error", id, public)
			}
			fixed.Store(true)
			over(c, 1, problems.CallsFailing, time.Minute)
		})
	}
}

func TestUnstorableResultsAreReported(t *testing.T) {
	t.Parallel()
	notes := persistence.NewState[int]("note")
	notes.Shards = 2
	grow := persistence.Update(notes, "grow", func(s, n int) (int, error) { return s + n, nil }, func(int) string { return strings.Repeat("x", sharding.MaxPayload) })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{notes}}, func(c *holdfasttest.Cluster) {
		for range 6 {
			_, _ = grow.Ask(sharding.CommandID(context.Background(), "grow"), c.Node(0), "a", 1)
			pause(time.Second)
		}
		named(c, 0, problems.CallsFailing)
	})
}

func wantNoFailingCalls(c *holdfasttest.Cluster) {
	c.Helper()
	r := c.Node(0).Problems(context.Background())
	if all := kinds(slices.Concat(r.Problems, r.Past)); strings.Contains(all, string(problems.CallsFailing)) {
		c.Errorf("got %s, want no %s", all, problems.CallsFailing)
	}
}

func TestHealthyCallsAreNoProblem(t *testing.T) {
	t.Parallel()
	runFlaky(t, func(c *holdfasttest.Cluster, work sharding.Method[int, int], _ *atomic.Bool) {
		for range 20 { // one burst
			askWithin(c, work, "erring", time.Second)
		}
		for range 10 {
			for _, id := range []string{"rejecting", "hanging", ""} {
				askWithin(c, work, id, 200*time.Millisecond)
			}
			ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
			time.AfterFunc(2*time.Second, cancel)
			_, _ = work.Ask(ctx, c.Node(0), "hanging", 1)
			pause(2 * time.Second)
		}
		wantNoFailingCalls(c)
	})
}

func TestFailingCallsGiveWay(t *testing.T) {
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		c.StoreDown(20 * time.Second)
		for i := range 30 {
			askWithin(c, deposit, strconv.Itoa(i), time.Second)
			pause(500 * time.Millisecond)
		}
		over(c, 0, problems.StoreAway, time.Minute)
		wantNoFailingCalls(c)
	})
}

func TestFailingSocketMessagesAreReported(t *testing.T) {
	t.Parallel()
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Socket(m, "GET /devices/{id}", api.SocketConfig[int, string, string]{
			Receive: func(context.Context, sharding.Router, string, int, string) (*string, error) { panic("no meter") },
		})
		return m
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts}, Handler: routes}, func(c *holdfasttest.Cluster) {
		ctx := context.Background()
		for range 6 {
			conn, _, err := websocket.Dial(ctx, "ws://localhost/devices/d7", &websocket.DialOptions{HTTPClient: c.Client()}) //nolint:bodyclose // Dial closes it
			if err != nil {
				c.Fatal(err)
			}
			_ = conn.Write(ctx, websocket.MessageText, []byte("reading"))
			_, _, _ = conn.Read(ctx) // waits for the close
			_ = conn.CloseNow()
			pause(time.Second)
		}
		if p := named(c, 0, problems.CallsFailing); p.Level != problems.Partial || !strings.Contains(p.Cause, "d7") || !strings.Contains(p.Cause, "no meter") {
			c.Errorf("got %+v, want a partial outage with the device and the error", p)
		}
	})
}

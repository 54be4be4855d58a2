//go:build ecslab && linux

package frontends_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

const (
	rooms    = 12
	maxDelay = 5 * time.Second
	// observed is longer than a node waits for a leader before it exits.
	observed = 20 * time.Second
)

func TestMain(m *testing.M) { task.Main(m.Run) }

// sharedNetwork returns the network of all tests, because a process can create only one.
var sharedNetwork = sync.OnceValues(func() (*vpc.VPC, error) { return vpc.New(context.Background()) })

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The front ends are the oldest members and include the leader, which is the worst case.
func TestAllFrontEndsFail(t *testing.T) {
	program := buildtest.Program(t, "internal/dev/compat/tiers")
	network, err := sharedNetwork()
	check(t, err)
	for _, fault := range []string{"frozen", "partitioned"} {
		t.Run(fault, func(t *testing.T) {
			f := fleet.New(network, slog.New(slog.DiscardHandler), fleet.Config{
				Bin: program, Logs: t.ArtifactDir(), Name: fault, Profile: "default", Nodes: 4, RequestTimeout: observed,
			})
			t.Cleanup(func() { check(t, f.Destroy(context.WithoutCancel(t.Context()))) })
			front, back := start(t, f)
			var names []string
			var ways []chaos.Way
			for _, a := range front {
				names = append(names, a.Name)
				for _, b := range back {
					ways = append(ways, chaos.Way{From: a.Name, To: b.Name}, chaos.Way{From: b.Name, To: a.Name})
				}
			}

			for room := range rooms {
				check(t, enter(t.Context(), front[room%len(front)], room, 1))
			}
			if fault == "frozen" {
				check(t, f.Pause(t.Context(), names...))
			} else {
				check(t, f.Cut(t.Context(), ways...))
			}

			longest := longestCall(t, back)
			t.Logf("the longest call took %v", longest)
			if longest > maxDelay {
				t.Errorf("got a delay of %v, want at most %v", longest, maxDelay)
			}

			waittest.Until(t, "the front ends to be removed", func() bool {
				c, err := management.Members(t.Context(), back[0].Management())
				return err == nil && len(c.Members) == len(back)
			})
		})
	}
}

// start starts the front ends and then the back ends, and waits until these have their votes and shards.
func start(t *testing.T, f *fleet.Fleet) (front, back []*fleet.Node) {
	check(t, f.Launch(t.Context()))
	front = f.Live()
	for _, n := range front {
		waittest.Until(t, n.Name+" to be ready", func() bool { return f.Ready(t.Context(), n) })
	}

	f.Config.Args = []string{"--roles=backend"}
	for zone := range 3 {
		n, err := f.Add(t.Context(), vpc.Zone(zone+1))
		check(t, err)
		back = append(back, n)
	}

	waittest.Nil(t, "the back ends to take over", func() error {
		c, err := management.Members(t.Context(), back[0].Management())
		if err != nil {
			return err
		}
		voters, hosts := 0, 0
		for _, m := range c.Members {
			if m.Voter {
				voters++
			}
			if m.Voter && m.Shards == 40 {
				hosts++
			}
		}

		if voters != 5 || hosts != len(back) {
			return fmt.Errorf("got %+v, want five voters, of which three share the shards", c.Members)
		}
		return nil
	})
	leader, err := f.Leader(t.Context())
	check(t, err)
	t.Logf("%s leads; the back ends start at %s", leader.Name, back[0].Name)
	return front, back
}

// longestCall keeps calling every room through the nodes, and returns the duration of the slowest call.
func longestCall(t *testing.T, nodes []*fleet.Node) (longest time.Duration) {
	var mu sync.Mutex
	var callers sync.WaitGroup
	end := time.Now().Add(observed)
	for room := range rooms {
		callers.Go(func() {
			for guests := 2; time.Now().Before(end); guests++ {
				sent := time.Now()
				if err := enter(t.Context(), nodes[guests%len(nodes)], room, guests); err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				longest = max(longest, time.Since(sent))
				mu.Unlock()
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
	callers.Wait()
	return longest
}

// enter adds a guest to a room. It returns an error if the room has lost earlier guests.
func enter(ctx context.Context, n *fleet.Node, room, want int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://%s/rooms/%d", n.API(), room), strings.NewReader("1"))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	var got int
	if err := management.Do(req, &got); err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("room %d: got %d guests, want %d", room, got, want)
	}
	return nil
}

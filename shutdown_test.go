package holdfast

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/cluster"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sbr"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestEachEndOfAMembershipHasItsOwnExitCode(t *testing.T) {
	seen := map[int]error{}
	for _, tt := range []struct {
		err  error
		want cs.Reason
	}{
		{cluster.ErrDowned, cs.ClusterDowning},
		{cluster.ErrLostQuorum, cs.QuorumLost},
		{cluster.ErrSuperseded, cs.Superseded},
		{cluster.ErrDissolved, cs.Dissolved},
		{errors.New("something else"), cs.Internal},
	} {
		got := shutdownReasonFor(fmt.Errorf("%w: with its rule", tt.err))
		if got != tt.want {
			t.Errorf("%v: got reason %v, want %v", tt.err, got, tt.want)
		}
		if other, taken := seen[got.ExitCode()]; taken || got.ExitCode() == 0 {
			t.Errorf("%v: got exit code %d, want one of its own (%v)", tt.err, got.ExitCode(), other)
		}
		seen[got.ExitCode()] = tt.err
	}
}

func TestNoPartOfANodeOutlivesIt(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		node := mustStart(l.On(t.Context()), t, alone())
		node.running.start("one that no phase knows", func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		})
		if err := node.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
		for _, p := range node.running.all {
			select {
			case <-p.done:
			default:
				t.Errorf("%s still runs", p.name)
			}
		}
	})
}

func TestStopDuringHandlerCreationFailsStart(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		var server string
		_, err := Start(l.On(t.Context()), Config{
			Cluster: "test", Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Timing: cluster.FastTiming(), Logger: slog.New(slog.DiscardHandler),
			HTTP: &HTTP{Addr: "127.0.0.1:0", Handler: func(n *Node) http.Handler {
				if err := n.Shutdown(t.Context()); err != nil {
					t.Error(err)
				}
				server = n.APIAddr()
				return http.NotFoundHandler()
			}},
		})
		if start, ok := errors.AsType[*StartError](err); !ok || !strings.Contains(err.Error(), "shutting down") || server != "" {
			t.Errorf("got %v (%v) and a server at %q, want a StartError that says why", err, start, server)
		}
	})
}

// startThree starts three nodes on one store.
func startThree(t *testing.T, l *memnet.LAN, change func(*Config)) []*Node {
	t.Helper()
	ports := l.Ports(t, 3)
	var targets []string
	for _, p := range ports {
		targets = append(targets, fmt.Sprintf("127.0.0.1:%d", p))
	}

	store, nodes, errs := memory.New(), make([]*Node, 3), make([]error, 3)
	var wg sync.WaitGroup
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range nodes {
		d, err := static.Parse(targets...)
		if err != nil {
			t.Fatal(err)
		}
		cfg := Config{
			Cluster: "test", Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: ports[i], Discovery: d,
			Bootstrap:     bootstrap.Settings{RequiredContactPoints: 3, StableMargin: 100 * time.Millisecond},
			ProbeInterval: 50 * time.Millisecond, Timing: cluster.FastTiming(), Logger: slog.New(slog.DiscardHandler),
		}
		change(&cfg)
		wg.Go(func() { nodes[i], errs[i] = Start(l.On(ctx), cfg) })
	}

	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "all three vote", func() bool {
		voting := 0
		for _, n := range nodes {
			if v, ok := n.cluster.Voters(); ok && len(v) == 3 {
				voting++
			}
		}
		return voting == 3
	})
	return nodes
}

// crash ends a node without a word: connections to it are refused.
func (n *Node) crash() {
	for _, p := range n.running.all {
		if p.name == "cluster" || p.name == "transport" {
			p.cancel()
		}
	}
}

func TestRemovedMemberIsNotAlive(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		nodes := startThree(t, l, func(c *Config) { c.SplitBrain.RequireHalf = true })
		last := nodes[2]
		report := lookedAtFirst(t, last, httpapi.Alive)
		if got := last.management.Health.Ask(t.Context(), httpapi.Alive); got.Status != "ok" || last.Err() != nil {
			t.Fatalf("before: got %+v and %v, want it alive", got, last.Err())
		}

		for _, n := range nodes[:2] {
			n.crash()
		}
		awaitEnd(t, last)
		if err := last.Err(); !errors.Is(err, cluster.ErrLostQuorum) || !strings.Contains(err.Error(), "fewer than half") {
			t.Errorf("got %v, want ErrLostQuorum and its rule", err)
		}
		if got := last.ExitCode(); got != cs.QuorumLost.ExitCode() {
			t.Errorf("got exit code %d, want %d", got, cs.QuorumLost.ExitCode())
		}
		if report.Status == "ok" || !strings.Contains(fmt.Sprintf("%+v", *report), "fewer than half") {
			t.Errorf("while it stopped: got %+v, want not alive, and why", *report)
		}

		for _, n := range nodes {
			<-n.Done()
		}
	})
}

// The shards of the dead have no other owner, and the node gives up: requests for them
// would have it stay for as long as they wait, and those that start instead of the dead
// would take it for a cluster.
func TestLostMembershipReleasesCallersAndJoiners(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		counters := sharding.NewType[int]("counter")
		add := sharding.Handle(counters, "add", func(n *int, by int) (int, error) { *n += by; return *n, nil })
		nodes := startThree(t, l, func(c *Config) {
			c.Entities, c.SplitBrain.RequireHalf = []sharding.Entity{counters}, true
			c.HTTP = &HTTP{Addr: "127.0.0.1:0", Handler: func(n *Node) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if _, err := add.Ask(r.Context(), n, r.URL.Path, 1); err != nil {
						http.Error(w, err.Error(), http.StatusServiceUnavailable)
					}
				})
			}}
		})
		last := nodes[2]
		if got := last.management.SeedNodes(); got.Stopping || got.Generation != last.View().Generation || len(got.SeedNodes) != 3 {
			t.Errorf("before: got %+v, want three members named", got)
		}

		var answer bootstrap.SeedNodes
		if _, err := last.CoordinatedShutdown().AddTask(cs.ServiceUnbind, "look", 0, func(context.Context) error {
			answer = last.management.SeedNodes()
			return nil
		}); err != nil {
			t.Fatal(err)
		}

		for _, n := range nodes[:2] {
			n.crash()
		}
		var requests sync.WaitGroup
		for i := range 26 {
			requests.Go(func() {
				req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+last.APIAddr()+"/"+string(rune('a'+i)), nil)
				if err != nil {
					t.Error(err)
					return
				}
				resp, err := l.Client().Do(req)
				if err != nil {
					return // it came when the port was closed
				}
				defer resp.Body.Close() //nolint:errcheck // nothing depends on it
				body, err := io.ReadAll(resp.Body)
				if err != nil || strings.Contains(string(body), "waits for owner") {
					t.Errorf("got %s %q (%v), want it refused before its time is over", resp.Status, body, err)
				}
			})
		}

		<-last.Done()
		requests.Wait()
		if !errors.Is(last.Err(), cluster.ErrLostQuorum) {
			t.Errorf("got %v, want ErrLostQuorum", last.Err())
		}
		if !answer.Stopping || answer.Generation != 0 || len(answer.SeedNodes) != 0 {
			t.Errorf("while it stopped: got %+v, want no cluster named", answer)
		}

		for _, n := range nodes {
			<-n.Done()
		}
	})
}

func TestLastOfThreeNodesContinues(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		nodes := startThree(t, l, func(*Config) {})
		before := nodes[2].View().Generation
		for _, n := range nodes[:2] {
			n.crash()
		}
		waittest.Until(t, "the last of three serves the next generation", func() bool {
			return nodes[2].View().Generation > before && nodes[2].cluster.SessionValid()
		})
		for _, n := range nodes {
			if err := n.Shutdown(t.Context()); err != nil && n == nodes[2] {
				t.Errorf("shutdown: %v", err)
			}
		}
	})
}

func TestContradictionsAreFoundBeforeAnythingStarts(t *testing.T) {
	_, err := Start(t.Context(), Config{
		Cluster: "test", Host: "127.0.0.1", Roles: []string{"web"}, Timing: cluster.Timing{StableAfter: time.Second},
		SplitBrain: SplitBrain{Strategy: sbr.StaticQuorum{Role: "core"}},
	})
	for _, want := range []string{"quorum-size is 0", `the role "core", which is unknown`, "StableAfter 1s is not above SessionTTL 3s"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
	_, err = Start(t.Context(), Config{
		Cluster: "test", Host: "127.0.0.1", Bootstrap: bootstrap.Settings{RequiredContactPoints: 4}, SplitBrain: SplitBrain{Strategy: sbr.StaticQuorum{QuorumSize: 2}},
	})
	if err == nil || !strings.Contains(err.Error(), "for at most 3 members, but Bootstrap.RequiredContactPoints is 4") {
		t.Errorf("got %v, want that four nodes are too many for a quorum of two", err)
	}
}

func TestNodeWithDifferentSettingsIsRejected(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		store := memory.New()
		base := Config{Cluster: "test", Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler), Zone: "a"}
		first, err := Start(l.On(t.Context()), base)
		if err != nil {
			t.Fatal(err)
		}

		t.Cleanup(func() { _ = first.Shutdown(context.Background()) })
		for _, tt := range []struct {
			name   string
			change func(*Config)
			want   string
		}{
			{"timing", func(c *Config) { c.Timing = cluster.FastTiming() }, "session ttl is 1.5s here and 3s in the cluster"},
			{"strategy", func(c *Config) { c.SplitBrain.Strategy = sbr.DownAll{} }, "sbr.strategy is down-all here and keep-majority in the cluster"},
		} {
			d, err := static.Parse(first.ManagementAddr())
			if err != nil {
				t.Fatal(err)
			}
			cfg := base
			cfg.Discovery, cfg.ProbeInterval, cfg.Bootstrap = d, 50*time.Millisecond, bootstrap.Settings{RequiredContactPoints: 1, JoinOnly: true}
			tt.change(&cfg)
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			_, err = Start(l.On(ctx), cfg)
			cancel()
			var se *StartError
			if !errors.As(err, &se) || se.Reason != cs.Incompatible || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%s: got %v, want it to be incompatible because %q", tt.name, err, tt.want)
			}
		}
	})
}

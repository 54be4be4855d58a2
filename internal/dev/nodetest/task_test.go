package nodetest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/bootstrap/ecstask"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// ecsAgent notes what it is told of the task's protection.
type ecsAgent struct {
	mu   sync.Mutex
	told []string
}

func (a *ecsAgent) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	a.mu.Lock()
	a.told = append(a.told, string(body))
	a.mu.Unlock()
}

func (a *ecsAgent) last() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.told) == 0 {
		return ""
	}
	return a.told[len(a.told)-1]
}

// A node takes its name and location from its ECS task, and protects the task while a shard moves.
func TestTaskIdentityAndProtection(t *testing.T) {
	agent := &ecsAgent{}
	server := httptest.NewServer(agent) // outside of the bubble
	defer server.Close()
	t.Setenv("ECS_AGENT_URI", server.URL)
	t.Setenv("AWS_REGION", "eu-west-1")
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		told := func(protected string) {
			t.Helper()
			waittest.Until(t, "ECS is told protection "+protected, func() bool { return strings.Contains(agent.last(), `"ProtectionEnabled":`+protected) })
		}
		release := make(chan struct{})
		began := make(chan struct{}, 2)
		ports := l.Ports(t, 2)
		start := func(n int) (*holdfast.Node, sharding.Method[empty, empty]) {
			points, err := static.Parse(fmt.Sprintf("127.0.0.1:%d", ports[0]))
			if err != nil {
				t.Fatal(err)
			}
			task := ecstask.Task{
				ID: fmt.Sprintf("%032x", n), Cluster: "production", Revision: "26", Zone: "eu-west-1a",
				Container: "bank", NetworkMode: "awsvpc", IPv4: netip.MustParseAddr("127.0.0.1"),
			}
			slow := sharding.NewType[empty]("slow")
			slow.Shards = 2
			block := sharding.Handle(slow, "block", func(*empty, empty) (empty, error) {
				began <- struct{}{}
				<-release
				return empty{}, nil
			})
			node, err := holdfast.Start(l.On(within(t, time.Minute)), holdfast.Config{
				Cluster: "slow", Entities: []sharding.Entity{slow}, Task: &task, Discovery: points,
				ClusterPort: -1, ManagementPort: ports[n], DrainIdle: time.Millisecond, Logger: testLogger(task.ID),
				Bootstrap: bootstrap.Settings{RequiredContactPoints: 1, JoinOnly: n > 0},
				Handoff:   holdfast.Handoff{Drain: 20 * time.Second},
			})
			if err != nil {
				t.Fatal(err)
			}
			return node, block
		}
		first, block := start(0)
		self, ok := first.View().Find(first.Self().ID)
		if !ok || !strings.HasPrefix(string(self.ID), fmt.Sprintf("%032x.", 0)) || self.Zone != "eu-west-1a" || self.AppVersion != "26" || !strings.HasPrefix(self.Addr, "127.0.0.1:") {
			t.Errorf("got member %+v, want it named and placed by its task", self)
		}

		// Both shards are busy, so that the one which moves to the second node takes
		// its time.
		var calls sync.WaitGroup
		for shard := range 2 {
			id := 0
			for sharding.ShardOf(strconv.Itoa(id), 2) != shard {
				id++
			}
			calls.Go(func() { _, _ = block.Ask(within(t, time.Minute), first, strconv.Itoa(id), empty{}) })
			<-began
		}

		second, _ := start(1)
		told("true")
		close(release)
		calls.Wait()
		told("false")
		for _, n := range []*holdfast.Node{second, first} {
			if err := n.Shutdown(within(t, time.Minute)); err != nil {
				t.Error(err)
			}
		}

		if got := agent.last(); !strings.Contains(got, "false") {
			t.Errorf("after the shutdown: got %q, want the task released", got)
		}
	})
}

func TestTaskWithoutAddressIsRejected(t *testing.T) {
	err := holdfast.Config{Cluster: "bank", Task: &ecstask.Task{NetworkMode: "bridge"}}.Validate()
	if err == nil || !strings.Contains(err.Error(), "awsvpc") {
		t.Errorf("got %v, want it to say that awsvpc is needed", err)
	}
}

// A running step protects its task only after its shard has moved.
func TestHandedOverStepProtectsTask(t *testing.T) {
	slowtest.Skip(t)
	agent := &ecsAgent{}
	server := httptest.NewServer(agent) // outside of the bubble
	defer server.Close()
	t.Setenv("ECS_AGENT_URI", server.URL)
	t.Setenv("AWS_REGION", "eu-west-1")
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		release := make(chan struct{})
		jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			return workflow.Step(ctx, w, "encode", func(ctx context.Context) (int, error) {
				<-release
				return workflow.Attempt(ctx), ctx.Err()
			})
		})
		jobs.Shards = 2
		ports, store := l.Ports(t, 2), memory.New()
		start := func(n int, task *ecstask.Task) *holdfast.Node {
			points, err := static.Parse(fmt.Sprintf("127.0.0.1:%d", ports[0]))
			if err != nil {
				t.Fatal(err)
			}
			node, err := holdfast.Start(l.On(within(t, time.Minute)), holdfast.Config{
				Cluster: "jobs", Entities: []sharding.Entity{jobs}, Journal: store, Task: task, Discovery: points,
				Host: "127.0.0.1", ClusterPort: -1, ManagementPort: ports[n], DrainIdle: time.Millisecond, Logger: testLogger(strconv.Itoa(n)),
				Bootstrap: bootstrap.Settings{RequiredContactPoints: 1, JoinOnly: n > 0},
			})
			if err != nil {
				t.Fatal(err)
			}
			return node
		}
		protected := func(when string, want bool) {
			t.Helper()
			time.Sleep(30 * time.Second)
			if got := strings.Contains(agent.last(), `"ProtectionEnabled":true`); got != want {
				t.Errorf("%s: got protection %v, want %v", when, got, want)
			}
		}
		first := start(0, &ecstask.Task{ID: fmt.Sprintf("%032x", 0), Cluster: "production", NetworkMode: "awsvpc", IPv4: netip.MustParseAddr("127.0.0.1")})
		for id := range 10 { // in both shards
			if err := jobs.Start(t.Context(), first, strconv.Itoa(id), 0); err != nil {
				t.Fatal(err)
			}
		}

		protected("before the move", false)
		second := start(1, nil)
		protected("after the move", true)
		close(release)
		protected("after the steps", false)
		for _, n := range []*holdfast.Node{second, first} {
			if err := n.Shutdown(within(t, time.Minute)); err != nil {
				t.Error(err)
			}
		}
	})
}

package diagnosis_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestOverloadedStoreIsReported(t *testing.T) {
	t.Parallel()
	meters := persistence.NewState[int]("meter")
	read := persistence.Query(meters, "read", func(n int, _ struct{}) (int, error) { return n, nil })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{meters}}, func(c *holdfasttest.Cluster) {
		c.Overload(20, 10*time.Second)
		for i := range 800 {
			c.Go(func(ctx context.Context) {
				ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
				defer cancel()
				_, _ = read.Ask(ctx, c.Node(0), fmt.Sprint(i), struct{}{})
			})
			pause(10 * time.Millisecond)
		}
		if p := named(c, 0, problems.StoreOverloaded); !strings.Contains(fmt.Sprint(p), "calls to meter") {
			c.Errorf("got %+v, want the entity type", p)
		}
		over(c, 0, problems.StoreOverloaded, 2*time.Minute)
	})
}

// Requests with keys are rejected before they reach an entity.
func TestOverloadByKeyedRequestsIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	meters := persistence.NewState[int]("meter")
	add := persistence.Update(meters, "add", func(n, d int) (int, error) { return n + d, nil }, func(n int) int { return n })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{meters}}, func(c *holdfasttest.Cluster) {
		m := api.New(c.Node(0))
		m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{User: "anna"}, nil }
		api.HandleFunc(m, "POST /meters/{id}", add.Ask) // a function needs the request log
		c.Overload(40, 10*time.Second)
		for i := range 800 {
			c.Go(func(ctx context.Context) {
				ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
				defer cancel()
				r := httptest.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprint("/meters/", i), strings.NewReader("1"))
				r.Header.Set("Content-Type", "application/json")
				r.Header.Set("Idempotency-Key", fmt.Sprint(i))
				m.ServeHTTP(httptest.NewRecorder(), r)
			})
			pause(10 * time.Millisecond)
		}

		if p := named(c, 0, problems.StoreOverloaded); !strings.Contains(fmt.Sprint(p), "idempotency keys") {
			c.Errorf("got %+v, want it to identify the requests", p)
		}
	})
}

func TestLackOfMemoryIsReported(t *testing.T) {
	t.Parallel()
	scanners := sharding.NewType[struct{}]("scanner")
	scan := sharding.Handle(scanners, "scan", func(_ *struct{}, page string) (bool, error) {
		if page == "" {
			pause(5 * time.Second)
		}
		return true, nil
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{scanners}}, func(c *holdfasttest.Cluster) {
		const busy = 8
		for i := range busy {
			if _, err := scan.Ask(c.Context(), c.Node(0), fmt.Sprint(i), "first"); err != nil {
				c.Fatal(err)
			}
		}

		var err error
		page := strings.Repeat("x", 170_000)
		for i := 0; err == nil; i++ {
			request := page
			if i < busy {
				request = ""
			}
			err = scan.Tell(c.Context(), c.Node(0), fmt.Sprint(i%busy), request)
		}

		if p := named(c, 0, problems.NodeOverloaded); !strings.Contains(fmt.Sprint(p), "too little memory") {
			c.Errorf("got %+v after error %v, want memory as the bottleneck", p, err)
		}
	})
}

// Virtual time stands still while goroutines compute, so this test uses the real clock. The load
// continues until the problem is reported.
func TestLackOfCPUIsReported(t *testing.T) { //nolint:paralleltest // it saturates the processors
	slowtest.Skip(t)
	solvers := sharding.NewType[struct{}]("solver")
	solve := sharding.Handle(solvers, "solve", func(*struct{}, struct{}) (rounds int, _ error) {
		for began := time.Now(); time.Since(began) < 2*time.Millisecond; {
			rounds++
		}
		return rounds, nil
	})
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "solvers", Entities: []sharding.Entity{solvers}, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = node.Shutdown(context.WithoutCancel(t.Context())) }()

	var callers sync.WaitGroup
	defer callers.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for i := range 1000 * runtime.GOMAXPROCS(0) {
		callers.Go(func() {
			for ; ctx.Err() == nil; pause(100 * time.Millisecond) {
				call, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
				_, _ = solve.Ask(call, node, fmt.Sprint(i), struct{}{})
				cancel()
			}
		})
	}

	lacksCPU := func(p problems.Problem) bool {
		return p.Kind == problems.NodeOverloaded && strings.Contains(fmt.Sprint(p), "too little CPU: calls to solver")
	}
	for !slices.ContainsFunc(node.Problems(ctx).Problems, lacksCPU) {
		pause(100 * time.Millisecond)
		if ctx.Err() != nil {
			t.Fatalf("got problems %+v, want %s", node.Problems(t.Context()).Problems, problems.NodeOverloaded)
		}
	}
}

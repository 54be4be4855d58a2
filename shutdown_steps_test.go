package holdfast

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/openapicheck"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const stepsToken = "token-of-the-operators"

// encoder is a cluster of three nodes with a step that never finishes.
type encoder struct {
	nodes []*Node
	// node runs the latest attempt. frame is the latest checkpoint, and resumed the one that the attempt got.
	node           atomic.Pointer[Node]
	frame, resumed atomic.Int64

	mu  sync.Mutex
	log strings.Builder
}

func (e *encoder) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log.Write(p)
}

func (e *encoder) logged(text string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Contains(e.log.String(), text)
}

func startEncoder(t *testing.T, l *memnet.LAN, shutdown cs.Config) *encoder {
	t.Helper()
	e := &encoder{}
	jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return workflow.Step(ctx, w, "encode", func(ctx context.Context) (_ int, err error) {
			frame, _ := workflow.LastCheckpoint[int64](ctx)
			e.node.Store(NodeOf(ctx))
			e.resumed.Store(frame)
			for err == nil && wait.Sleep(ctx, 700*time.Millisecond) {
				frame++
				e.frame.Store(frame)
				err = workflow.Checkpoint(ctx, frame)
			}
			return 0, context.Cause(ctx)
		})
	})
	jobs.Shards = 1
	e.nodes = startThree(t, l, func(c *Config) {
		c.Entities, c.Shutdown, c.Management.Tokens = []sharding.Entity{jobs}, shutdown, []string{stepsToken}
		c.Logger = slog.New(slog.NewTextHandler(e, nil))
	})
	if err := jobs.Start(t.Context(), e.nodes[0], "order-7", 0); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	return e
}

func (e *encoder) stopAll() {
	var wg sync.WaitGroup
	for _, n := range e.nodes {
		wg.Go(func() { _ = n.Shutdown(context.Background()) }) // the tests check the duration
	}
	wg.Wait()
}

// A node waits for a step for as long as its shutdown allows, and then passes on the latest checkpoint.
func TestShutdownWaitsForStep(t *testing.T) {
	slowtest.Skip(t)
	short := cs.Config{Deadline: 25 * time.Second, StopTimeout: 30 * time.Second}
	for _, p := range cs.Standard() {
		short.Phases = append(short.Phases, cs.Phase{Name: p.Name, Timeout: p.Timeout * 25 / 110})
	}

	for name, tt := range map[string]struct {
		shutdown     cs.Config
		unknownGrace bool
		timeout      time.Duration
		want         time.Duration
	}{
		"default":              {timeout: time.Hour, want: 75 * time.Second},
		"grace period of 30 s": {shutdown: short, timeout: time.Hour, want: 17 * time.Second},
		"unknown grace period": {unknownGrace: true, timeout: time.Hour, want: 18 * time.Second},
		"deadline of ctx":      {timeout: 10 * time.Second, want: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
				e := startEncoder(t, l, tt.shutdown)
				defer e.stopAll()
				n, began := e.node.Load(), time.Now()
				n.departure.UnknownGrace = tt.unknownGrace
				ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
				defer cancel()

				err := n.Shutdown(ctx)
				if took := time.Since(began); err != nil || (took-tt.want).Abs() > 2*time.Second {
					t.Errorf("got %v after %v, want a shutdown of about %v", err, took, tt.want)
				}
				if least := int64((tt.want + 3*time.Second) / (700 * time.Millisecond)); e.node.Load() == n || e.resumed.Load() < least {
					t.Errorf("the step resumed at frame %d, want at least frame %d on another node", e.resumed.Load(), least)
				}

				for _, msg := range []string{"waits for", "interrupts"} {
					if !e.logged(`msg="shutdown ` + msg + ` steps of workflows"`) {
						t.Errorf("the log does not report that the shutdown %s steps", msg)
					}
				}

				if !e.logged(`steps="job/order-7 \"encode\" for `) {
					t.Error("the log does not name the step")
				}
			})
		})
	}
}

// Nodes that all stop do not wait for a step, even if it has already been handed over.
func TestWholeClusterStopsDuringStep(t *testing.T) {
	slowtest.Skip(t)
	for _, handedOver := range []bool{false, true} {
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			e := startEncoder(t, l, cs.Config{})
			if handedOver {
				go e.node.Load().Shutdown(context.Background()) //nolint:errcheck // stopAll waits for it
				time.Sleep(3 * time.Second)
			}
			began := time.Now()
			e.stopAll()
			if time.Since(began) > 5*time.Second {
				t.Errorf("handed over: %v; the nodes took %v to stop", handedOver, time.Since(began))
			}
		})
	}
}

func TestStatusListsHandedOverStep(t *testing.T) {
	slowtest.Skip(t)
	doc, err := openapicheck.Parse(httpapi.OpenAPI())
	if err != nil {
		t.Fatal(err)
	}

	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		e := startEncoder(t, l, cs.Config{})
		defer e.stopAll()
		holder := e.node.Load()
		other := e.nodes[slices.IndexFunc(e.nodes, func(n *Node) bool { return n != holder })]
		report := func(n *Node, token string) (r httpapi.ProblemReport) {
			at := &url.URL{Scheme: "http", Host: n.ManagementAddr(), Path: "/cluster/problems"}
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, at.String(), http.NoBody) // the URL is valid
			if token != "" {
				req.Header.Set("Authorization", "Bearer "+token)
			}
			status, body := do(t, l.Client(), req)
			op, _ := doc.Find(http.MethodGet, at)
			if err := doc.Answer(op, status, "application/json", []byte(body)); err != nil {
				t.Error(err)
			}
			if err := json.Unmarshal([]byte(body), &r); err != nil {
				t.Fatal(err)
			}
			return r
		}
		if got := report(other, stepsToken).HandedOver; got != nil {
			t.Errorf("before the shutdown: got %+v, want no steps", got)
		}

		go holder.Shutdown(context.Background()) //nolint:errcheck // stopAll waits for it
		time.Sleep(3 * time.Second)
		for _, n := range []*Node{holder, other} {
			for token, want := range map[string]string{stepsToken: "job order-7 encode", "": "job  "} {
				got := report(n, token).HandedOver
				if len(got) != 1 || got[0].Node != holder.Self().Name() || !got[0].Stopping || got[0].Count != 1 {
					t.Fatalf("got %+v, want one step of the node that stops", got)
				}
				if s := got[0].Oldest[0]; s.Type+" "+s.ID+" "+s.Name != want || s.Attempt != 1 {
					t.Errorf("got %+v, want the first attempt of %q", s, want)
				}
			}
		}

		if got := workflowCounts(holder.entities.stats)[0].HandedOver; got != 1 {
			t.Errorf("got %d for the metric, want 1", got)
		}
	})
}

func TestUnknownGracePeriod(t *testing.T) {
	for name, tt := range map[string]struct {
		env  map[string]string
		want bool
	}{
		"no platform":         {},
		"pod":                 {map[string]string{"KUBERNETES_SERVICE_HOST": "127.0.0.1"}, true},
		"pod with its period": {map[string]string{"KUBERNETES_SERVICE_HOST": "127.0.0.1", cs.StopTimeoutEnv: "120"}, false},
	} {
		n := &Node{nodeState: &nodeState{
			cfg:  Config{Cluster: "test", Host: "127.0.0.1", Logger: slog.New(slog.DiscardHandler)},
			deps: environment.Dependencies{Getenv: func(name string) string { return tt.env[name] }},
		}}
		if err := n.configure(t.Context()); err != nil || n.departure.UnknownGrace != tt.want {
			t.Errorf("%s: got %v, %v, want %v", name, n.departure.UnknownGrace, err, tt.want)
		}
	}
}

// The error identifies a setting that exists, and raising that setting resolves it.
func TestStopTimeoutAboveDrain(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		rooms := sharding.NewType[int]("room")
		rooms.StopTimeout = 70 * time.Second
		sharding.Query(rooms, "guests", func(n int, _ struct{}) (int, error) { return n, nil })
		cfg := Config{Cluster: "test", Entities: []sharding.Entity{rooms}, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler)}
		if _, err := Start(l.On(t.Context()), cfg); err == nil || !strings.Contains(err.Error(), "Handoff.Drain") {
			t.Fatalf("got %v, want an error that names Handoff.Drain", err)
		}
		cfg.Handoff.Drain = rooms.StopTimeout
		n, err := Start(l.On(t.Context()), cfg)
		if err == nil {
			err = n.Shutdown(t.Context())
		}
		if err != nil {
			t.Error(err)
		}
	})
}

package holdfasttest

import (
	"context"
	"fmt"
	"net"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// counters is a program without mistakes: a durable number.
func counters() (*persistence.Type[int, int], sharding.Method[int, int]) {
	typ := persistence.NewType("counter", func(n, by int) int { return n + by })
	add := persistence.Handle(typ, "add", func(_, by int) ([]int, error) { return []int{by}, nil }, func(n int) int { return n })
	return typ, add
}

func TestCorrectProgramPasses(t *testing.T) {
	slowtest.Skip(t)
	typ, add := counters()
	Run(t, Config{Runs: slowtest.Size(1, 3), Entities: []sharding.Entity{typ}}, func(c *Cluster) {
		for n := range 5 {
			c.Go(func(ctx context.Context) {
				for i := range 40 {
					ctx, cancel := context.WithTimeout(sharding.CommandID(ctx, fmt.Sprint(n, "/", i)), time.Minute)
					if _, err := add.Ask(ctx, c, "a", 1); err != nil {
						c.Errorf("add: %v", err)
					}
					cancel()
					time.Sleep(300 * time.Millisecond)
				}
			})
		}

		c.Hurt(30 * time.Second)
		c.Heal()
		c.callers.Wait()
		if got, err := add.Ask(t.Context(), c, "a", 0); err != nil || got != 200 {
			c.Errorf("got %d, %v, want 200", got, err)
		}
	})
}

func TestFailedRunReportsCause(t *testing.T) {
	slowtest.Skip(t)
	outside := make(chan struct{})
	t.Cleanup(func() { close(outside) })
	for _, tt := range []struct {
		name string
		f    func(c *Cluster)
		want []string
	}{
		{"socket", func(c *Cluster) {
			l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
			if err != nil {
				c.Fatal(err)
			}
			_, _ = l.Accept()
		}, []string{"operating system", "Accept", "Cluster.Client"}},
		{"channel from outside", func(*Cluster) { <-outside }, []string{"made outside of the run", "TestFailedRunReportsCause"}},
		{"goroutine that waits for ever", func(*Cluster) { go func() { select {} }() }, []string{"still running 40s after", "TestFailedRunReportsCause"}},
		{"goroutine that works for ever", func(*Cluster) {
			go func() {
				for {
					time.Sleep(time.Second)
				}
			}()
		}, []string{"still running 40s after", "TestFailedRunReportsCause"}},
		{"panic", func(*Cluster) { panic("a mistake") }, []string{"the test panicked: a mistake"}},
		{"failure", func(c *Cluster) {
			c.Log("seats", 5, "sold")
			c.Fatalf("no %s", "good")
		}, []string{"FAILED: no good", "node 1 is ready", "seats 5 sold"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel() // to see that a run stands still takes real time
			got := runOnce(t, Config{Nodes: 2}.withDefaults(), 1, tt.f)
			for _, want := range tt.want {
				if !strings.Contains(got, want) {
					t.Errorf("got a failure without %q:\n%s", want, got)
				}
			}
		})
	}
}

// BenchmarkRun tells how many runs of 30 virtual seconds with faults a core does in a
// second: go test -run '^$' -bench Run -cpu 1.
func BenchmarkRun(b *testing.B) {
	typ, add := counters()
	cfg := Config{Entities: []sharding.Entity{typ}}.withDefaults()
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent)) // as Run does
	var virtual time.Duration
	run := func(t *testing.T) {
		for seed := range uint64(b.N) {
			if failure := runOnce(t, cfg, seed+1, func(c *Cluster) {
				for n := range 5 {
					c.Go(func(ctx context.Context) {
						for i := range 100 {
							_, _ = add.Ask(sharding.CommandID(ctx, fmt.Sprint(n, "/", i)), c, fmt.Sprint("e", i%10), 1)
							time.Sleep(250 * time.Millisecond)
						}
					})
				}
				c.Hurt(30 * time.Second)
				c.Heal()
				virtual += time.Since(c.history.began)
			}); failure != "" {
				t.Fatal(failure)
			}
		}
	}
	// A bubble needs a test, which a benchmark is not.
	all := func(string, string) (bool, error) { return true, nil }
	if !testing.RunTests(all, []testing.InternalTest{{Name: "run", F: run}}) {
		b.Fatal("a run failed")
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "runs/s")
	b.ReportMetric(virtual.Seconds()/float64(b.N), "virtual-s/run")
}

func TestDefaultSeedKeepsRunsAndPinnedSeeds(t *testing.T) {
	t.Setenv(defaultSeedVariable, "20270101")
	t.Setenv(seedVariable, "")
	t.Setenv(runsVariable, "")

	for pinned, want := range map[uint64]uint64{0: 20270101, 1: 1, 7: 7} {
		got, err := Config{Seed: pinned, Runs: 3}.fromEnvironment()
		if got.Seed != want || got.Runs != 3 || err != nil {
			t.Errorf("Seed %d: got seed %d, %d runs and %v; want %d and 3", pinned, got.Seed, got.Runs, err, want)
		}
	}
}

package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// recorder notes what runs where. Its Run works until it is told to stop.
type recorder struct {
	mu       sync.Mutex
	running  map[int][]daemon.Process
	runs     map[int][]daemon.Process
	causes   []error
	overlaps int
}

func newRecorder() *recorder {
	return &recorder{running: map[int][]daemon.Process{}, runs: map[int][]daemon.Process{}}
}

func (r *recorder) enter(p daemon.Process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.overlaps += len(r.running[p.Index])
	r.running[p.Index] = append(r.running[p.Index], p)
	r.runs[p.Index] = append(r.runs[p.Index], p)
}

func (r *recorder) leave(p daemon.Process, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, q := range r.running[p.Index] {
		if q.Node == p.Node && q.Epoch == p.Epoch {
			r.running[p.Index] = append(r.running[p.Index][:i:i], r.running[p.Index][i+1:]...)
			break
		}
	}
	r.causes = append(r.causes, cause)
}

func (r *recorder) run(ctx context.Context, p daemon.Process) error {
	r.enter(p)
	<-ctx.Done()
	r.leave(p, context.Cause(ctx))
	return ctx.Err()
}

// where is the node that runs each process.
func (r *recorder) where(count int) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	nodes := make([]string, count)
	for i := range nodes {
		for _, p := range r.running[i] {
			nodes[i] += p.Node
		}
	}
	return nodes
}

func (r *recorder) last(index int) daemon.Process {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.runs[index][len(r.runs[index])-1]
}

func (r *recorder) starts(index int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.runs[index])
}

// elapse lets time pass and what it caused come to rest.
func elapse(d time.Duration) {
	shardtest.Elapse(d)
	synctest.Wait()
}

func shard(index int) placement.Key { return placement.Key{Type: "worker", Shard: index} }

func TestEachProcessRunsOnceAndTheyAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		shardtest.New(t, 3, daemon.New(daemon.Config{Name: "worker", Count: 6, Run: r.run}))
		synctest.Wait()
		perNode := map[string]int{}
		for i, node := range r.where(6) {
			perNode[node]++
			if p := r.last(i); p.Name != "worker" || p.Index != i || p.Count != 6 || p.Epoch == 0 || p.Generation != 1 || !p.Valid() || p.Router == nil {
				t.Errorf("process %d: got %+v, want its own name, index, count, epoch and right", i, p)
			}
		}
		for _, node := range []string{"node-a", "node-b", "node-c"} {
			if perNode[node] != 2 {
				t.Errorf("got %v, want 2 processes on each node", perNode)
			}
		}
	})
}

func TestProcessRestartsAfterNodeCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		w := shardtest.New(t, 2, daemon.New(daemon.Config{Name: "worker", Count: 2, Run: r.run}))
		synctest.Wait()
		before := r.last(1)
		owner := w.Owner(shard(1))
		w.Kill(owner)
		elapse(time.Second)
		after := r.last(1)
		if after.Node == before.Node || after.Epoch <= before.Epoch || before.Valid() || !after.Valid() {
			t.Errorf("got %s at epoch %d after %s at epoch %d, want another node at a newer epoch", after.Node, after.Epoch, before.Node, before.Epoch)
		}
		if got := r.where(2); got[0] != after.Node || got[1] != after.Node {
			t.Errorf("got processes on %q, want both on %s", got, after.Node)
		}
	})
}

func TestMovingProcessNeverOverlaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		slow := func(ctx context.Context, p daemon.Process) error {
			r.enter(p)
			<-ctx.Done()
			shardtest.Elapse(3 * time.Second) // puts its work aside
			r.leave(p, context.Cause(ctx))
			return nil
		}
		w := shardtest.New(t, 2, daemon.New(daemon.Config{Name: "worker", Count: 1, Run: slow}))
		synctest.Wait()
		from := w.Owner(shard(0))
		to := w.Nodes[0]
		if to == from {
			to = w.Nodes[1]
		}

		w.Move(shard(0), to)
		elapse(4 * time.Second)
		if got := r.where(1)[0]; got != string(to.ID) {
			t.Errorf("got the process on %q, want %s", got, to.ID)
		}
		if r.overlaps != 0 {
			t.Errorf("got %d overlaps, want none", r.overlaps)
		}
		if !errors.Is(r.causes[0], daemon.ErrMoved) {
			t.Errorf("got cause %v, want ErrMoved", r.causes[0])
		}
	})
}

func TestProcessRestartsWithBackoff(t *testing.T) {
	ends := map[string]func() error{
		"returns":                  func() error { return nil },
		"fails":                    func() error { return errors.New("no") },
		"panics":                   func() error { panic("no") },
		"exits from its goroutine": func() error { exit(); return nil },
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin := time.Now()
				var starts, waits []time.Duration // read when all is quiet
				run := func(context.Context, daemon.Process) error {
					starts = append(starts, time.Since(begin))
					return end()
				}
				shardtest.New(t, 1, daemon.Singleton(daemon.Config{
					Name: "worker", Run: run, MinBackoff: time.Second, MaxBackoff: 8 * time.Second,
					Events: daemon.Events{Ended: func(_ daemon.Process, err error, wait time.Duration) {
						waits = append(waits, wait)
						if err == nil && name != "returns" {
							t.Error("got no error, want one")
						}
					}},
				}))
				elapse(40 * time.Second)
				if len(waits) < 5 || len(waits) > 15 {
					t.Fatalf("got %d ends in 40 s, want about 8", len(waits))
				}

				for i, wait := range waits {
					full := min(time.Second<<i, 8*time.Second)
					if i > 3 {
						full = 8 * time.Second
					}
					if wait < full/2 || wait > full {
						t.Errorf("wait %d: got %v, want %v to %v", i, wait, full/2, full)
					}
					if i+1 < len(starts) && starts[i+1]-starts[i] != wait {
						t.Errorf("start %d: got %v after the last, want %v", i+1, starts[i+1]-starts[i], wait)
					}
				}
			})
		})
	}
}

func TestProcessPausesWithoutSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		w := shardtest.New(t, 1, daemon.Singleton(daemon.Config{Name: "worker", Run: r.run}))
		synctest.Wait()
		w.Nodes[0].SetSession(false)
		elapse(26 * time.Millisecond)
		if got := r.where(1)[0]; got != "" {
			t.Errorf("got the process on %q without a session, want it stopped", got)
		}
		if len(r.causes) != 1 || !errors.Is(r.causes[0], daemon.ErrNotValid) {
			t.Errorf("got causes %v, want ErrNotValid", r.causes)
		}

		w.Nodes[0].SetSession(true)
		elapse(26 * time.Millisecond)
		if got := r.where(1)[0]; got != "node-a" {
			t.Errorf("got the process on %q, want it running again", got)
		}
	})
}

func TestProcessStartAwaitsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		w := shardtest.Empty(t)
		n := w.Start(shardtest.Setup{Entities: []sharding.Entity{daemon.Singleton(daemon.Config{Name: "worker", Run: r.run})}})
		n.SetSession(false)
		w.Place()
		elapse(time.Minute)
		if r.starts(0) != 0 {
			t.Error("got a run without a session, want none")
		}
		n.SetSession(true)
		elapse(200 * time.Millisecond)
		if got := r.where(1)[0]; got != "node-a" {
			t.Errorf("got the process on %q, want node-a", got)
		}
	})
}

func TestHungProcessIsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		release := make(chan struct{})
		var mu sync.Mutex
		var abandoned []error
		stuck := func(ctx context.Context, p daemon.Process) error {
			if p.Node == "node-a" {
				<-release
				return nil
			}
			return r.run(ctx, p)
		}
		d := daemon.Singleton(daemon.Config{
			Name: "worker", Run: stuck, StopTimeout: 2 * time.Second,
			Events: daemon.Events{Abandoned: func(_ daemon.Process, cause error) {
				mu.Lock()
				defer mu.Unlock()
				abandoned = append(abandoned, cause)
			}},
		})
		w := shardtest.Empty(t)
		t.Cleanup(func() { close(release) })
		setup := shardtest.Setup{Entities: []sharding.Entity{d}}
		w.Start(setup)
		w.Place()
		w.Start(setup)
		synctest.Wait()
		w.Move(shard(0), w.Nodes[1])
		elapse(1900 * time.Millisecond)
		if r.starts(0) != 0 {
			t.Error("got it running elsewhere before its time was up")
		}

		elapse(300 * time.Millisecond)
		mu.Lock()
		defer mu.Unlock()
		if len(abandoned) != 1 || !errors.Is(abandoned[0], daemon.ErrMoved) {
			t.Errorf("got abandoned %v, want once because it moved", abandoned)
		}
		if got := r.where(1)[0]; got != "node-b" {
			t.Errorf("got the process on %q, want node-b", got)
		}
	})
}

// A process that keeps running without a session is reported, and is not run a second time.
func TestProcessOutlivingSessionIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		var runs, abandoned atomic.Int64
		w := shardtest.New(t, 1, daemon.Singleton(daemon.Config{
			Name: "worker", StopTimeout: 2 * time.Second,
			Run: func(context.Context, daemon.Process) error {
				runs.Add(1)
				<-release
				return nil
			},
			Events: daemon.Events{Abandoned: func(daemon.Process, error) { abandoned.Add(1) }},
		}))
		synctest.Wait()
		w.Nodes[0].SetSession(false)
		elapse(time.Minute)
		w.Nodes[0].SetSession(true)
		elapse(time.Minute)
		if runs.Load() != 1 || abandoned.Load() != 1 {
			t.Errorf("got %d runs and %d reports, want 1 and 1", runs.Load(), abandoned.Load())
		}

		close(release)
		elapse(100 * time.Millisecond)
		if runs.Load() != 2 {
			t.Errorf("got %d runs after it returned, want another", runs.Load())
		}
	})
}

func TestSingletonRepliesToEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		d := daemon.Singleton(daemon.Config{Name: "leader", Run: r.run})
		where := daemon.Handle(d, "where", func(_ context.Context, p daemon.Process, greeting string) (string, error) {
			if greeting == "" {
				return "", sharding.Reject("empty")
			}
			return greeting + " from " + p.Node, nil
		})
		w := shardtest.New(t, 3, d)
		synctest.Wait()
		for _, n := range w.Nodes {
			got, err := where.Ask(t.Context(), n, d.ID(0), "hello")
			if want := "hello from " + r.where(1)[0]; err != nil || got != want {
				t.Errorf("from %s: got %q, %v, want %q", n.ID, got, err, want)
			}
			if _, err := where.Ask(t.Context(), n, d.ID(0), ""); sharding.CodeOf(err) != sharding.Rejected {
				t.Errorf("from %s: got %v, want a refusal", n.ID, err)
			}
			if _, err := where.Ask(t.Context(), n, "1", "hello"); sharding.CodeOf(err) != sharding.Malformed {
				t.Errorf("from %s: got %v, want that there is no process 1", n.ID, err)
			}
		}

		if n := r.starts(0); n != 1 {
			t.Errorf("got %d runs, want 1: refusals change nothing", n)
		}
	})
}

func TestPanickingCallRestartsProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		d := daemon.Singleton(daemon.Config{Name: "leader", Run: r.run})
		boom := daemon.Handle(d, "boom", func(context.Context, daemon.Process, int) (int, error) { panic("boom") })
		w := shardtest.New(t, 1, d)
		synctest.Wait()
		if _, err := boom.Ask(t.Context(), w.Nodes[0], d.ID(0), 1); sharding.CodeOf(err) != sharding.Failed {
			t.Errorf("got %v, want Failed", err)
		}

		synctest.Wait()
		if got := r.where(1)[0]; got != "" {
			t.Errorf("got the process on %q, want it stopped", got)
		}
		elapse(time.Second)
		if got := r.where(1)[0]; got != "node-a" {
			t.Errorf("got the process on %q, want it started again without a call", got)
		}
		if r.overlaps != 0 {
			t.Errorf("got %d overlaps, want none", r.overlaps)
		}
	})
}

func TestProcessesMoveFromLeavingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		d := daemon.New(daemon.Config{Name: "worker", Count: 4, Run: r.run})
		w := shardtest.New(t, 2, d)
		synctest.Wait()
		w.Stop(w.Nodes[0])
		elapse(time.Second)
		for i, node := range r.where(4) {
			if node != "node-b" {
				t.Errorf("process %d: got %q, want node-b", i, node)
			}
		}
		if r.overlaps != 0 {
			t.Errorf("got %d overlaps, want none", r.overlaps)
		}
	})
}

func TestValidationListsAllProblems(t *testing.T) {
	d := daemon.New(daemon.Config{Count: -1, MinBackoff: -1, MaxBackoff: -1, StopTimeout: -1})
	_ = daemon.Handle[int, int](d, "nothing", nil)
	def := d.Definition().WithDefaults()
	err := def.Validate()
	for _, want := range []string{"Count is -1", "MinBackoff", "MaxBackoff", "StopTimeout", `"nothing" has no function`, "type name", "Run is nil"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to tell of %s", err, want)
		}
	}

	def = daemon.Singleton(daemon.Config{Name: "one", Count: 2, Run: newRecorder().run}).Definition().WithDefaults()
	if err := def.Validate(); err == nil || !strings.Contains(err.Error(), "one process") {
		t.Errorf("got %v, want that a singleton has one process", err)
	}
	def = daemon.New(daemon.Config{Name: "many", Count: daemon.MaxCount, Run: newRecorder().run}).Definition().WithDefaults()
	if err := def.Validate(); err != nil {
		t.Errorf("got %v, want nil", err)
	}
}

func TestAnIDIsAnIndex(t *testing.T) {
	def := daemon.New(daemon.Config{Name: "worker", Count: 11, Run: newRecorder().run}).Definition()
	for _, i := range []int{0, 1, 10} {
		if got, err := def.ShardOf(fmt.Sprint(i)); err != nil || got != i {
			t.Errorf("process %d: got shard %d, %v, want %d", i, got, err, i)
		}
	}
	for _, id := range []string{"", "-1", "11", "01", "+1", "1|4|3", "x", "99999999999999999999"} {
		if _, err := def.ShardOf(id); err == nil {
			t.Errorf("process %q: got a shard, want an error", id)
		}
	}
}

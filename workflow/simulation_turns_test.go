package workflow_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// TestSimulationOfTurns runs generated programs with delays, crashes and suspensions. The result of a program lists its turns,
// and each of its decisions depends on all earlier turns. Every run and replay must have the same turns as the history, and
// each Step must therefore keep its key.
func TestSimulationOfTurns(t *testing.T) { forEachSeed(t, simulateTurns) }

func simulateTurns(t *testing.T, seed uint64) {
	t.Helper()
	const programs = 20
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4)) // so that goroutines can run in any order

	inBothModes(t, func(t *testing.T, newKit func(...sharding.Entity) *workflowtest.Kit) {
		s := &turnSimulation{t: t, noise: rand.New(rand.NewPCG(seed, 1))}
		typ := workflow.New("turns", s.run)
		typ.Attempts = 100 // the crashes are not the fault of a Step
		kit := newKit(typ)
		for i := range uint64(programs) {
			mustStart(t.Context(), t, typ, kit, fmt.Sprint(i), seed*programs+i)
		}

		// Replay also compares the result, if there is one.
		replayAll := func() {
			for i := range programs {
				must[any](t)(nil, typ.Replay(must[[]byte](t)(typ.Export(t.Context(), kit, fmt.Sprint(i)))))
			}
		}
		for range 3 {
			kit.Advance(s.upTo(12 * time.Second))
			kit.Crash()
			s.fast.Store(true) // or the workflows would finish in the meantime
			replayAll()
			s.fast.Store(false)
		}

		for i := range programs {
			must[[]string](t)(typ.Wait(within(t, time.Hour), kit, fmt.Sprint(i)))
		}
		replayAll()
	})
}

// turnSimulation is the state that the runs of all programs share.
type turnSimulation struct {
	t *testing.T
	// labels has the label of each Step, by key.
	labels sync.Map
	// fast turns off the delays between steps.
	fast atomic.Bool

	mu    sync.Mutex
	noise *rand.Rand
}

// upTo returns a duration that differs between the runs of a program. It is often 0, so that outcomes coincide.
func (s *turnSimulation) upTo(d time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(time.Duration(s.noise.IntN(8)-2)*d/5, 0)
}

func (s *turnSimulation) run(ctx context.Context, w *workflow.Run, program uint64) ([]string, error) {
	r := &turnRun{turnSimulation: s, random: rand.New(rand.NewPCG(program, 0)), slots: 2, budget: 60}
	var all []*workflow.Future[int]
	for i := range 4 {
		all = r.start(ctx, w, fmt.Sprint(i), all)
	}
	w.Await(func() bool { return r.open == 0 })
	return r.trace, nil
}

// turnRun holds the variables that the branches of one run share.
type turnRun struct {
	*turnSimulation

	random              *rand.Rand
	trace               []string
	slots, budget, open int
	inside              atomic.Int32
}

// note is code between two steps.
func (r *turnRun) note(w *workflow.Run, text string) {
	if r.inside.Add(1) != 1 {
		r.t.Error("two branches run concurrently")
	}
	defer r.inside.Add(-1)

	if !r.fast.Load() && r.upTo(time.Second) > 800*time.Millisecond {
		time.Sleep(r.upTo(600 * time.Millisecond))
	}
	r.trace = append(r.trace, fmt.Sprint(text, " at ", w.Now().UnixMilli()))
}

// start starts a branch that may wait for the earlier ones, and appends it to a copy of them.
func (r *turnRun) start(ctx context.Context, w *workflow.Run, name string, earlier []*workflow.Future[int]) []*workflow.Future[int] {
	r.open++
	return append(slices.Clone(earlier), workflow.Go(ctx, w, "b", func(ctx context.Context, w *workflow.Run) (int, error) {
		defer func() { r.open-- }()
		defer r.note(w, name+" returns")
		r.branch(ctx, w, name, earlier)
		return len(r.trace), nil
	}))
}

func (r *turnRun) branch(ctx context.Context, w *workflow.Run, name string, earlier []*workflow.Future[int]) {
	for i := 0; i < 6 && r.budget > 0; i++ {
		r.budget--
		kind := r.random.IntN(8)
		r.note(w, fmt.Sprint(name, ":", kind))

		switch {
		case kind < 2:
			earlier = r.start(ctx, w, fmt.Sprint(name, "/", i), earlier)
		case kind == 2 && len(earlier) > 0:
			n, _ := earlier[r.random.IntN(len(earlier))].Get(ctx)
			r.note(w, fmt.Sprint(name, " gets ", n))
		case kind == 3 && len(earlier) > 0:
			first, n, _ := workflow.First(w, earlier...)
			r.note(w, fmt.Sprint(name, " chooses ", first, " with ", n))
		case kind == 4:
			_ = w.Sleep(ctx, time.Duration(r.random.IntN(6))*time.Second)
		default:
			r.limitedStep(ctx, w, name)
		}
	}
}

func (r *turnRun) limitedStep(ctx context.Context, w *workflow.Run, name string) {
	w.Await(func() bool { return r.slots > 0 })
	r.slots--
	label := fmt.Sprint(name, "@", len(r.trace), "#", r.random.Uint32())
	defer func() {
		r.note(w, label)
		r.slots++
	}()

	got, _ := workflow.Step(ctx, w, "work", func(ctx context.Context) (string, error) {
		if was, _ := r.labels.LoadOrStore(sharding.Key(ctx), label); was != label {
			r.t.Errorf("%s has the key of %s", label, was)
		}
		pause(ctx, r.upTo(5*time.Second))
		return label, nil
	})
	if got != label {
		r.t.Errorf("%s has the result of %s", label, got)
	}
}

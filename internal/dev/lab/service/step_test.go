package service

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// world runs a controller's actions on tasks that are perfect unless told
// otherwise: a task is healthy two steps after its start.
type world struct {
	t     *testing.T
	c     *Controller
	now   time.Time
	tasks []*Task
	age   map[string]int
	// bad revisions: their tasks end before they are healthy.
	bad map[int]bool
	// said is what happened, most recent last.
	said []string
}

func newWorld(t *testing.T, cfg Config) *world {
	t.Helper()
	if cfg.Zones == 0 {
		cfg.Zones = 3
	}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &world{t: t, c: c, now: time.Unix(1_000_000, 0), age: map[string]int{}, bad: map[int]bool{}}
}

func rolling(desired int) Config {
	return Config{Desired: desired, MinimumPercent: 100, MaximumPercent: 200, Breaker: true, Rollback: true, Grace: 5 * time.Second}
}

func (w *world) list() []Task {
	var list []Task
	for _, t := range w.tasks {
		list = append(list, *t)
	}
	return list
}

func (w *world) live() []*Task {
	return slices.DeleteFunc(slices.Clone(w.tasks), func(t *Task) bool { return t.Leaving })
}

func (w *world) step() []Action {
	w.now = w.now.Add(time.Second)
	for _, t := range w.live() {
		w.age[t.ID]++
		if w.age[t.ID] != 2 {
			continue
		}
		if w.bad[t.Revision] {
			t.Leaving, t.Failed, t.Status = true, true, Stopped
			continue
		}
		t.Status, t.Since, t.Container, t.Target = Running, w.now, Healthy, Healthy
	}

	actions := w.c.Step(w.now, w.list())
	for _, a := range actions {
		if a.Stop == "" {
			n := len(w.tasks) + 1
			w.tasks = append(w.tasks, &Task{ID: fmt.Sprintf("t%d", n), Order: n, Zone: a.Zone, Revision: a.Revision, Status: Pending, Container: Unknown, Target: Unknown})
			w.said = append(w.said, fmt.Sprintf("start r%d in %d: %s", a.Revision, a.Zone, a.Reason))
			continue
		}
		i := slices.IndexFunc(w.tasks, func(t *Task) bool { return t.ID == a.Stop })
		if i < 0 || w.tasks[i].Leaving {
			w.t.Fatalf("stops %s, which does not live", a.Stop)
		}
		w.tasks[i].Leaving, w.tasks[i].Failed = true, a.Unhealthy
		w.said = append(w.said, fmt.Sprintf("stop %s: %s", a.Stop, a.Reason))
	}
	return actions
}

// rest steps until nothing happens.
func (w *world) rest() {
	w.t.Helper()
	quiet := 0
	for range 500 {
		if len(w.step()) > 0 {
			quiet = 0
		} else {
			quiet++
			if quiet > 3 {
				return
			}
		}
	}
	w.t.Fatalf("it does not come to rest:\n%s", strings.Join(w.said[max(0, len(w.said)-20):], "\n"))
}

// up is a service at rest.
func up(t *testing.T, cfg Config) *world {
	t.Helper()
	w := newWorld(t, cfg)
	w.c.Deploy(1, w.now, "first")
	w.rest()
	w.want(cfg.Desired, 1)
	return w
}

// want checks how many tasks of which revision there are.
func (w *world) want(n, revision int) {
	w.t.Helper()
	for _, t := range w.live() {
		if t.Revision != revision {
			w.t.Errorf("got a task of revision %d, want only %d", t.Revision, revision)
		}
	}
	if got := len(w.live()); got != n {
		w.t.Errorf("got %d tasks, want %d:\n%s", got, n, strings.Join(w.said, "\n"))
	}
}

func (w *world) perZone() []int {
	n := make([]int, 3)
	for _, t := range w.live() {
		n[t.Zone-1]++
	}
	return n
}

func TestBoundsOfDeploymentHold(t *testing.T) {
	for _, desired := range []int{1, 2, 3, 5, 9} {
		for _, p := range [][2]int{{100, 200}, {50, 100}, {100, 150}, {0, 100}, {50, 200}} {
			cfg := rolling(desired)
			cfg.MinimumPercent, cfg.MaximumPercent = p[0], p[1]
			least, most := cfg.bounds()
			if least >= desired && most <= desired {
				continue // ECS would never end: there is no room to replace a task
			}

			t.Run(fmt.Sprintf("%d tasks %d to %d percent", desired, p[0], p[1]), func(t *testing.T) {
				w := up(t, cfg)
				w.c.Deploy(2, w.now, "next")
				for range 100 {
					w.step()
					healthy := 0
					for _, t := range w.live() {
						if t.healthy() {
							healthy++
						}
					}
					if healthy < least || len(w.live()) > most {
						t.Fatalf("got %d healthy of %d, want at least %d of at most %d", healthy, len(w.live()), least, most)
					}
				}

				w.want(desired, 2)
				if got := w.c.Primary().State; got != Completed {
					t.Errorf("got %s, want it completed", got)
				}
			})
		}
	}
}

func TestForcingANewDeploymentReplacesTasksOfTheSameRevision(t *testing.T) {
	w := up(t, rolling(3))
	w.c.Deploy(1, w.now, "forced")
	w.rest()
	w.want(3, 1)
	for _, task := range w.live() {
		if task.Order <= 3 {
			t.Errorf("task %s was not replaced", task.ID)
		}
	}
}

func TestTasksAreSpreadOverZones(t *testing.T) {
	w := up(t, rolling(7))
	if got := w.perZone(); !slices.Equal(got, []int{3, 2, 2}) {
		t.Errorf("got %v, want 3 2 2", got)
	}
	if err := w.c.Scale(3); err != nil {
		t.Fatal(err)
	}

	w.rest()
	if got := w.perZone(); !slices.Equal(got, []int{1, 1, 1}) {
		t.Errorf("after scaling in: got %v, want one in each", got)
	}
	w.c.Deploy(2, w.now, "next")
	w.rest()
	if got := w.perZone(); !slices.Equal(got, []int{1, 1, 1}) {
		t.Errorf("after a deployment: got %v, want one in each", got)
	}
}

func TestUnevenZonesRebalanceIfEnabled(t *testing.T) {
	for _, wanted := range []bool{true, false} {
		cfg := rolling(6)
		cfg.Rebalance = wanted
		w := up(t, cfg)
		for _, task := range w.live() {
			if task.Zone == 3 {
				task.Zone = 1
			}
		}
		w.rest()
		if got, even := w.perZone(), []int{2, 2, 2}; slices.Equal(got, even) != wanted {
			t.Errorf("rebalancing %v: got %v", wanted, got)
		}
		w.want(6, 1)
	}
}

func TestDeadTaskIsReplaced(t *testing.T) {
	w := up(t, rolling(3))
	dead := w.live()[1]
	dead.Leaving, dead.Failed, dead.Status = true, true, Stopped
	w.step()
	if got := w.live(); len(got) != 3 || got[2].Zone != dead.Zone {
		t.Errorf("got %d tasks, want a third one in zone %d", len(got), dead.Zone)
	}
}

func TestReplacementStartsBeforeUnhealthyTaskStops(t *testing.T) {
	for _, judge := range []string{"container", "target"} {
		w := up(t, rolling(3))
		sick := w.live()[0]
		if judge == "container" {
			sick.Container = Unhealthy
		} else {
			sick.Target = Unhealthy
		}

		w.now = w.now.Add(time.Minute)
		w.step()
		if sick.Leaving || len(w.live()) != 4 {
			t.Errorf("%s: got %d tasks, stopped %v: want the replacement first", judge, len(w.live()), sick.Leaving)
		}

		w.rest()
		if !sick.Leaving || !sick.Failed {
			t.Errorf("%s: the unhealthy task was not stopped", judge)
		}
		w.want(3, 1)
	}
}

func TestUnhealthyTaskStopsFirstAtCapacity(t *testing.T) {
	cfg := rolling(3)
	cfg.MinimumPercent, cfg.MaximumPercent = 50, 100
	w := up(t, cfg)
	sick := w.live()[0]
	sick.Target = Unhealthy
	w.now = w.now.Add(time.Minute)
	w.step()
	if !sick.Leaving {
		t.Error("got it kept, want it stopped: there is no room")
	}
	w.rest()
	w.want(3, 1)
}

func TestGracePeriodProtectsTask(t *testing.T) {
	cfg := rolling(3)
	cfg.Grace = time.Hour
	w := up(t, cfg)
	w.live()[0].Target = Unhealthy
	w.rest()
	for _, task := range w.tasks {
		if task.Leaving {
			t.Errorf("got %s stopped, want nothing done within the grace period", task.ID)
		}
	}
}

func TestProtectedTaskIsNotScaledIn(t *testing.T) {
	w := up(t, rolling(6))
	var protected []*Task
	for _, task := range w.live()[:4] {
		task.Protected = true
		protected = append(protected, task)
	}
	if err := w.c.Scale(3); err != nil {
		t.Fatal(err)
	}

	w.rest()
	if got := len(w.live()); got != 4 {
		t.Errorf("got %d tasks, want the 4 protected ones", got)
	}
	w.c.Deploy(2, w.now, "next")
	w.rest()
	for _, task := range protected {
		if task.Leaving {
			t.Errorf("the protected task %s was stopped", task.ID)
		}
		task.Protected = false
	}
	w.rest()
	w.want(3, 2)
}

func TestCircuitBreakerRollsBack(t *testing.T) {
	w := up(t, rolling(3))
	before := w.live()
	w.bad[2] = true
	w.c.Deploy(2, w.now, "bad")
	w.rest()
	w.want(3, 1)
	for _, task := range before {
		if task.Leaving {
			t.Errorf("task %s of the good revision was stopped", task.ID)
		}
	}
	if got := w.c.Primary(); got.Revision != 1 || got.State != Completed {
		t.Errorf("got %+v, want revision 1 again", got)
	}
}

func TestWithoutRollbackAFailedDeploymentStops(t *testing.T) {
	cfg := rolling(3)
	cfg.Rollback = false
	w := up(t, cfg)
	w.bad[2] = true
	w.c.Deploy(2, w.now, "bad")
	w.rest()
	if got := w.c.Primary(); got.State != Failed || got.Failed < 3 {
		t.Errorf("got %+v, want it failed after 3 tasks", got)
	}
	w.want(3, 1)
}

func TestWithoutABreakerFailingTasksAreTriedEverMoreSlowly(t *testing.T) {
	cfg := rolling(1)
	cfg.Breaker = false
	w := newWorld(t, cfg)
	w.bad[1] = true
	w.c.Deploy(1, w.now, "bad")
	for range 600 {
		w.step()
	}
	if n := len(w.tasks); n < 5 || n > 15 {
		t.Errorf("got %d tries in ten minutes, want a handful", n)
	}
}

func TestNoActionsWithoutDeployment(t *testing.T) {
	w := newWorld(t, rolling(3))
	if got := w.step(); got != nil {
		t.Errorf("got %v", got)
	}
}

func TestInvalidConfigIsRejected(t *testing.T) {
	_, err := New(Config{Desired: -1, MinimumPercent: 101, MaximumPercent: 50, Grace: -1})
	for _, want := range []string{"Desired", "MinimumPercent", "MaximumPercent", "Grace", "Zones"} {
		if err == nil || !strings.Contains(err.Error(), "Config."+want) {
			t.Errorf("got %v, want %s named", err, want)
		}
	}
	w := newWorld(t, rolling(3))
	if err := w.c.Scale(-1); err == nil || w.c.Config().Desired != 3 {
		t.Errorf("got %v and %d tasks", err, w.c.Config().Desired)
	}
}

// Whatever happens to tasks, a service comes to rest at what is desired.
func TestServiceConvergesToDesiredState(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		cfg := rolling(1 + r.IntN(6))
		cfg.Rebalance = r.IntN(2) == 0
		w := newWorld(t, cfg)
		revision := 1
		w.c.Deploy(revision, w.now, "first")
		for range 60 {
			live := w.live()
			switch what := r.IntN(12); {
			case what == 0:
				revision++
				w.c.Deploy(revision, w.now, "next")
			case what == 1:
				if err := w.c.Scale(1 + r.IntN(9)); err != nil {
					t.Fatal(err)
				}
			case what == 2 && len(live) > 0:
				dead := live[r.IntN(len(live))]
				dead.Leaving, dead.Status = true, Stopped
			case what == 3 && len(live) > 0:
				if sick := live[r.IntN(len(live))]; sick.Status == Running {
					sick.Target = Unhealthy
				}
			}
			w.step()
		}

		w.rest()
		w.want(w.c.Config().Desired, w.c.Primary().Revision)
		if got := w.perZone(); cfg.Rebalance && slices.Max(got)-slices.Min(got) > 1 {
			t.Errorf("zones have %v tasks", got)
		}
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

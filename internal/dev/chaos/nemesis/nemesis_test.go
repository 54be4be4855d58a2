package nemesis

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/problems"
)

// paper is a target that notes what is done to it, and can be killed, paused, cut
// and deployed.
type paper struct {
	mu       sync.Mutex
	did      []string
	cut      map[chaos.Way]bool
	paused   map[string]bool
	down     int // asks until it has settled
	healed   bool
	fails    error
	deploys  int
	parallel int
}

func newPaper() *paper { return &paper{cut: map[chaos.Way]bool{}, paused: map[string]bool{}} }

func five() []chaos.Task {
	var tasks []chaos.Task
	for i := range 5 {
		tasks = append(tasks, chaos.Task{ID: fmt.Sprint("t", i), Addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}), Zone: string(rune('a' + i%3)), State: chaos.Running, Leader: i == 1})
	}
	return tasks
}

func (*paper) Name() string                                        { return "paper" }
func (*paper) Tasks(context.Context) ([]chaos.Task, error)         { return five(), nil }
func (*paper) Endpoints(context.Context) ([]chaos.Endpoint, error) { return nil, nil }
func (p *paper) Heal(context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.healed = true
	clear(p.cut)
	clear(p.paused)
	return nil
}

func (p *paper) Settled(context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down--
	if p.down >= 0 {
		return errors.New("a task is missing")
	}
	return nil
}

func (p *paper) note(what string, args ...any) {
	p.did = append(p.did, fmt.Sprintf(what, args...))
}

func (p *paper) Kill(_ context.Context, tasks ...string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = 3
	p.note("kill %v", tasks)
	return p.fails
}

func (p *paper) Pause(_ context.Context, tasks ...string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range tasks {
		p.paused[t] = true
	}
	p.note("pause %v", tasks)
	return nil
}

func (p *paper) Resume(_ context.Context, tasks ...string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range tasks {
		delete(p.paused, t)
	}
	p.note("resume %v", tasks)
	return nil
}

func (p *paper) Cut(_ context.Context, ways ...chaos.Way) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range ways {
		p.cut[w] = true
	}
	return nil
}

func (p *paper) Uncut(context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.cut)
	return nil
}

func (p *paper) Deploy(ctx context.Context, how chaos.Rollout) error {
	p.mu.Lock()
	p.deploys++
	p.parallel = max(p.parallel, p.deploys)
	p.note("deploy %s", how)
	p.mu.Unlock()
	wait.Sleep(ctx, 40*time.Second)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deploys--
	return nil
}

func TestPlanIsMadeFromSeedAlone(t *testing.T) {
	c := Composition{Seed: 42, Length: 30 * time.Minute, Kinds: []Kind{Kill, KillLeader, Pause, CutZone, Ring, RollAll, Flap}}
	one, err := Compose(c)
	if err != nil {
		t.Fatal(err)
	}

	again, _ := Compose(c)
	if one.String() != again.String() {
		t.Errorf("two plans of one seed differ:\n%v\n%v", one, again)
	}
	c.Seed++
	if other, _ := Compose(c); other.String() == one.String() {
		t.Error("two seeds have one plan")
	}

	seen := map[Kind]int{}
	for i, f := range one.Faults {
		seen[f.Kind]++
		if f.N != i+1 || f.At <= 0 || f.At+f.Lasts > c.Length || (i > 0 && f.At < one.Faults[i-1].At) {
			t.Errorf("fault %+v is out of order or beyond the end", f)
		}
	}

	for _, k := range c.Kinds {
		if seen[k] < 5 {
			t.Errorf("%s comes %d times in half an hour, want it as often as the others", k, seen[k])
		}
	}

	if !strings.Contains(one.String(), "seed 42") {
		t.Errorf("the plan does not name its seed: %v", one)
	}
	overlap := 0
	for i := 1; i < len(one.Faults); i++ {
		if before := one.Faults[i-1]; before.At+before.Lasts > one.Faults[i].At {
			overlap++
		}
	}

	if overlap == 0 {
		t.Error("no two faults overlap: nothing is composed")
	}
}

func TestInvalidPlanIsRejected(t *testing.T) {
	_, err := Compose(Composition{Length: -1, Kinds: []Kind{"flood"}, Every: -1})
	for _, want := range []string{"Length", "Every", "flood"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to name %s", err, want)
		}
	}
	if _, err := Sequence(1, Kill, "flood"); err == nil {
		t.Error("a sequence with an unknown kind: got nil, want an error")
	}
}

func TestUnsupportedFaultIsRejectedAtStart(t *testing.T) {
	plan, err := Sequence(1, Kill, ClockJump, Freeze, Kill)
	if err != nil {
		t.Fatal(err)
	}
	p := newPaper()
	_, err = New(Config{Target: p, Plan: plan, Now: func() time.Duration { return 0 }})
	if !errors.Is(err, chaos.ErrUnable) || !strings.Contains(err.Error(), "clock-jump") || !strings.Contains(err.Error(), "freeze") || strings.Contains(err.Error(), "kill") {
		t.Errorf("got %v, want clock-jump and freeze named and nothing else", err)
	}
	if len(p.did) != 0 {
		t.Errorf("got %q done, want nothing", p.did)
	}

	want := []Kind{Kill, KillLeader, KillTwo, KillHalf, KillMost, KillAll, Pause, PauseLeader, PauseAll, CutZone, CutZones, CutOneWay, CutLeader, Bridge, Ring, Flap, RollAll, RollOne}
	if got := Possible(p); !slices.Equal(got, want) {
		t.Errorf("got possible %q, want %q", got, want)
	}
}

// TestNamingsAreComplete checks that each naming matches the catalog's wording and that the tests it refers to exist.
func TestNamingsAreComplete(t *testing.T) {
	seen := map[Kind]string{}
	for _, n := range Namings() {
		if n.Within <= 0 || n.Ends == "" || n.Says == "" || len(n.Kinds) == 0 || (len(n.Causes) == 0 && n.Test == "") {
			t.Errorf("%s: a column is empty: %+v", n.Fault, n)
		}
		for _, k := range n.Causes {
			if _, ok := TraitOf(k); !ok || seen[k] != "" {
				t.Errorf("%s: %s is no kind, or causes %q too", n.Fault, k, seen[k])
			}
			seen[k] = n.Fault
		}

		for _, k := range n.Kinds {
			if advice := problems.New(k, "bank-001", "").Do; !regexp.MustCompile(n.Do).MatchString(advice) {
				t.Errorf("%s: the catalog advises %q for %s, want what matches %q", n.Fault, advice, k, n.Do)
			}
		}

		if n.Test == "" {
			continue
		}
		dir, test, _ := strings.Cut(n.Test, ".")
		files, err := filepath.Glob(filepath.Join("../../../..", dir, "*_test.go"))
		if err != nil || !slices.ContainsFunc(files, func(name string) bool {
			text, err := os.ReadFile(name)
			return err == nil && strings.Contains(string(text), "func "+test+"(t *testing.T)")
		}) {
			t.Errorf("%s: there is no test %s: %v", n.Fault, n.Test, err)
		}
	}
}

func TestEveryKindHasATraitAndAChoice(t *testing.T) {
	for _, trait := range Traits() {
		c, err := chooseVictims(trait.Kind, 7, five())
		if err != nil || trait.About == "" || len(trait.Needs) == 0 {
			t.Errorf("%s: got %v, %v", trait.Kind, trait, err)
		}
		if again, _ := chooseVictims(trait.Kind, 7, five()); !slices.Equal(c.tasks, again.tasks) || !slices.Equal(c.ways, again.ways) {
			t.Errorf("%s: one draw chooses %v and %v", trait.Kind, c, again)
		}
		if _, err := chooseVictims(trait.Kind, 7, nil); !errors.Is(err, ErrNobody) {
			t.Errorf("%s without tasks: got %v, want %v", trait.Kind, err, ErrNobody)
		}
	}
}

// A fault's choice follows from the draw and the tasks.
func TestFaultsAffectIntendedTasks(t *testing.T) {
	for draw := range uint64(50) {
		get := func(k Kind) choice {
			c, err := chooseVictims(k, draw, five())
			if err != nil {
				t.Fatalf("%s: %v", k, err)
			}
			return c
		}
		if c := get(Kill); len(c.tasks) != 1 || c.tasks[0] == "t1" {
			t.Errorf("kill: got %v, want one that does not lead", c.tasks)
		}
		if c := get(KillLeader); !slices.Equal(c.tasks, []string{"t1"}) {
			t.Errorf("kill-leader: got %v, want t1", c.tasks)
		}
		if c := get(KillTwo); len(c.tasks) != 2 || c.tasks[0] == c.tasks[1] {
			t.Errorf("kill-two: got %v, want two", c.tasks)
		}
		if c := get(CutOneWay); len(c.ways) != 4 || slices.ContainsFunc(c.ways, func(w chaos.Way) bool { return w.From != c.tasks[0] }) {
			t.Errorf("cut-one-way: got %v, want the four ways from %v", c.ways, c.tasks)
		}

		bridge := get(Bridge)
		if len(bridge.ways) != 8 || slices.ContainsFunc(bridge.ways, func(w chaos.Way) bool { return w.From == bridge.tasks[0] || w.To == bridge.tasks[0] }) {
			t.Errorf("bridge: got %v, want two and two cut, and %v seen by all", bridge.ways, bridge.tasks)
		}
		sees := map[string]int{}
		for _, w := range get(Ring).ways {
			sees[w.From]++
		}

		for id, cut := range sees {
			if cut != 2 {
				t.Errorf("ring: %s is cut from %d of 4, want from 2", id, cut)
			}
		}

		zone := get(CutZone)
		for _, w := range zone.ways {
			if slices.Contains(zone.tasks, w.From) == slices.Contains(zone.tasks, w.To) {
				t.Errorf("cut-zone: the way %v does not cross the border of %v", w, zone.tasks)
			}
		}
	}
}

func runner(t *testing.T, target chaos.Target, plan Plan) *Runner {
	t.Helper()
	began := time.Now()
	r, err := New(Config{Target: target, Plan: plan, Now: func() time.Duration { return time.Since(began) }})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestSequentialFaultsAwaitRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan, err := Sequence(1, Kill, PauseLeader, CutZone)
		if err != nil {
			t.Fatal(err)
		}
		p := newPaper()
		done, err := runner(t, p, plan).Run(t.Context())
		if err != nil || len(done) != 3 || !p.healed {
			t.Fatalf("got %+v, %v, healed %v; want three faults, healed", done, err, p.healed)
		}
		if len(p.did) != 3 || !strings.HasPrefix(p.did[0], "kill") || p.did[1] != "pause [t1]" || p.did[2] != "resume [t1]" {
			t.Errorf("got %q", p.did)
		}

		for i, d := range done {
			if d.Settled < d.To || d.To-d.From != d.Lasts || (i > 0 && d.From < done[i-1].Settled) {
				t.Errorf("got %+v after %+v: too soon, or not as long as planned", d, done[max(0, i-1)])
			}
		}
	})
}

func TestFaultIsRepeatedOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan, err := Sequence(1, PauseLeader, CutZone)
		if err != nil {
			t.Fatal(err)
		}
		r := runner(t, newPaper(), plan)
		r.cfg.Repeat = func(d Done) bool { return d.Kind == PauseLeader }
		done, err := r.Run(t.Context())
		var got []string
		for _, d := range done {
			got = append(got, fmt.Sprintf("%d %v", d.N, d.Repeated))
		}
		if want := []string{"1 true", "1 false", "2 false"}; !slices.Equal(got, want) || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	})
}

func TestStrikeLastsDuringCallback(t *testing.T) {
	p := newPaper()
	missed := errors.New("too slow")
	during := func(want int) func(context.Context, []string) error {
		return func(_ context.Context, tasks []string) error {
			if !slices.Equal(tasks, []string{"t1"}) || len(p.did) != 1 || len(p.paused) != want {
				t.Errorf("got %v, done %q, paused %v; want it under way on the leader", tasks, p.did, p.paused)
			}
			return missed
		}
	}
	if err := Strike(t.Context(), p, PauseLeader, 7, during(1)); !errors.Is(err, missed) || len(p.paused) != 0 {
		t.Errorf("pause-leader: got %v, paused %v; want what was measured, and the end of it", err, p.paused)
	}

	p.did = nil
	if err := Strike(t.Context(), p, KillLeader, 7, during(0)); !errors.Is(err, missed) {
		t.Errorf("kill-leader: got %v, want what was measured", err)
	}
	if err := Strike(t.Context(), p, Freeze, 7, during(0)); !errors.Is(err, chaos.ErrUnable) {
		t.Errorf("freeze: got %v, want %v", err, chaos.ErrUnable)
	}
}

func TestComposedFaultsOverlapAndAllEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan, err := Compose(Composition{Seed: 5, Length: 20 * time.Minute, Kinds: []Kind{Pause, CutZone, CutOneWay, Ring, Flap, RollAll, RollOne}})
		if err != nil {
			t.Fatal(err)
		}
		p := newPaper()
		done, err := runner(t, p, plan).Run(t.Context())
		if err != nil || len(done) != len(plan.Faults) {
			t.Fatalf("got %d faults, %v; want %d", len(done), err, len(plan.Faults))
		}
		if len(p.cut) != 0 || len(p.paused) != 0 || p.deploys != 0 || p.parallel != 1 {
			t.Errorf("got cuts %v, paused %v, %d deployments under way, at most %d at once; want none left and one at a time", p.cut, p.paused, p.deploys, p.parallel)
		}
	})
}

func TestHealingKeepsOtherPartitions(t *testing.T) {
	p := newPaper()
	r := runner(t, p, Plan{Faults: []Fault{{Kind: CutZone}}})
	one, other := choice{ways: []chaos.Way{{From: "a", To: "b"}, {From: "b", To: "c"}}}, choice{ways: []chaos.Way{{From: "b", To: "c"}}}
	if err := errors.Join(r.addPartition(t.Context(), 1, one), r.addPartition(t.Context(), 2, other), r.healPartition(t.Context(), 1)); err != nil {
		t.Fatal(err)
	}
	if len(p.cut) != 1 || !p.cut[chaos.Way{From: "b", To: "c"}] {
		t.Errorf("got %v cut, want b to c", p.cut)
	}
}

func TestFailedOrInterruptedFaultIsHealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan, err := Sequence(1, Kill, Pause)
		if err != nil {
			t.Fatal(err)
		}
		p := newPaper()
		p.fails = errors.New("no such process")
		if _, err := runner(t, p, plan).Run(t.Context()); !errors.Is(err, p.fails) || !p.healed {
			t.Errorf("got %v, healed %v; want the failure, and all healed", err, p.healed)
		}

		p = newPaper()
		ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second) // in the middle of the pause
		defer cancel()
		if _, err := runner(t, p, plan).Run(ctx); !errors.Is(err, context.DeadlineExceeded) || !p.healed || len(p.paused) != 0 {
			t.Errorf("interrupted: got %v, healed %v, paused %v", err, p.healed, p.paused)
		}

		p = newPaper()
		p.down = 1 << 30
		if _, err := runner(t, p, plan).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "a task is missing") || !p.healed {
			t.Errorf("never whole: got %v, healed %v; want what is missing", err, p.healed)
		}
	})
}

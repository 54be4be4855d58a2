package workflow_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
)

// strictServices returns services whose workflows are suspended at every wait.
func strictServices(t *testing.T) *services.Services {
	s := services.New()
	s.Retries.StrictWaits.Store(new(func(problem error) { t.Error(problem) }))
	return s
}

// simulateWaits runs the workflows of a seed three times: never suspended, always suspended, and with faults.
func simulateWaits(t *testing.T, seed uint64) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4)) // so that goroutines can start in any order
	p := newWaitPlan(seed)
	want, _ := playAlone(t, p, steady)
	suspended, _ := playAlone(t, p, func() persistence.BindOptions {
		return persistence.BindOptions{Steady: true, Services: strictServices(t)}
	})
	crashes := seed/4%2 == 0
	disturbed := playWithFaults(t, p, rand.New(rand.NewPCG(seed, 93)), crashes)
	sameTime := func(a, b time.Duration) bool { return (a - b).Abs() < 500*time.Millisecond }
	sameCount := func(a, b int) bool { return a == b || crashes } // a crash may repeat a Step
	for _, id := range slices.Sorted(maps.Keys(want)) {
		o := want[id]
		if o.Result == "unfinished" {
			t.Errorf("%s in memory: got %+v, want a result", id, o)
		}
		if got := suspended[id]; got.Result != o.Result || !maps.Equal(got.Effects, o.Effects) || !maps.EqualFunc(got.Stopped, o.Stopped, sameTime) {
			t.Errorf("%s when suspended: got %+v, want %+v", id, got, o)
		}
		if got := disturbed[id]; got.Result != o.Result || !maps.EqualFunc(got.Effects, o.Effects, sameCount) {
			t.Errorf("%s with faults: got %+v, want %+v", id, got, o)
		}
	}
}

func playWithFaults(t *testing.T, p waitPlan, rnd *rand.Rand, crashes bool) (outcomes map[string]*waitOutcome) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		g, s, w := newWaitProgram(p), new(surroundings), newWorld(t, 0, nil)
		w.quick = true
		var types []persistence.Bindable
		for _, typ := range g.types() {
			types = append(types, surrounded{typ, s})
		}

		w.client = w.add(types...)
		other := w.add(types...)
		w.Place()
		moveTo := func(n *shardtest.Node) {
			if k := (placement.Key{Type: "order"}); w.Owner(k) != n {
				w.MoveNow(k, n)
			}
		}
		moveTo(other)
		outage := func() int64 {
			d := oneOf(rnd, 2*time.Second, 12*time.Second, 30*time.Second)
			return time.Now().Add(d).UnixNano()
		}
		faults := map[string]func(){
			"move":           func() { moveTo(oneOf(rnd, w.client, other)) },
			"hanging store":  func() { s.hangsUntil.Store(outage()) },
			"lost responses": func() { s.losesUntil.Store(outage()) },
		}
		if crashes {
			faults["crash"] = func() {
				dead := other
				other = w.add(types...)
				w.Kill(dead)
				dead.End()
			}
		}

		outcomes = g.play(t, p, w.client, func() {
			pause(t.Context(), backlogFrom+5*time.Second)
			var done []string
			for range 4 {
				level, fault := oneOf(rnd, admission.NoPressure, admission.Evicting, admission.Rejecting), oneOf(rnd, slices.Sorted(maps.Keys(faults))...)
				s.press(level)
				pause(t.Context(), time.Duration(rnd.IntN(15_000))*time.Millisecond)
				faults[fault]()
				done = append(done, fmt.Sprintf("%s at %v with pressure %d", fault, time.Since(g.began), level))
				if fault == "crash" && len(done) > 1 {
					delete(faults, fault) // three crashes would block a Step
				}
				pause(t.Context(), time.Until(time.Unix(0, max(s.hangsUntil.Load(), s.losesUntil.Load()))))
			}
			s.press(oneOf(rnd, admission.NoPressure, admission.Evicting))
			t.Logf("backlog of %d, faults %q", p.backlog, done)
		})
	})
	return outcomes
}

package inmemory

import (
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
)

// The survivor of two nodes keeps its states, its timers and the order of its calls, through multiple generations.
func TestSimulationOfTwoNodes(t *testing.T) {
	slowtest.Skip(t)
	simulatePair(t, 1)
}

func simulatePair(t *testing.T, runs uint64) {
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	first := fromEnvironment(t, "SEED", 1)
	for i := range fromEnvironment(t, "RUNS", runs) {
		p := generate(first + i)
		p.phases = []string{"pair", "pair", "update", "pair"}
		t.Run(fmt.Sprint("SEED=", p.seed), func(t *testing.T) {
			t.Logf("%+v", p)
			run(t, p, 2)
		})
	}
}

// failOneOfTwo kills a node. Its host may vanish with it, and the store may be unavailable for a while.
func (w *world) failOneOfTwo(nodes []*rig.Process) {
	i := w.draw(2)
	victim, survivor := nodes[i], nodes[1-i]
	w.oracle.expectFailure(victim, true)
	if w.draw(2) == 0 {
		w.rig.For(rig.CutOff("the host has vanished", []*rig.Place{victim.Place}, []*rig.Place{survivor.Place}), 10*time.Second)
	}
	if w.draw(4) == 0 {
		w.rig.For(rig.StoreDown(nil), time.Duration(w.draw(7000))*time.Millisecond)
	}
	w.rig.Kill(victim, true, time.Duration(w.draw(12000))*time.Millisecond)
}

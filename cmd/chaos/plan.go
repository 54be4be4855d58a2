package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/chaos"
	"github.com/holdfast-go/holdfast/chaos/nemesis"
)

// planFlags say what is done.
type planFlags struct {
	Scenario string  `default:"ci" help:"ci, planned, crash, network, refusals, every, problems (what the service must name), or kinds of faults with commas between, done in turn; or 'random' for --minutes of faults that overlap."`
	Seed     uint64  `default:"1" help:"Chooses times and victims."`
	Minutes  float64 `default:"5" help:"Length of a random run."`
	Every    float64 `default:"15" help:"About how many seconds are between two faults of a random run."`
	Kinds    string  `help:"Kinds that a random run chooses from, with commas between. Default: all that the target can do."`
	Repeat   int     `default:"1" help:"How often a scenario is done, one after the other."`
}

// scenarios by name.
func scenarios() map[string][]nemesis.Kind {
	return map[string][]nemesis.Kind{
		"ci":      {nemesis.RollAll, nemesis.KillLeader, nemesis.Kill, nemesis.CutZone, nemesis.Pause, nemesis.CutOneWay},
		"planned": {nemesis.RollAll, nemesis.RollOne, nemesis.StopOne, nemesis.ScaleOut},
		"crash":   {nemesis.Kill, nemesis.KillLeader, nemesis.KillTwo, nemesis.Pause, nemesis.PauseLeader, nemesis.KillAll},
		"network": {nemesis.CutZone, nemesis.CutOneWay, nemesis.CutLeader, nemesis.Bridge, nemesis.Ring, nemesis.Flap, nemesis.Vanish},
		"refusals": {
			nemesis.RefuseBriefly, nemesis.RefuseBoth, nemesis.RefuseInbound, nemesis.RefuseOutbound, nemesis.RefuseJoining, nemesis.RefuseLeaving, nemesis.RefuseElection,
			nemesis.RefuseInTurn,
		},
	}
}

const (
	randomScenario = "random"
	everyScenario  = "every"
	// problemsScenario has one of each fault that the service must name.
	problemsScenario = "problems"
)

// plan of the flags; "every" and a random plan without kinds take what the target
// can do, or everything when there is no target.
func (p *planFlags) plan(t chaos.Target) (nemesis.Plan, error) {
	possible := func() []nemesis.Kind {
		if t != nil {
			return nemesis.Possible(t)
		}
		var all []nemesis.Kind
		for _, trait := range nemesis.Traits() {
			all = append(all, trait.Kind)
		}
		return all
	}
	if p.Repeat < 1 {
		return nemesis.Plan{}, fmt.Errorf("--repeat is %d: it must be at least 1", p.Repeat)
	}
	if p.Scenario == randomScenario {
		c := nemesis.Composition{Seed: p.Seed, Length: time.Duration(p.Minutes * float64(time.Minute)), Every: time.Duration(p.Every * float64(time.Second)), Kinds: kinds(p.Kinds)}
		if len(c.Kinds) == 0 {
			c.Kinds = possible()
		}
		return nemesis.Compose(c)
	}
	chosen, known := scenarios()[p.Scenario]
	switch {
	case p.Scenario == everyScenario:
		chosen = possible()
	case p.Scenario == problemsScenario:
		chosen = named(possible())
	case !known:
		chosen = kinds(p.Scenario)
	}
	plan, err := nemesis.Sequence(p.Seed, slices.Repeat(chosen, p.Repeat)...)
	if err != nil {
		return plan, fmt.Errorf("--scenario: %w: it must be %s, %s, %s, %s, or kinds of faults as 'chaos kinds' lists them", err, strings.Join(slices.Sorted(maps.Keys(scenarios())), ", "), everyScenario, problemsScenario, randomScenario)
	}
	return plan, nil
}

// named are the faults that the service names: of each row of their table those that are possible,
// in one way each. Last comes what an operator does on any day, of which it must say nothing.
func named(possible []nemesis.Kind) []nemesis.Kind {
	var all []nemesis.Kind
	for _, n := range nemesis.Namings() {
		for _, k := range n.Causes {
			if slices.Contains(possible, k) {
				all = append(all, k)
				break
			}
		}
	}
	return append(all, nemesis.StopOne, nemesis.RollOne)
}

func kinds(list string) []nemesis.Kind {
	var all []nemesis.Kind
	for k := range strings.SplitSeq(list, ",") {
		if k = strings.TrimSpace(k); k != "" {
			all = append(all, nemesis.Kind(k))
		}
	}
	return all
}

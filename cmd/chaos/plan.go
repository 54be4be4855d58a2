package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
)

// planFlags say what is done.
type planFlags struct {
	Scenario string  `default:"ci" help:"ci, planned, crash, network, refusals, every, problems (faults that the service must report), a comma-separated list of fault kinds to run in order, or 'random' for --minutes of overlapping faults."`
	Seed     uint64  `default:"1" help:"Random seed for the times and victims of faults."`
	Minutes  float64 `default:"5" help:"Length of a random run."`
	Every    float64 `default:"15" help:"Approximate interval between the faults of a random run, in seconds."`
	Kinds    string  `help:"Comma-separated fault kinds for a random run. Default: all that the target supports."`
	Repeat   int     `default:"1" help:"Number of times to run the scenario."`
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

// buildPlan returns the plan of the flags, or an error if the target cannot perform it. The target may be nil.
func (r *runCmd) buildPlan(t chaos.Target) (nemesis.Plan, error) {
	var omitted []nemesis.Kind
	if r.Target == "ecs" {
		omitted = []nemesis.Kind{nemesis.Flap, nemesis.Ring} // the templates start too few tasks for a ring
	}
	if r.Scenario == randomScenario {
		omitted = append(omitted, nemesis.BlockLogs) // its check cannot attribute exits while faults overlap
	}

	plan, err := r.plan(t, omitted)
	if r.Target != "ecs" {
		// These are removed from the finished plan, so that a seed's other faults do not depend on the number of tasks.
		listed := parseKinds(r.Scenario + "," + r.Kinds)
		plan.Faults = slices.DeleteFunc(plan.Faults, func(f nemesis.Fault) bool {
			return slices.Contains(r.VPC.listIneffectiveKinds(), f.Kind) && !slices.Contains(listed, f.Kind)
		})
	}

	if err == nil && t != nil {
		err = plan.Check(t)
	}
	if err == nil && r.Target == "ecs" {
		err = fitPlanToECS(&plan)
	}
	return plan, err
}

// plan of the flags; "every" and a random plan without kinds take what the target
// can do, or everything when there is no target. The omitted kinds are used only if the flags list them.
func (p *planFlags) plan(t chaos.Target, omitted []nemesis.Kind) (nemesis.Plan, error) {
	isOmitted := func(k nemesis.Kind) bool { return slices.Contains(omitted, k) }
	possible := func() []nemesis.Kind {
		if t != nil {
			return slices.DeleteFunc(nemesis.Possible(t), isOmitted)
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
		c := nemesis.Composition{Seed: p.Seed, Length: time.Duration(p.Minutes * float64(time.Minute)), Every: time.Duration(p.Every * float64(time.Second)), Kinds: parseKinds(p.Kinds)}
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
		chosen = reportedKinds(possible())
	case !known:
		chosen = parseKinds(p.Scenario)
	default:
		chosen = slices.DeleteFunc(chosen, isOmitted)
	}

	plan, err := nemesis.Sequence(p.Seed, slices.Repeat(chosen, p.Repeat)...)
	if err != nil {
		return plan, fmt.Errorf("--scenario: %w: it must be %s, %s, %s, %s, or kinds of faults as 'chaos kinds' lists them", err, strings.Join(slices.Sorted(maps.Keys(scenarios())), ", "), everyScenario, problemsScenario, randomScenario)
	}
	return plan, nil
}

// reportedKinds returns the faults that the service must report: the first possible cause in each row of
// nemesis.Namings. It appends routine admin operations, which the service must not report.
func reportedKinds(possible []nemesis.Kind) []nemesis.Kind {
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

func parseKinds(list string) []nemesis.Kind {
	var all []nemesis.Kind
	for k := range strings.SplitSeq(list, ",") {
		k = strings.TrimSpace(k)
		if k != "" {
			all = append(all, nemesis.Kind(k))
		}
	}
	return all
}

package nemesis

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
)

// ErrNobody is returned if no current task is a suitable victim for a fault.
var ErrNobody = errors.New("nemesis: no task is a suitable victim")

// choice is what a fault is done to; a pure function of tasks and draw.
type choice struct {
	tasks []string
	ways  []chaos.Way
	zone  string
}

// listBystanders returns the running tasks that are not victims.
func (c choice) listBystanders(tasks []chaos.Task) (ids []string) {
	for _, t := range tasks {
		if t.State == chaos.Running && !slices.Contains(c.tasks, t.ID) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// chooseVictims selects the tasks and links that a fault affects. The result depends only on its arguments, and not
// on the order of tasks.
func chooseVictims(k Kind, draw uint64, tasks []chaos.Task) (choice, error) {
	random := rand.New(rand.NewPCG(draw, 0))
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t chaos.Task) bool { return t.State != chaos.Running })
	slices.SortFunc(tasks, func(a, b chaos.Task) int { return cmp.Compare(a.ID, b.ID) })
	if len(tasks) == 0 {
		return choice{}, ErrNobody
	}

	ids, leader := []string{}, ""
	for _, t := range tasks {
		ids = append(ids, t.ID)
		if t.Leader {
			leader = t.ID
		}
	}

	except := func(some ...string) []string {
		return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(some, id) })
	}
	one := ids[random.IntN(len(ids))]
	mixed := slices.Clone(ids)
	random.Shuffle(len(mixed), func(i, j int) { mixed[i], mixed[j] = mixed[j], mixed[i] })

	switch k {
	case Kill, Pause, BlockLogs:
		if others := except(leader); len(others) > 0 {
			one = others[random.IntN(len(others))]
		}
		return choice{tasks: []string{one}}, nil
	case KillLeader, PauseLeader, CutLeader:
		if leader == "" {
			return choice{}, ErrNobody
		}
		return choice{tasks: []string{leader}, ways: chaos.BothWays([]string{leader}, except(leader))}, nil
	case KillTwo:
		return choice{tasks: mixed[:min(2, len(mixed))]}, nil
	case KillHalf:
		return choice{tasks: mixed[:(len(mixed)+1)/2]}, nil
	case KillMost:
		return choice{tasks: mixed[:max(1, len(mixed)-1)]}, nil
	case KillAll, PauseAll, LoseAll:
		return choice{tasks: ids}, nil
	case CutZone, SlowLink, LossyLink:
		zone := tasks[random.IntN(len(tasks))].Zone
		var inside []string
		for _, t := range tasks {
			if t.Zone == zone {
				inside = append(inside, t.ID)
			}
		}
		return choice{tasks: inside, zone: zone, ways: chaos.BothWays(inside, except(inside...))}, nil
	case CutZones:
		var ways []chaos.Way
		for _, from := range tasks {
			for _, to := range tasks {
				if from.Zone != to.Zone {
					ways = append(ways, chaos.Way{From: from.ID, To: to.ID})
				}
			}
		}
		return choice{tasks: ids, ways: ways}, nil
	case CutOneWay:
		return choice{tasks: []string{one}, ways: chaos.OneWay([]string{one}, except(one))}, nil
	case RefuseInbound, RefuseOutbound, RefuseElection, RefuseInTurn:
		return refusedWithLeader(k, leader, except(leader), random)
	case Flap, RefuseBriefly, RefuseBoth, RefuseLeaving:
		return choice{tasks: []string{one}, ways: chaos.BothWays([]string{one}, except(one))}, nil
	case Bridge:
		half := (len(mixed) - 1) / 2
		return choice{tasks: mixed[:1], ways: chaos.BothWays(mixed[1:1+half], mixed[1+half:])}, nil
	case Ring:
		return choice{tasks: mixed, ways: ring(mixed)}, nil
	case StopOne, RefuseJoining, Vanish, LoseHost, ClockJump, ClockDrift, Freeze, Starve, Squeeze, DNSStale, ECSThrottled, SpotReclaim:
		return choice{tasks: []string{one}}, nil
	case StoreDown, StoreGone, StoreSlow, StoreMoved, Password, DiskFull, Certificate, HotEntity, Overload, Damaged, Partner, View, Crashing, Unready, Wrong, RollAll, RollOne, ScaleOut:
		return choice{}, nil
	}
	return choice{}, ErrNobody
}

// refusedWithLeader chooses the refused ways of a fault that involves the leader.
func refusedWithLeader(k Kind, leader string, others []string, random *rand.Rand) (choice, error) {
	if leader == "" || len(others) == 0 {
		return choice{}, ErrNobody
	}
	c := choice{tasks: []string{leader}}
	switch k { //nolint:exhaustive // the caller passes only four kinds
	case RefuseInbound:
		c.ways = chaos.OneWay(others, c.tasks)
	case RefuseOutbound:
		c.ways = chaos.OneWay(c.tasks, others)
	case RefuseInTurn:
		for _, other := range others {
			c.ways = append(c.ways, chaos.BothWays(c.tasks, []string{other})...)
		}
	default:
		random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
		c.ways = chaos.BothWays(others[:1], others[1:])
	}
	return c, nil
}

// ring leaves each task the ways to as many neighbours on either side as make a
// majority with itself, and cuts the others.
func ring(ids []string) []chaos.Way {
	n := len(ids)
	reach := n / 2 / 2 // on either side
	if n > 1 {
		reach = max(1, reach)
	}
	var ways []chaos.Way
	for i := range ids {
		for j := range ids {
			if far := min((j-i+n)%n, (i-j+n)%n); far > reach {
				ways = append(ways, chaos.Way{From: ids[i], To: ids[j]})
			}
		}
	}
	return ways
}

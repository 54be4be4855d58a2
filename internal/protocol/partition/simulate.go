package partition

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sbr"
)

// Cluster describes a cluster on raft before a partition.
type Cluster struct {
	// Members in any order.
	Members []sbr.Member
	// Voters of raft, all of them members.
	Voters []member.NodeID
	// Leader is the current leader, "" when unknown.
	Leader member.NodeID
	// Store means that there is a claim row on which a generation can be claimed,
	// and that every side reaches it.
	Store bool
	// AllowLossy lets a side with fewer than half of the voters claim, see [sbr.Side].
	AllowLossy bool
	// Timing of the cluster. Events whose time is 0 are left out.
	Timing Timing
}

// Timing has the times of a simulation. All are counted from the moment when the links
// break or the processes die.
type Timing struct {
	// Election is how long the voters of a side usually take at most to elect a leader.
	Election time.Duration
	// SessionEnds is when nodes without a leader stop executing.
	SessionEnds time.Duration
	// ShardsMove is when a leader reassigns the shards of members that are silent but
	// not proved dead.
	ShardsMove time.Duration
	// Downed is when it downs them.
	Downed time.Duration
	// Hopeless is when voters stop that know from proofs of death that no quorum is
	// left. Other nodes notice after half of their session.
	Hopeless time.Duration
	// GiveUp is when other nodes without a session stop.
	GiveUp time.Duration
	// Patience is how long a new node waits for voters of the old generation that are
	// not proved dead; 0 means forever.
	Patience time.Duration
	// Lease is when the lease on the claim expires if no leader renews it. Sides that
	// AllowLossy lets claim wait for that; 0 means that there is no lease.
	Lease time.Duration
}

// Fate is the result of a side.
type Fate uint8

const (
	// Stops means that its nodes stop and are replaced.
	Stops Fate = 1 + iota
	// GoesOn means that it keeps running and takes over the shards of the others.
	GoesOn
	// Contends means that it claims the next generation, and keeps running if it wins.
	Contends
)

// String returns "stops", "goes-on" or "contends".
func (f Fate) String() string {
	switch f {
	case Stops:
		return "stops"
	case GoesOn:
		return "goes-on"
	case Contends:
		return "contends"
	}
	return fmt.Sprintf("fate(%d)", uint8(f))
}

// Event is something that happens to a side.
type Event struct {
	// At is the time since the start of the partition. Events may happen a little
	// later. Events that depend on silence never happen earlier.
	At   time.Duration
	What string
}

// Outcome is the simulation's result for one side.
type Outcome struct {
	// Name is the side in the partition's expression.
	Name string
	// Members of the side in address order.
	Members []sbr.Member
	// Voters among them.
	Voters int
	// Quorum means that they are more than half of all voters.
	Quorum bool
	// Judgement of the side. AfterAbdication means that it was made after the side with
	// the quorum had left the generation to another one, AfterLease that it was made
	// after the lease on the claim had expired.
	Judgement                   sbr.Judgement
	AfterAbdication, AfterLease bool
	// Fate follows from the judgement and the cluster's settings.
	Fate Fate
	// Events in chronological order.
	Events []Event
}

// Simulation is the result of [Simulate].
type Simulation struct {
	// Strategy with its parameters.
	Strategy string
	// Voters of the cluster, on all sides.
	Voters int
	// Outcomes of the sides that are alive, in the order of the partition.
	Outcomes []Outcome
	// Dead and Gone are the members that have died with and without proof. Down are
	// those that were down before. They are on no side.
	Dead, Gone, Down []sbr.Member
	// Survivors is how many sides survive in the end: 0 or 1. Of several that contend,
	// one wins.
	Survivors int
	// Conclusion summarizes what happens to the cluster.
	Conclusion string
}

// Survivor returns the outcome of the side that certainly survives, nil when there is
// none or when several contend.
func (s *Simulation) Survivor() *Outcome {
	if s.Survivors == 0 {
		return nil
	}
	var found *Outcome
	for i := range s.Outcomes {
		if s.Outcomes[i].Fate == Stops {
			continue
		}
		if found != nil {
			return nil
		}
		found = &s.Outcomes[i]
	}
	return found
}

// errMoreThanOne would mean a bug in Judge.
var errMoreThanOne = errors.New("more than one side would keep running by its own judgement: this is a bug, please report it with the members and the partition")

// Simulate predicts what each side of a partition does, using the same judgement as the
// nodes. It assumes that the partition is clean (the members of a side reach each other
// and no others, from one moment on), that the voters' logs are equally long, and that
// every side reaches the claim row.
//
// A nil strategy is KeepMajority. Errors in the partition are *Error; others name the
// invalid field of the cluster.
func Simulate(s sbr.Strategy, c Cluster, p Partition) (Simulation, error) {
	if s == nil {
		s = sbr.KeepMajority{}
	}
	if err := errors.Join(s.Validate(), c.validate()); err != nil {
		return Simulation{}, err
	}

	sides, err := p.assignSides(c.Members)
	if err != nil {
		return Simulation{}, err
	}

	known := newDirectory(c.Members)
	sim := Simulation{Strategy: sbr.Describe(s), Voters: len(c.Voters), Down: known.down}
	var dead []member.NodeID
	for _, side := range sides {
		switch side.condition {
		case Dead:
			sim.Dead = append(sim.Dead, side.members...)
			dead = append(dead, ids(side.members)...)
		case Gone:
			sim.Gone = append(sim.Gone, side.members...)
		case Alive:
			sim.Outcomes = append(sim.Outcomes, Outcome{Name: side.name, Members: side.members})
		}
	}

	votes := make(map[member.NodeID]bool, len(c.Voters))
	for _, id := range c.Voters {
		votes[id] = true
	}
	judge := func(o *Outcome, abdicated, lapsed bool) {
		in := sbr.Side{
			Members: known.present, Voters: c.Voters, Here: ids(o.Members), Dead: dead,
			Store: c.Store, AllowLossy: c.AllowLossy, Abdicated: abdicated, Lapsed: lapsed,
		}
		o.Voters = 0
		for _, id := range in.Here {
			if votes[id] {
				o.Voters++
			}
		}
		o.Quorum = 2*o.Voters > len(c.Voters)
		in.Quorum = o.Quorum
		o.Judgement, o.AfterAbdication, o.AfterLease = sbr.Judge(s, in), abdicated, lapsed
	}

	abdicated := -1
	for i := range sim.Outcomes {
		judge(&sim.Outcomes[i], false, false)
		if sim.Outcomes[i].Judgement.Abdicate {
			abdicated = i
		}
	}

	// An abdication is visible in the claim row, and can change the verdicts of the other sides.
	if abdicated >= 0 {
		for i := range sim.Outcomes {
			if i != abdicated {
				judge(&sim.Outcomes[i], true, false)
			}
		}
	}

	// If no side survives, no leader renews the lease. Sides that deferred to a possible quorum then judge again.
	survives := func(o Outcome) bool { return o.Judgement.Verdict != sbr.Stop }
	if c.Store && c.AllowLossy && c.Timing.Lease > 0 && !slices.ContainsFunc(sim.Outcomes, survives) {
		for i := range sim.Outcomes {
			if sim.Outcomes[i].Judgement.Reason.Rule == sbr.RuleOtherQuorum {
				judge(&sim.Outcomes[i], false, true)
			}
		}
	}
	return sim, sim.conclude(c)
}

func (c Cluster) validate() error {
	var errs []error
	known := make(map[member.NodeID]bool, len(c.Members))
	for _, m := range c.Members {
		if known[m.ID] {
			errs = append(errs, fmt.Errorf("member %s is listed twice: give each its own id", m.ID))
		}
		known[m.ID] = true
	}

	if len(c.Members) == 0 {
		errs = append(errs, errors.New("there are no members: the node is in no cluster"))
	}
	if len(c.Voters) == 0 && len(c.Members) > 0 {
		errs = append(errs, errors.New("there are no voters: name at least one"))
	}

	voting := make(map[member.NodeID]bool, len(c.Voters))
	for _, id := range c.Voters {
		switch {
		case !known[id]:
			errs = append(errs, fmt.Errorf("voter %s is not a member: name voters that are members", id))
		case voting[id]:
			errs = append(errs, fmt.Errorf("voter %s is listed twice: name each once", id))
		}
		voting[id] = true
	}
	return errors.Join(errs...)
}

func ids(members []sbr.Member) []member.NodeID {
	out := make([]member.NodeID, len(members))
	for i, m := range members {
		out[i] = m.ID
	}
	return out
}

// conclude sets the fates, the events and the conclusion.
func (s *Simulation) conclude(c Cluster) error {
	var contenders []*Outcome
	var survivor *Outcome
	for i := range s.Outcomes {
		o := &s.Outcomes[i]
		o.Fate = Stops
		switch o.Judgement.Verdict {
		case sbr.Continue:
			if survivor != nil {
				return errMoreThanOne
			}
			o.Fate, survivor = GoesOn, o
		case sbr.MayForce:
			o.Fate = Contends
			contenders = append(contenders, o)
		case sbr.Stop:
		}
	}

	// Multiple contenders are safe only with a store, which lets just one of them win.
	if (survivor != nil && len(contenders) > 0) || (!c.Store && len(contenders) > 1) {
		return errMoreThanOne
	}
	if survivor != nil || len(contenders) > 0 {
		s.Survivors = 1
	}

	for i := range s.Outcomes {
		s.Outcomes[i].Events = s.events(c, &s.Outcomes[i])
	}

	switch {
	case survivor != nil && survivor.Judgement.Reason.Rule == sbr.RuleReachable:
		s.Conclusion = "all members reach each other: nothing happens"
	case survivor != nil:
		s.Conclusion = fmt.Sprintf("%s keeps running with %d of %d voters", survivor.Name, survivor.Voters, s.Voters)
		if len(s.Outcomes) > 1 {
			s.Conclusion += "; all others stop, and are replaced if the partition lasts"
		}
	case len(contenders) > 0:
		s.Conclusion = describeContention(contenders, c.Store)
	default:
		s.Conclusion = "no side keeps running: all nodes stop, and their replacements form a new cluster when the old voters are proved dead"
		if c.Timing.Patience > 0 {
			s.Conclusion += fmt.Sprintf(" or have been silent for %v", c.Timing.Patience)
		}
	}
	return nil
}

func describeContention(contenders []*Outcome, store bool) string {
	if len(contenders) == 1 {
		how := "claims the next generation and keeps running"
		if !store {
			how = "keeps running without a store"
		}
		return contenders[0].Name + " " + how + "; all others stop"
	}

	var names []string
	first := contenders[0]
	for _, o := range contenders {
		names = append(names, o.Name)
		if o.Judgement.After < first.Judgement.After {
			first = o
		}
	}

	text := fmt.Sprintf("%s claim the next generation on the same row: one wins and keeps running, the others stop with exit code 17", strings.Join(names, " and "))
	if slices.ContainsFunc(contenders, func(o *Outcome) bool { return o.Judgement.After > first.Judgement.After }) {
		text += "; " + first.Name + " tries first"
	}
	return text
}

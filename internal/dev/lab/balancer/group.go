package balancer

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// State of a target, as the API calls it.
type State string

// States of a target.
const (
	Initial           State = "initial"
	Healthy           State = "healthy"
	Unhealthy         State = "unhealthy"
	UnhealthyDraining State = "unhealthy.draining"
	Draining          State = "draining"
	Unused            State = "unused"
)

// Propagation is how long after a change of a target's state new flows follow.
type Propagation struct {
	// Healthy is from healthy to the first flow.
	Healthy time.Duration
	// Unhealthy is from unhealthy to the last new flow, Deregistered from the
	// deregistration.
	Unhealthy, Deregistered time.Duration
}

// Measured is what users of NLBs have measured.
func Measured() Propagation {
	return Propagation{Healthy: 30 * time.Second, Unhealthy: 30 * time.Second, Deregistered: 2 * time.Minute}
}

// Settings of a target group and its balancer.
type Settings struct {
	// HealthyThreshold and UnhealthyThreshold are checks in a row.
	HealthyThreshold, UnhealthyThreshold int
	// DeregistrationDelay is how long a deregistered target keeps its flows, which
	// are then reset when TerminateDeregistered says so.
	DeregistrationDelay   time.Duration
	TerminateDeregistered bool
	// TerminateUnhealthy resets the flows of an unhealthy target; else it is
	// unhealthy.draining for UnhealthyDraining.
	TerminateUnhealthy bool
	UnhealthyDraining  time.Duration
	// CrossZone: each node chooses, and checks, targets of all zones.
	CrossZone bool
	// Zones have one node each, and count from 1.
	Zones       int
	Propagation Propagation
}

// Validate reports all that is wrong.
func (s Settings) Validate() error {
	var errs []error
	bad := func(field string, got any, remedy string) {
		errs = append(errs, fmt.Errorf("balancer: Settings.%s is %v: %s", field, got, remedy))
	}
	for field, n := range map[string]int{"HealthyThreshold": s.HealthyThreshold, "UnhealthyThreshold": s.UnhealthyThreshold, "Zones": s.Zones} {
		if n < 1 {
			bad(field, n, "it must be at least 1")
		}
	}

	for field, d := range map[string]time.Duration{
		"DeregistrationDelay": s.DeregistrationDelay, "UnhealthyDraining": s.UnhealthyDraining, "Propagation.Healthy": s.Propagation.Healthy,
		"Propagation.Unhealthy": s.Propagation.Unhealthy, "Propagation.Deregistered": s.Propagation.Deregistered,
	} {
		if d < 0 {
			bad(field, d, "it must not be negative")
		}
	}
	return errors.Join(errs...)
}

// verdict of one checker about one target.
type verdict struct {
	passed, failed int // in a row
	state          State
}

// target is one registered address.
type target struct {
	id   string
	addr netip.Addr
	zone int

	state    State
	since    time.Time
	checkers []verdict // by zone, from 0
	// routed targets get new flows; wants is what it should be, from turn on.
	routed, wants bool
	turn          time.Time
}

// Target is what a group tells of one.
type Target struct {
	ID    string     `json:"id"`
	Addr  netip.Addr `json:"addr"`
	Zone  int        `json:"zone"`
	State State      `json:"state"`
	// Routed: it gets new flows.
	Routed bool `json:"routed"`
}

// Group is a target group.
type Group struct {
	cfg     Settings
	targets []*target
	// gone are addresses of targets that are unused, whose flows are reset.
	gone []netip.Addr
}

// maxGone bounds how many addresses of targets that are gone are remembered.
const maxGone = 1000

// New makes an empty group.
func New(cfg Settings) (*Group, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Group{cfg: cfg}, nil
}

func (g *Group) find(id string) *target {
	if i := slices.IndexFunc(g.targets, func(t *target) bool { return t.id == id }); i >= 0 {
		return g.targets[i]
	}
	return nil
}

// Register adds a target. Zone counts from 1.
func (g *Group) Register(now time.Time, id string, addr netip.Addr, zone int) {
	if g.find(id) != nil {
		return
	}
	t := &target{id: id, addr: addr, zone: zone, state: Initial, since: now, checkers: make([]verdict, g.cfg.Zones)}
	for i := range t.checkers {
		t.checkers[i].state = Initial
	}
	g.gone = slices.DeleteFunc(g.gone, func(a netip.Addr) bool { return a == addr })
	g.targets = append(g.targets, t)
	slices.SortFunc(g.targets, func(a, b *target) int { return cmp.Compare(a.id, b.id) })
}

// Deregister begins the draining of a target.
func (g *Group) Deregister(now time.Time, id string) {
	if t := g.find(id); t != nil && t.state != Draining && t.state != Unused {
		g.setState(now, t, Draining)
	}
}

// setState changes a target's state and schedules the corresponding routing change for new flows.
func (g *Group) setState(now time.Time, t *target, s State) {
	if t.state == s {
		return
	}
	t.state, t.since = s, now
	p := g.cfg.Propagation
	switch s {
	case Healthy:
		g.scheduleRouting(now, t, true, p.Healthy)
	case Unhealthy, UnhealthyDraining, Initial:
		g.scheduleRouting(now, t, false, p.Unhealthy)
	case Draining, Unused:
		g.scheduleRouting(now, t, false, p.Deregistered)
	}
}

// scheduleRouting makes the target start or stop receiving new flows after a delay.
func (g *Group) scheduleRouting(now time.Time, t *target, routed bool, after time.Duration) {
	if t.wants != routed {
		t.wants, t.turn = routed, now.Add(after)
	}
}

// isChecker reports whether the node of a zone checks a target.
func (g *Group) isChecker(zone int, t *target) bool { return g.cfg.CrossZone || zone == t.zone }

// Checked notes the result of a check by the node of a zone.
func (g *Group) Checked(now time.Time, zone int, id string, passed bool) {
	t := g.find(id)
	if t == nil || t.state == Draining || t.state == Unused || !g.isChecker(zone, t) {
		return
	}
	v := &t.checkers[zone-1]
	if passed {
		v.passed, v.failed = v.passed+1, 0
	} else {
		v.passed, v.failed = 0, v.failed+1
	}

	switch {
	case v.passed >= g.cfg.HealthyThreshold:
		v.state = Healthy
	case v.failed >= g.cfg.UnhealthyThreshold:
		v.state = Unhealthy
	}
	g.updateState(now, t)
}

// updateState sets a target's state to the one that a majority of its checkers observe.
func (g *Group) updateState(now time.Time, t *target) {
	count := map[State]int{}
	all := 0
	for i, v := range t.checkers {
		if g.isChecker(i+1, t) {
			all++
			count[v.state]++
		}
	}

	switch {
	case 2*count[Healthy] > all:
		g.setState(now, t, Healthy)
	case 2*count[Unhealthy] <= all || t.state == Unhealthy || t.state == UnhealthyDraining:
	case t.state == Healthy && !g.cfg.TerminateUnhealthy && g.cfg.UnhealthyDraining > 0:
		g.setState(now, t, UnhealthyDraining)
	default:
		g.setState(now, t, Unhealthy)
	}
}

// Advance does what is due.
func (g *Group) Advance(now time.Time) {
	for _, t := range g.targets {
		if t.routed != t.wants && !now.Before(t.turn) {
			t.routed = t.wants
		}
		switch {
		case t.state == UnhealthyDraining && !now.Before(t.since.Add(g.cfg.UnhealthyDraining)):
			g.setState(now, t, Unhealthy)
		case t.state == Draining && !now.Before(t.since.Add(g.cfg.DeregistrationDelay)):
			t.state, t.since = Unused, now
		}
	}

	g.targets = slices.DeleteFunc(g.targets, func(t *target) bool {
		over := t.state == Unused && !t.routed
		if over && g.cfg.TerminateDeregistered {
			g.resetFlows(t.addr)
		}
		return over
	})
}

// resetFlows has the flows of an address reset from now on.
func (g *Group) resetFlows(addr netip.Addr) {
	if !slices.Contains(g.gone, addr) {
		g.gone = append(g.gone, addr)
		g.gone = g.gone[max(0, len(g.gone)-maxGone):]
	}
}

// Ended says that the task of an address is gone for good: what its clients still
// send to it is answered with a reset once the target is no longer in the group.
func (g *Group) Ended(addr netip.Addr) { g.resetFlows(addr) }

// State of a target: Unused when it is not in the group.
func (g *Group) State(id string) State {
	if t := g.find(id); t != nil {
		return t.state
	}
	return Unused
}

// Targets of the group, by id.
func (g *Group) Targets() []Target {
	var all []Target
	for _, t := range g.targets {
		all = append(all, Target{ID: t.id, Addr: t.addr, Zone: t.zone, State: t.state, Routed: t.routed})
	}
	return all
}

package protocol

import (
	"errors"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
)

// suspectAfterError starts checking whether n is dead, if err suggests that it is.
func (p *proc) suspectAfterError(n member.Node, err error) {
	if deathHint(err) {
		p.suspect(n)
	}
}

// suspect has a member probed that may have died.
func (p *proc) suspect(n member.Node) { p.detector.step(machine.Suspect{Node: n}) }

// onBroken reports that a connection with a node broke.
func (p *proc) onBroken(n member.Node) {
	if p.w.bug.BreakUnnoticed {
		p.suspect(n)
		return
	}
	p.detector.step(machine.Broken{Node: n})
}

// askWitness asks a member whether it is refused by another one, too.
func (p *proc) askWitness(e machine.AskWitness, done func(confirms bool)) {
	p.ask(e.To, p.gen, kindWitness, 2*probeTimeout, func(q *proc, reply func(any)) {
		q.probe(e.About, probeTimeout, func(x machine.Evidence) { reply(q.detector.m.Confirms(e.About.ID, x)) })
	}, func(v any, err error) {
		confirms, _ := v.(bool)
		done(confirms || (err != nil && p.w.bug.AbsentWitnessAgrees))
	})
}

// deathHint reports whether err says that the process meant is not there any more.
func deathHint(err error) bool {
	return err != nil && (errors.Is(err, errRefused) || errors.Is(err, errAnother))
}

// onContact reports a message from a node to the failure detector.
func (p *proc) onContact(id member.NodeID) {
	if p.detector.m.IsDead(id) {
		p.detector.step(machine.Heard{ID: id})
	}
}

// askPlatform reports which of the nodes have stopped. Like the kubelet, the platform knows nothing
// about hosts that have vanished.
func (p *proc) askPlatform(nodes []member.Node, done func(stopped []member.Node)) {
	w := p.w
	if !w.platform || len(nodes) == 0 {
		done(nil)
		return
	}
	stopped := slices.DeleteFunc(slices.Clone(nodes), func(n member.Node) bool { return w.proc(n.ID) != nil || w.hostAt(n.Addr).gone })
	p.after(w.between(ms, 100*ms), func() { done(stopped) })
}

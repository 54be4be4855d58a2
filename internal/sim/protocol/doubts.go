package protocol

import (
	"errors"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
)

// hint makes the node look whether another is dead.
func (p *proc) hint(n member.Node, err error) {
	if deathHint(err) {
		p.suspect(n)
	}
}

// suspect has a member probed that may have died.
func (p *proc) suspect(n member.Node) { p.doubts.step(machine.Suspect{Node: n}) }

// deathHint reports whether err says that the process meant is not there any more.
func deathHint(err error) bool {
	return err != nil && (errors.Is(err, errRefused) || errors.Is(err, errAnother))
}

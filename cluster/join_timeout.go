package cluster

import (
	"fmt"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// moveTimeoutSetting is the name of Config.MoveTimeout in a join request.
const moveTimeoutSetting = "move timeout"

// moveTimeoutRefusal returns why a node must not join with its move timeout, or nil if it may. A leader of release 10
// applies its own timeout to all members, so the timeouts may differ only if no node runs that release.
func (l *leadership) moveTimeoutRefusal(req wire.JoinRequest) (refused *RefusedError) {
	joiner, own := req.Settings[moveTimeoutSetting], l.c.cfg.MoveTimeout.String()
	refuse := func(cluster string, permanent bool) {
		refused = &RefusedError{Permanent: permanent, Reason: fmt.Sprintf(
			"%s is %s here and %s in the cluster: Handoff can change only if all nodes run release 11 or later", moveTimeoutSetting, joiner, cluster)}
	}
	if !req.MixedMoveTimeouts && joiner != own {
		refuse(own, true)
		return refused
	}

	l.read(func(f *protocol.Facts) {
		for _, m := range f.Table.Members() {
			timeout, known := l.machine.MoveTimeoutOf(m.ID)
			stays := m.Status == member.Joining || m.Status == member.Up
			switch {
			case m.Status == member.Down || m.Addr == req.Member.Addr: // the joiner replaces a member with its address
			case refused != nil && refused.Permanent:
			case timeout == 0 && joiner != own:
				refuse(own, known && stays)
			case timeout != 0 && joiner != timeout.String() && !req.MixedMoveTimeouts:
				refuse(timeout.String(), stays)
			}
		}
	})
	return refused
}

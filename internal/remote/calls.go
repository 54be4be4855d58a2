package remote

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// keptIdle is how long a lane of AskAddr is kept for the next ask.
const keptIdle = 5 * time.Second

// keptLane is the lane of an AskAddr, kept for the next one. Nodes in trouble ask each
// other many times a second, and a new connection for each ask would cost more than
// everything else they do.
type keptLane struct {
	lane *lane
	idle *time.Timer
}

// AskAddr sends a request to whichever node is listening at addr, and waits for the
// reply. Unlike [Endpoint.Ask], it works even if that node belongs to a different
// generation of the cluster. Nodes of different generations use it to find each other.
func (e *Endpoint) AskAddr(ctx context.Context, addr string, s Service, payload []byte) ([]byte, error) {
	if l := e.popKept(addr); l != nil {
		reply, err := l.out.Ask(ctx, s, payload)
		e.keepLane(addr, l, err)
		if !isNotSent(err) || ctx.Err() != nil {
			return reply, err
		} // else another node may run there now
	}

	to, err := e.ProbeAddr(ctx, addr)
	if err != nil {
		return nil, &Error{Code: CodeNotSent, Text: err.Error(), Err: err}
	}
	// The address that the node itself names may not be reachable from here.
	l := newLane(e, member.Node{ID: to.ID, Addr: addr}, Control, purposeAsk)
	l.Connect()
	reply, err := l.out.Ask(ctx, s, payload)
	e.keepLane(addr, l, err)
	return reply, err
}

// isNotSent reports whether an ask failed before it left this node.
func isNotSent(err error) bool {
	failed, ok := errors.AsType[*Error](err)
	return (ok && failed.Code == CodeNotSent) || errors.Is(err, ErrClosed)
}

// popKept returns the lane that is kept for an address and hands it over to the caller. It returns nil when
// there is none or it has closed.
func (e *Endpoint) popKept(addr string) *lane {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.kept[addr]
	if c == nil {
		return nil
	}
	delete(e.kept, addr)
	c.idle.Stop()
	if c.lane.done.Err() != nil {
		return nil
	}
	return c.lane
}

// keepLane keeps a lane for the next ask, unless its ask has failed or another lane is
// kept.
func (e *Endpoint) keepLane(addr string, l *lane, failed error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if failed != nil || e.kept[addr] != nil || e.closing.Load() {
		l.close("the ask is over")
		return
	}

	c := &keptLane{lane: l}
	c.idle = time.AfterFunc(keptIdle, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.kept[addr] == c {
			delete(e.kept, addr)
			l.close("nothing was asked any more")
		}
	})
	e.kept[addr] = c
}

// closeKept closes all kept lanes.
func (e *Endpoint) closeKept() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for addr, c := range e.kept {
		c.idle.Stop()
		c.lane.close("the ask is over")
		delete(e.kept, addr)
	}
}

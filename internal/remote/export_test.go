package remote

import (
	"maps"
	"net"
	"slices"
)

// Kill makes the endpoint look like a killed process to others: nothing listens any
// more, and all connections end abruptly.
func (e *Endpoint) Kill() {
	e.closing.Store(true)
	e.mu.Lock()
	accepted := slices.Collect(maps.Keys(e.accepted))
	links := slices.Collect(maps.Keys(e.links))
	lanes := slices.Collect(maps.Values(e.lanes))
	e.mu.Unlock()

	_ = e.listener.Close()
	for _, c := range accepted {
		if tcp, ok := c.raw.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
		}
		_ = c.raw.Close()
	}

	for _, l := range links {
		l.close()
	}
	for _, l := range lanes {
		l.close("killed")
	}
}

// Idle simulates the idle time after which a lane of AskAddr is closed.
func (e *Endpoint) Idle(addr string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.kept[addr].idle.Reset(0)
}

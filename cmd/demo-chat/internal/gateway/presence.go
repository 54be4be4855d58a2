package gateway

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/protocol"
)

const (
	// heartbeat is the time between two announcements of a hub.
	heartbeat = 5 * time.Second
	// silence is the time after which a silent node's members are removed.
	silence = 3 * heartbeat
	// linger is how long a person who left is still shown.
	linger = 3 * time.Second
	// askEvery is the minimum interval between requests for a node's full member list.
	askEvery = time.Second
)

// here announces a hub's members to the hubs on other nodes.
type here struct {
	// Node is the sender.
	Node string `json:"node"`
	// Ask requests the full member list from a node, or from all nodes if it is "*".
	Ask string `json:"ask,omitempty"`
	// Members holds the changes between versions From and Version, or the whole list if Full is set.
	From    uint64            `json:"from,omitempty"`
	Version uint64            `json:"version,omitempty"`
	Full    bool              `json:"full,omitempty"`
	Members []protocol.Member `json:"members,omitempty"`
}

// presence is one hub's view of a room's members. It has no clock and no lock.
type presence struct {
	self string
	// local counts this node's devices by name. The next fields track the announced version and the changes since
	// then.
	local    map[string]int
	version  uint64
	told     bool
	unsent   map[string]struct{}
	sendFull bool
	beat     time.Time
	ask      map[string]bool // nodes to ask
	asked    map[string]time.Time
	remote   map[string]*elsewhere
	// total counts the devices on all nodes by name, and shown holds the counts last sent to clients. dirty holds
	// the names for which they may differ.
	total, shown map[string]int
	dirty        map[string]struct{}
	left         map[string]time.Time
}

// elsewhere is the state that another node has announced.
type elsewhere struct {
	version uint64
	heard   time.Time
	names   map[string]int
}

// newPresence returns an empty presence. version must exceed all versions that this node has used before.
func newPresence(self string, version uint64) *presence {
	return &presence{
		self: self, version: version, local: map[string]int{}, unsent: map[string]struct{}{}, ask: map[string]bool{"*": true}, asked: map[string]time.Time{},
		remote: map[string]*elsewhere{}, total: map[string]int{}, shown: map[string]int{}, dirty: map[string]struct{}{}, left: map[string]time.Time{},
	}
}

// adjustDevices adjusts the number of devices that a name has on this node.
func (p *presence) adjustDevices(name string, by int) {
	add(p.local, name, by)
	add(p.total, name, by)
	p.unsent[name] = struct{}{}
	p.dirty[name] = struct{}{}
}

func add(m map[string]int, name string, by int) {
	m[name] += by
	if m[name] <= 0 {
		delete(m, name)
	}
}

// onAnnouncement applies an announcement from another node.
func (p *presence) onAnnouncement(h *here, now time.Time) {
	if h.Node == p.self {
		return
	}
	if h.Ask != "" {
		p.sendFull = p.sendFull || h.Ask == "*" || h.Ask == p.self
		return
	}

	e := p.remote[h.Node]
	switch {
	case h.Full:
		if e != nil && e.version > h.Version {
			return // outdated
		}
		p.removeNode(h.Node)
		e = &elsewhere{names: map[string]int{}}
		p.remote[h.Node] = e
	case e == nil || e.version < h.From:
		p.ask[h.Node] = true
		return
	case e.version > h.From:
		return // outdated
	}

	e.version, e.heard = h.Version, now
	for _, m := range h.Members {
		p.set(e, m.Name, max(0, m.Devices))
	}
}

func (p *presence) set(e *elsewhere, name string, devices int) {
	add(p.total, name, devices-e.names[name])
	e.names[name] = devices
	if devices == 0 {
		delete(e.names, name)
	}
	p.dirty[name] = struct{}{}
}

// removeNode removes the members that a node has announced.
func (p *presence) removeNode(node string) {
	e := p.remote[node]
	if e == nil {
		return
	}
	for name := range maps.Clone(e.names) {
		p.set(e, name, 0)
	}
	delete(p.remote, node)
}

// expire forgets nodes that are silent or have left the cluster.
func (p *presence) expire(now time.Time, member func(node string) bool) {
	for node, e := range p.remote {
		if now.Sub(e.heard) > silence || !member(node) {
			p.removeNode(node)
		}
	}
	for node, at := range p.asked {
		if now.Sub(at) > silence {
			delete(p.asked, node)
		}
	}
}

// announce returns the announcements that are due.
func (p *presence) announce(now time.Time) []here {
	var out []here
	for node := range p.ask {
		if last, ok := p.asked[node]; !ok || now.Sub(last) >= askEvery {
			p.asked[node] = now
			delete(p.ask, node)
			out = append(out, here{Node: p.self, Ask: node})
		}
	}

	switch {
	case p.sendFull || !p.told:
		p.told = true
		p.version++
		out = append(out, here{Node: p.self, Version: p.version, Full: true, Members: members(p.local)})
	case len(p.unsent) > 0:
		h := here{Node: p.self, From: p.version, Version: p.version + 1}
		for name := range p.unsent {
			h.Members = append(h.Members, protocol.Member{Name: name, Devices: p.local[name]})
		}
		p.version++
		out = append(out, h)
	case now.Sub(p.beat) >= heartbeat:
		out = append(out, here{Node: p.self, From: p.version, Version: p.version})
	default:
		return out
	}

	p.sendFull, p.beat = false, now
	clear(p.unsent)
	return out
}

// farewell returns the announcement that this node has no members left.
func (p *presence) farewell() here {
	p.version++
	return here{Node: p.self, Version: p.version, Full: true}
}

// changes returns the updates to send to clients. It withholds a departure until linger has passed.
func (p *presence) changes(now time.Time) (out []protocol.Member) {
	for name := range p.dirty {
		n := p.total[name]
		if n == 0 && p.shown[name] > 0 {
			since, known := p.left[name]
			if !known {
				p.left[name] = now
				continue
			}
			if now.Sub(since) < linger {
				continue
			}
		}

		delete(p.left, name)
		delete(p.dirty, name)
		if n == p.shown[name] {
			continue
		}

		out = append(out, protocol.Member{Name: name, Devices: n})
		p.shown[name] = n
		if n == 0 {
			delete(p.shown, name)
		}
	}
	slices.SortFunc(out, byName)
	return out
}

// members lists names with their devices, in order.
func members(m map[string]int) []protocol.Member {
	out := make([]protocol.Member, 0, len(m))
	for name, n := range m {
		out = append(out, protocol.Member{Name: name, Devices: n})
	}
	slices.SortFunc(out, byName)
	return out
}

func byName(a, b protocol.Member) int {
	switch {
	case a.Name < b.Name:
		return -1
	case a.Name > b.Name:
		return 1
	}
	return 0
}

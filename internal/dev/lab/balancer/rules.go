package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Node is what one node of the balancer does with packets.
type Node struct {
	// Targets get new flows, each a share by the hash of a flow. When it is empty
	// new flows are reset.
	Targets []netip.Addr
	// Reset are targets whose flows are reset when a packet comes for them.
	Reset []netip.Addr
	// FailOpen: no target is healthy, so all are used.
	FailOpen bool
}

// Node is what the node of a zone does now.
func (g *Group) Node(zone int) Node {
	n := Node{}
	add := func(t *target) {
		if g.cfg.CrossZone || t.zone == zone {
			n.Targets = append(n.Targets, t.addr)
		}
	}
	for _, t := range g.targets {
		if t.routed {
			add(t)
		}
	}

	if !slices.ContainsFunc(g.targets, func(t *target) bool { return t.routed }) {
		n.FailOpen = true
		for _, t := range g.targets {
			if t.state != Draining && t.state != Unused {
				add(t)
			}
		}
	}

	for _, t := range g.targets {
		if t.state == Unhealthy && g.cfg.TerminateUnhealthy && !n.FailOpen {
			n.Reset = append(n.Reset, t.addr)
		}
	}

	for _, a := range g.gone {
		if !slices.ContainsFunc(g.targets, func(t *target) bool { return t.addr == a }) {
			n.Reset = append(n.Reset, a)
		}
	}

	byAddr := func(a, b netip.Addr) int { return a.Compare(b) }
	slices.SortFunc(n.Targets, byAddr)
	slices.SortFunc(n.Reset, byAddr)
	return n
}

// InDNS reports whether the name of the balancer has the address of a zone's node:
// without targets of its own zone a node is left out, unless all would be.
func (g *Group) InDNS(zone int) bool {
	routed := func(zone int) bool {
		return slices.ContainsFunc(g.targets, func(t *target) bool { return t.routed && (g.cfg.CrossZone || t.zone == zone) })
	}
	if routed(zone) {
		return true
	}
	for z := 1; z <= g.cfg.Zones; z++ {
		if routed(z) {
			return false
		}
	}
	return true
}

// Rules are those of a node at an address that listens on a port, for nft, in the
// place of earlier ones. Flows that are there stay where they are.
func (n Node) Rules(at netip.Addr, port, targetPort int) string {
	var b strings.Builder
	b.WriteString("table ip nlb\ndelete table ip nlb\ntable ip nlb {\n")
	if len(n.Reset) > 0 {
		fmt.Fprintf(&b, "  set dead { type ipv4_addr; elements = { %s }; }\n", join(n.Reset))
	}

	b.WriteString("  chain pre {\n    type nat hook prerouting priority -100; policy accept;\n")
	if len(n.Targets) > 0 {
		var m []string
		for i, t := range n.Targets {
			m = append(m, fmt.Sprintf("%d : %s", i, t))
		}
		// A seed of its own for each node: they are different machines.
		fmt.Fprintf(&b, "    ip daddr %s tcp dport %d dnat to jhash ip saddr . tcp sport mod %d seed 0x%x map { %s } : %d\n",
			at, port, len(n.Targets), at.As4(), strings.Join(m, ", "), targetPort)
	}

	b.WriteString("  }\n  chain post {\n    type nat hook postrouting priority 100; policy accept;\n")
	fmt.Fprintf(&b, "    ct status dnat masquerade\n  }\n  chain dead {\n    type filter hook forward priority 0; policy accept;\n")
	if len(n.Reset) > 0 {
		b.WriteString("    ip daddr @dead meta l4proto tcp counter reject with tcp reset\n")
	}

	// What belongs to no flow, such as one that was idle for too long.
	fmt.Fprintf(&b, "  }\n  chain vip {\n    type filter hook input priority 0; policy accept;\n    tcp dport %d counter reject with tcp reset\n  }\n}\n", port)
	return b.String()
}

func join(addrs []netip.Addr) string {
	var s []string
	for _, a := range addrs {
		s = append(s, a.String())
	}
	return strings.Join(s, ", ")
}

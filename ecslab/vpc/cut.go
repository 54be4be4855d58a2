package vpc

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Cut drops packets from From to To. To cut the way back as well is another one.
type Cut struct{ From, To netip.Prefix }

// OneWay cuts the way from each of from to each of to.
func OneWay(from, to []netip.Prefix) []Cut {
	var cuts []Cut
	for _, f := range from {
		for _, t := range to {
			cuts = append(cuts, Cut{f, t})
		}
	}
	return cuts
}

// Between cuts both ways between each of a and each of b. Who is in neither still
// sees both.
func Between(a, b []netip.Prefix) []Cut {
	return append(OneWay(a, b), OneWay(b, a)...)
}

// Zone is one of the zones of a VPC, from 1 to [Zones].
type Zone int

// Zones is how many zones a VPC has.
const Zones = 3

// outside is the network of the program itself, in the place of a zone's number.
const outside = 9

// Prefix is the addresses of a zone.
func (z Zone) Prefix() netip.Prefix {
	return netip.PrefixFrom(address(int(z), 0), 24)
}

// Name of the zone, as AWS writes it.
func (z Zone) Name() string { return "us-east-1" + string(rune('a'+int(z)-1)) }

// bridge is the name of its interface in the router.
func (z Zone) bridge() string { return fmt.Sprintf("az%d", int(z)) }

func (z Zone) validate() error {
	if z < 1 || z > Zones {
		return fmt.Errorf("vpc: there is no zone %d: they are 1 to %d", int(z), Zones)
	}
	return nil
}

// address is host number n in network number net.
func address(net, n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 77, byte(net), byte(n)}) }

// Services is the network of what the platform itself serves, which is this
// program: to cut it is to cut the control plane.
func Services() netip.Prefix { return netip.PrefixFrom(address(0, 0), 24) }

// Resolver is the address of this program for a DNS server.
func Resolver() netip.Addr { return address(0, 2) }

// API is the address of this program for the platform's APIs.
func API() netip.Addr { return address(0, 3) }

// Outside is the network of this program as a client.
func Outside() netip.Prefix { return Zone(outside).Prefix() }

// linkAddress is the MAC address that belongs to an address.
func linkAddress(a netip.Addr) string {
	b := a.As4()
	return fmt.Sprintf("02:00:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3])
}

// Link is what is wrong with a way that is not cut.
type Link struct {
	// Delay of each packet, up to Jitter more or less. Packets keep their order.
	Delay, Jitter time.Duration
	// Loss is the share of packets that disappear, 0 to 1, in steps of a thousandth.
	Loss float64
}

func (l Link) validate() error {
	var errs []error
	if l.Delay < 0 || l.Jitter < 0 || l.Jitter > l.Delay {
		errs = append(errs, fmt.Errorf("vpc: Delay is %v and Jitter %v: they must not be negative, nor Jitter more than Delay", l.Delay, l.Jitter))
	}
	if !(l.Loss >= 0 && l.Loss <= 1) {
		errs = append(errs, fmt.Errorf("vpc: Loss is %v: it must be 0 to 1", l.Loss))
	}
	return errors.Join(errs...)
}

// slowDevice begins the names of the devices that hold packets back.
const slowDevice = "slow"

// slowed is ways with something wrong.
type slowed struct {
	loss float64
	// mark of packets that are held back, 0 for none.
	mark int
	ways []Cut
}

// ruleset is the firewall of the router. It replaces an earlier one in one step.
func ruleset(cuts []Cut, slow map[string]slowed) string {
	var b strings.Builder
	b.WriteString("table inet vpc\ndelete table inet vpc\ntable inet vpc {\n")
	b.WriteString("  chain cut {\n    type filter hook forward priority 0; policy accept;\n")
	seen := map[Cut]bool{}
	for _, c := range cuts {
		if !seen[c] {
			seen[c] = true
			fmt.Fprintf(&b, "    %s counter drop\n", c)
		}
	}

	b.WriteString("  }\n  chain slow {\n    type filter hook prerouting priority -150; policy accept;\n")
	fmt.Fprintf(&b, "    iifname \"%s*\" accept\n", slowDevice) // it was here before
	for _, name := range slices.Sorted(maps.Keys(slow)) {
		s := slow[name]
		for _, w := range s.ways {
			if s.loss > 0 {
				fmt.Fprintf(&b, "    %s numgen random mod 1000 < %.0f counter drop\n", w, 1000*s.loss)
			}
			if s.mark > 0 {
				fmt.Fprintf(&b, "    %s meta mark set %d\n", w, s.mark)
			}
		}
	}

	b.WriteString("  }\n  chain quiet {\n    type filter hook output priority 0; policy accept;\n")
	b.WriteString("    icmp type { destination-unreachable, redirect } drop\n  }\n}\n")
	return b.String()
}

// String is what the firewall calls the packets of a way.
func (c Cut) String() string { return fmt.Sprintf("ip saddr %s ip daddr %s", c.From, c.To) }

package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

func settings() Settings {
	return Settings{
		HealthyThreshold: 2, UnhealthyThreshold: 3, DeregistrationDelay: 150 * time.Second, UnhealthyDraining: 2 * time.Minute,
		CrossZone: true, Zones: 3, Propagation: Measured(),
	}
}

// rig is a group and its clock.
type rig struct {
	*Group
	t   *testing.T
	now time.Time
}

func newRig(t *testing.T, cfg Settings, targets ...string) *rig {
	t.Helper()
	g, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{g, t, time.Unix(1_000_000, 0)}
	for i, id := range targets {
		g.Register(r.now, id, address(id), i%3+1)
	}
	return r
}

// address of a target: its letter is its last byte.
func address(id string) netip.Addr { return netip.AddrFrom4([4]byte{10, 77, 1, id[0]}) }

func (r *rig) wait(d time.Duration) {
	r.now = r.now.Add(d)
	r.Advance(r.now)
}

// check has all nodes check a target.
func (r *rig) check(id string, passed bool, times int) {
	for range times {
		for zone := 1; zone <= 3; zone++ {
			r.Checked(r.now, zone, id, passed)
		}
	}
}

func (r *rig) want(id string, s State) {
	r.t.Helper()
	if got := r.State(id); got != s {
		r.t.Errorf("target %s: got %s, want %s", id, got, s)
	}
}

// flows checks which targets get new flows at the node of zone 1.
func (r *rig) flows(want string) {
	r.t.Helper()
	got := ""
	for _, a := range r.Node(1).Targets {
		got += string(rune(a.As4()[3]))
	}
	if got != want {
		r.t.Errorf("new flows go to %q, want %q", got, want)
	}
}

func TestTargetStatesMatchDiagram(t *testing.T) {
	r := newRig(t, settings(), "a")
	r.want("a", Initial)
	r.check("a", true, 1)
	r.want("a", Initial)
	r.check("a", true, 1)
	r.want("a", Healthy)
	r.check("a", false, 2)
	r.want("a", Healthy)
	r.check("a", true, 1)
	r.check("a", false, 2)
	r.want("a", Healthy) // not in a row
	r.check("a", false, 1)
	r.want("a", UnhealthyDraining)
	r.wait(119 * time.Second)
	r.want("a", UnhealthyDraining)
	r.wait(time.Second)
	r.want("a", Unhealthy)
	r.check("a", true, 2)
	r.want("a", Healthy)
	r.Deregister(r.now, "a")
	r.want("a", Draining)
	r.check("a", false, 5)
	r.want("a", Draining)
	r.wait(149 * time.Second)
	r.want("a", Draining)
	r.wait(time.Second)
	r.want("a", Unused)
	if got := r.Targets(); len(got) != 0 {
		t.Errorf("got %v, want nothing left", got)
	}
}

func TestNeverHealthyTargetSkipsDraining(t *testing.T) {
	r := newRig(t, settings(), "a")
	r.check("a", false, 3)
	r.want("a", Unhealthy)
}

func TestNewFlowsFollowLate(t *testing.T) {
	r := newRig(t, settings(), "a", "b")
	r.check("a", true, 2)
	r.check("b", true, 2)
	r.wait(30 * time.Second)
	r.flows("ab")
	r.check("a", false, 3)
	r.wait(29 * time.Second)
	r.flows("ab")
	r.wait(time.Second)
	r.flows("b")
	r.check("a", true, 2)
	r.wait(29 * time.Second)
	r.flows("b")
	r.wait(time.Second)
	r.flows("ab")
	r.Deregister(r.now, "b")
	r.wait(119 * time.Second)
	r.flows("ab")
	r.wait(time.Second)
	r.flows("a")
}

func TestBriefHealthFailureKeepsFlows(t *testing.T) {
	r := newRig(t, settings(), "a", "b")
	r.check("a", true, 2)
	r.check("b", true, 2)
	r.wait(time.Minute)
	r.check("a", false, 3)
	r.wait(10 * time.Second)
	r.check("a", true, 2)
	for range 20 {
		r.wait(5 * time.Second)
		r.flows("ab")
	}
}

// A delay that is shorter than the propagation is a trap that AWS lets one walk
// into: the task may stop while it still gets flows.
func TestUnusedTargetMayReceiveFlows(t *testing.T) {
	cfg := settings()
	cfg.DeregistrationDelay = 5 * time.Second
	r := newRig(t, cfg, "a", "b")
	r.check("a", true, 2)
	r.check("b", true, 2)
	r.wait(time.Minute)
	r.Deregister(r.now, "a")
	r.wait(10 * time.Second)
	r.want("a", Unused)
	r.flows("ab")
	r.wait(110 * time.Second)
	r.flows("b")
}

func TestWithoutAHealthyTargetAllGetFlows(t *testing.T) {
	r := newRig(t, settings(), "a", "b", "c")
	r.flows("abc")
	if !r.Node(1).FailOpen {
		t.Error("got a node that does not fail open")
	}
	r.check("b", true, 2)
	r.wait(30 * time.Second)
	r.flows("b")
	r.check("a", false, 3)
	r.Deregister(r.now, "c")
	r.check("b", false, 3)
	r.wait(30 * time.Second)
	r.flows("ab") // not c, which drains
}

func TestFlowsAreResetAsConfigured(t *testing.T) {
	for _, terminate := range []bool{false, true} {
		cfg := settings()
		cfg.TerminateUnhealthy, cfg.TerminateDeregistered = terminate, terminate
		r := newRig(t, cfg, "a", "b", "c")
		for _, id := range []string{"a", "b", "c"} {
			r.check(id, true, 2)
		}

		r.wait(30 * time.Second)
		r.check("a", false, 3)
		r.Deregister(r.now, "b")
		r.wait(10 * time.Minute)
		var want []netip.Addr
		if terminate {
			want = []netip.Addr{address("a"), address("b")}
		}
		if got := r.Node(1).Reset; !slices.Equal(got, want) {
			t.Errorf("terminate %v: got resets of %v, want %v", terminate, got, want)
		}

		r.Ended(address("c"))
		if got := r.Node(1).Reset; !slices.Equal(got, want) {
			t.Errorf("a target that is still registered: got resets of %v, want %v", got, want)
		}
		r.Deregister(r.now, "c")
		r.wait(10 * time.Minute)
		if got := r.Node(1).Reset; !slices.Contains(got, address("c")) {
			t.Errorf("a task that is gone: got resets of %v, want its too", got)
		}
	}
}

func TestReusedAddressIsNotReset(t *testing.T) {
	r := newRig(t, settings())
	r.Ended(address("a"))
	r.Register(r.now, "a", address("a"), 1)
	r.Deregister(r.now, "a")
	r.wait(10 * time.Minute)
	if got := r.Node(1).Reset; len(got) != 0 {
		t.Errorf("got resets of %v, want none", got)
	}
}

func TestMostCheckersDecide(t *testing.T) {
	r := newRig(t, settings(), "a")
	for range 5 {
		r.Checked(r.now, 1, "a", true)
	}
	r.want("a", Initial)
	for range 2 {
		r.Checked(r.now, 2, "a", true)
	}

	r.want("a", Healthy)
	for range 5 {
		r.Checked(r.now, 1, "a", false)
	}
	r.want("a", Healthy)
	for range 3 {
		r.Checked(r.now, 3, "a", false)
	}
	r.want("a", UnhealthyDraining)
}

func TestWithoutCrossZoneEachNodeServesItsOwnZone(t *testing.T) {
	cfg := settings()
	cfg.CrossZone = false
	r := newRig(t, cfg, "a", "b") // zones 1 and 2
	for range 2 {
		r.Checked(r.now, 1, "a", true)
		r.Checked(r.now, 2, "a", false) // not its business
		r.Checked(r.now, 2, "b", true)
	}

	r.wait(30 * time.Second)
	r.want("a", Healthy)
	r.want("b", Healthy)
	r.flows("a")
	if got := []bool{r.InDNS(1), r.InDNS(2), r.InDNS(3)}; !slices.Equal(got, []bool{true, true, false}) {
		t.Errorf("got zones in DNS %v, want 1 and 2", got)
	}

	for range 3 {
		r.Checked(r.now, 1, "a", false)
		r.Checked(r.now, 2, "b", false)
	}
	r.wait(30 * time.Second)
	if !r.InDNS(3) {
		t.Error("without any healthy target: got a node that is left out of DNS")
	}
}

func TestRulesRouteFlowsToTargets(t *testing.T) {
	n := Node{Targets: []netip.Addr{address("a"), address("b")}, Reset: []netip.Addr{address("c")}}
	got := n.Rules(netip.MustParseAddr("10.77.1.2"), 443, 9001)
	for _, want := range []string{
		"ip daddr 10.77.1.2 tcp dport 443 dnat to jhash ip saddr . tcp sport mod 2 seed 0x0a4d0102 map { 0 : 10.77.1.97, 1 : 10.77.1.98 } : 9001",
		"set dead { type ipv4_addr; elements = { 10.77.1.99 }; }", "tcp dport 443 counter reject with tcp reset", "ct status dnat masquerade",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%s, want %q in it", got, want)
		}
	}
	if got := (Node{}).Rules(netip.MustParseAddr("10.77.1.2"), 443, 9001); strings.Contains(got, "dnat to") || strings.Contains(got, "@dead") {
		t.Errorf("without targets: got\n%s", got)
	}
}

func TestInvalidSettingsAreRejected(t *testing.T) {
	_, err := New(Settings{DeregistrationDelay: -1, Propagation: Propagation{Deregistered: -1}})
	for _, want := range []string{"HealthyThreshold", "UnhealthyThreshold", "Zones", "DeregistrationDelay", "Propagation.Deregistered"} {
		if err == nil || !strings.Contains(err.Error(), "Settings."+want) {
			t.Errorf("got %v, want %s named", err, want)
		}
	}
}

func TestRememberedAddressesAreLimited(t *testing.T) {
	r := newRig(t, settings())
	for i := range maxGone + 10 {
		r.Ended(netip.MustParseAddr(fmt.Sprintf("10.0.%d.%d", i/250, i%250)))
	}
	if got := len(r.Node(1).Reset); got != maxGone {
		t.Errorf("got %d addresses, want %d", got, maxGone)
	}
}

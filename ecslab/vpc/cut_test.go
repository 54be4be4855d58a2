package vpc

import (
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestCutsAreDirectional(t *testing.T) {
	a, b, c := netip.MustParsePrefix("10.77.1.2/32"), netip.MustParsePrefix("10.77.1.3/32"), Zone(2).Prefix()
	tests := []struct {
		name      string
		got, want []Cut
	}{
		{"one way", OneWay([]netip.Prefix{a}, []netip.Prefix{b, c}), []Cut{{a, b}, {a, c}}},
		{"between", Between([]netip.Prefix{a, b}, []netip.Prefix{c}), []Cut{{a, c}, {b, c}, {c, a}, {c, b}}},
		{"nobody", Between(nil, []netip.Prefix{c}), nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if !slices.Equal(tt.got, tt.want) {
				t.Errorf("got %v, want %v", tt.got, tt.want)
			}
		})
	}
}

func TestRulesetDropsEachCutOnce(t *testing.T) {
	cut := Cut{netip.MustParsePrefix("10.77.1.2/32"), Zone(3).Prefix()}
	got := ruleset([]Cut{cut, cut}, nil)
	if want := "ip saddr 10.77.1.2/32 ip daddr 10.77.3.0/24 counter drop\n"; strings.Count(got, want) != 1 {
		t.Errorf("got\n%s, want %q in it once", got, want)
	}
	if got := ruleset(nil, nil); strings.Contains(got, "counter drop") {
		t.Errorf("without cuts: got\n%s, want no drop", got)
	}
}

// The rules drop and mark packets on degraded links only.
func TestRulesetForSlowLinks(t *testing.T) {
	way := Cut{netip.MustParsePrefix("10.77.1.2/32"), Zone(3).Prefix()}
	got := ruleset(nil, map[string]slowed{"both": {loss: .125, mark: 7, ways: []Cut{way}}})
	for _, want := range []string{way.String() + " numgen random mod 1000 < 125 counter drop\n", way.String() + " meta mark set 7\n"} {
		if strings.Count(got, want) != 1 {
			t.Errorf("got\n%s, want %q in it once", got, want)
		}
	}
	if got := ruleset(nil, map[string]slowed{"nothing": {ways: []Cut{way}}}); strings.Contains(got, "10.77") {
		t.Errorf("a way with nothing wrong: got\n%s, want no rule", got)
	}
}

func TestInvalidLinksAreRejected(t *testing.T) {
	for _, l := range []Link{{Delay: -1}, {Jitter: 1}, {Delay: 1, Jitter: 2}, {Loss: -.1}, {Loss: 1.1}, {Loss: math.NaN()}} {
		if l.validate() == nil {
			t.Errorf("%+v: got nil, want an error", l)
		}
	}
	if err := (Link{Delay: 2, Jitter: 2, Loss: 1}).validate(); err != nil {
		t.Errorf("the most there is: got %v", err)
	}
}

func TestZonesHaveNamesAndBounds(t *testing.T) {
	if got, want := Zone(3).Name()+" "+Zone(3).Prefix().String(), "us-east-1c 10.77.3.0/24"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for z, ok := range map[Zone]bool{0: false, 1: true, Zones: true, Zones + 1: false} {
		if err := z.validate(); (err == nil) != ok {
			t.Errorf("zone %d: got %v", z, err)
		}
	}
	if got, want := linkAddress(address(1, 17)), "02:00:0a:4d:01:11"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

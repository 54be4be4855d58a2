package protocol

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sbr"
)

func TestOnlyStableBrokenLinksCount(t *testing.T) {
	ab, ac := sbr.Observation{Observer: "a", Subject: "b"}, sbr.Observation{Observer: "c", Subject: "a"}
	ba := sbr.Observation{Observer: "b", Subject: "a"}
	type look struct {
		at   int // seconds
		said []sbr.Observation
		want int // pairs
	}
	for name, looks := range map[string][]look{
		"a stable pair":            {{0, []sbr.Observation{ab}, 0}, {4, []sbr.Observation{ab}, 0}, {5, []sbr.Observation{ab}, 1}},
		"either end reports it":    {{0, []sbr.Observation{ab}, 0}, {3, []sbr.Observation{ba}, 0}, {5, []sbr.Observation{ab, ba}, 1}},
		"an interruption restarts": {{0, []sbr.Observation{ab}, 0}, {3, nil, 0}, {5, []sbr.Observation{ab}, 0}, {10, []sbr.Observation{ab}, 1}},
		"waits for a younger pair": {{0, []sbr.Observation{ab}, 0}, {4, []sbr.Observation{ab, ac}, 0}, {6, []sbr.Observation{ab, ac}, 0}, {9, []sbr.Observation{ab, ac}, 2}},
		"but not forever":          {{0, []sbr.Observation{ab}, 0}, {7, []sbr.Observation{ab, ac}, 0}, {10, []sbr.Observation{ab, ac}, 1}},
		"no reports at all":        {{0, nil, 0}, {20, nil, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			var p brokenPairs
			start := time.Unix(0, 0)
			for _, l := range looks {
				got := p.observe(start.Add(time.Duration(l.at)*time.Second), l.said, 5*time.Second)
				if len(got) != l.want {
					t.Errorf("at %d s: got %v, want %d pairs", l.at, got, l.want)
				}
			}
		})
	}
}

func TestDowningIsLimitedAtATime(t *testing.T) {
	votes := []member.Node{{ID: "a"}, {ID: "b"}, {ID: "c"}}
	all := []member.NodeID{"a", "b", "c", "d", "e", "f"}
	for name, tt := range map[string]struct {
		down    []member.NodeID
		members int
		hearing []member.NodeID
		want    []member.NodeID
		held    bool
	}{
		"one voter of three":            {down: []member.NodeID{"b"}, members: 6, hearing: all, want: []member.NodeID{"b"}},
		"only one voter at a time":      {down: []member.NodeID{"b", "c"}, members: 6, hearing: all, want: []member.NodeID{"b"}, held: true},
		"the other voters are silent":   {down: []member.NodeID{"b", "d"}, members: 6, hearing: []member.NodeID{"a", "b", "d", "e"}, want: []member.NodeID{"d"}, held: true},
		"only non-voters":               {down: []member.NodeID{"d", "e", "f"}, members: 6, hearing: all, want: []member.NodeID{"d", "e", "f"}},
		"more than half of the members": {down: []member.NodeID{"d", "e", "f"}, members: 5, hearing: all, held: true},
	} {
		t.Run(name, func(t *testing.T) {
			got, why := limitDowns(tt.down, tt.members, votes, tt.hearing)
			if !slices.Equal(got, tt.want) || (why != "") != tt.held {
				t.Errorf("got %v, %q, want %v, held back %v", got, why, tt.want, tt.held)
			}
		})
	}
}

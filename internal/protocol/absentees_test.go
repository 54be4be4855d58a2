package protocol

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

func TestOneQueryCoversAllAbsentees(t *testing.T) {
	var absentees Absentees
	a, b, c, d := member.Node{ID: "a"}, member.Node{ID: "b"}, member.Node{ID: "c"}, member.Node{ID: "d"}
	now := time.Unix(1, 0)
	miss := func(what string, n member.Node, want ...member.Node) {
		t.Helper()
		if got := absentees.OnMiss(n, now, 5); !slices.Equal(got, want) {
			t.Errorf("%s: got a query about %v, want %v", what, got, want)
		}
	}

	for _, n := range []member.Node{a, b, c} {
		absentees.OnCall(n, now)
	}
	absentees.OnReply(c)
	now = now.Add(RollTimeout)
	absentees.OnCall(d, now)
	miss("first timeout", a, a, b)
	miss("second timeout", b)

	absentees.OnReply(d)
	now = now.Add(RollTimeout)
	absentees.OnCall(a, now)
	miss("next round", b, a, b)

	now = now.Add(time.Minute)
	miss("later failure", c, c)
}

// If all survivors query the platform, they make about ten queries per second together.
func TestAbsenteeQueriesAreLimited(t *testing.T) {
	for _, survivors := range []int{10, 20, 100} {
		var absentees Absentees
		queries := 0
		for at := time.Duration(0); at < time.Minute; at += troubleInterval {
			if len(absentees.OnMiss(member.Node{ID: "a"}, time.Unix(1, 0).Add(at), survivors+1)) > 0 {
				queries += survivors
			}
		}
		if queries != 600 {
			t.Errorf("%d survivors: got %d queries in a minute, want 600", survivors, queries)
		}
	}
}

// The few survivors of a large cluster do not leave most of the rate limit to nodes that have vanished.
func TestAbsenteeIntervalFollowsSurvivors(t *testing.T) {
	for _, tt := range []struct {
		members, lost int
		want          time.Duration
	}{
		{3, 2, 300 * time.Millisecond},
		{20, 3, 1700 * time.Millisecond},
		{20, 19, time.Second},
		{100, 80, 2 * time.Second},
	} {
		var a Absentees
		var last member.Node
		now := time.Now()
		for i := range tt.lost {
			last = member.Node{ID: member.NodeID(strconv.Itoa(i))}
			a.OnCall(last, now.Add(-RollTimeout))
		}
		a.OnMiss(last, now, tt.members)

		early := a.OnMiss(last, now.Add(tt.want-time.Millisecond), tt.members)
		due := a.OnMiss(last, now.Add(tt.want), tt.members)
		if len(early) != 0 || len(due) != tt.lost {
			t.Errorf("%+v: got %d nodes before the interval and %d after it, want none and all", tt, len(early), len(due))
		}
	}
}

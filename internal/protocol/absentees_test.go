package protocol

import (
	"slices"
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

// If all members query the platform, they make about ten queries per second together.
func TestAbsenteeQueriesAreLimited(t *testing.T) {
	for _, members := range []int{2, 20, 100} {
		var absentees Absentees
		queries := 0
		for at := time.Duration(0); at < time.Minute; at += troubleInterval {
			if len(absentees.OnMiss(member.Node{ID: "a"}, time.Unix(1, 0).Add(at), members)) > 0 {
				queries += members
			}
		}
		if queries != 600 {
			t.Errorf("%d members: got %d queries in a minute, want 600", members, queries)
		}
	}
}

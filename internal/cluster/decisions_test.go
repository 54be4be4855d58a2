package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

func TestDecisionsAreRecordedWithReasons(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		first := leader(nodes...)
		for _, n := range nodes {
			silences := n.Silences()
			if (n == first) != (len(silences) == 3) {
				t.Errorf("the leader is %v, got silences %v of %v: only the leader knows, and it knows all", first.self, silences, n.self)
			}
		}

		victim := without(nodes, first)[0]
		r.net.Hang(victim.self)
		r.await(15*time.Second, "the victim is removed", func() bool { return len(first.View().Members) == 2 })
		var about []string
		for _, d := range first.Decisions() {
			if d.Reason == "" || d.Count < 1 || d.At.Before(d.First) {
				t.Errorf("got decision %+v, want a reason and times", d)
			}
			if slices.Contains(d.About, victim.self) {
				about = append(about, d.What)
			}
		}

		if !slices.Contains(about, "session-over") || !slices.Contains(about, "continue") {
			t.Errorf("got decisions %v about the victim, want that its session expired and that the others continue", about)
		}
		r.net.Resume(victim.self)
		r.await(20*time.Second, "the victim gives up", func() bool {
			return slices.ContainsFunc(victim.Decisions(), func(d Decision) bool { return d.What == "end" && d.Reason != "" })
		})
	})
}

func TestDecisionsAreBounded(t *testing.T) {
	var d decisions
	about := member.Node{ID: "a"}
	for i := range 3 * maxDecisions {
		d.record([]string{"x", "y"}[i%2], "because", about)
		d.record([]string{"x", "y"}[i%2], "because", about)
	}
	if len(d.all) != maxDecisions {
		t.Fatalf("got %d decisions, want %d", len(d.all), maxDecisions)
	}
	if last := d.all[maxDecisions-1]; last.Count != 2 || last.What != "y" {
		t.Errorf("got the last %+v, want y twice", last)
	}
}

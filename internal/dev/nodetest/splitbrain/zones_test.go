//go:build system

package splitbrain_test

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sbr"
)

// Keep-majority stops the minority if the leader or its zone is cut off. TestCommonPartitionsKeepMostMembers checks
// the same rules for every size, node and zone.
func TestCommonPartitionsOnNodes(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800))

	for _, tt := range []struct {
		nodes int
		zones bool
	}{{3, false}, {4, false}, {5, false}, {8, false}, {3, true}, {6, true}, {9, true}, {30, true}} {
		s := &scenario{strategy: sbr.KeepMajority{}}
		s.addNumbered(tt.nodes)
		for i := range s.nodes {
			if tt.zones { // one zone after the other, so that age alone would choose badly
				s.nodes[i].zone = fmt.Sprint("zone-", 3*i/tt.nodes)
			}
		}

		for _, updated := range []bool{false, true} {
			t.Run(fmt.Sprintf("nodes=%d,zones=%v,updated=%v", tt.nodes, tt.zones, updated), func(t *testing.T) {
				runWorld(t, s, true, func(w *world) {
					w.start()
					if updated {
						w.replaceNodes()
					}
					w.checkLossOfLeader()
				})
			})
		}
	}
}

// The minority is as large as possible and consists of the oldest nodes, which have most votes by default.
func TestMaxVotersOnNodes(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800))

	for _, nodes := range []int{3, 4, 7, 8, 9, 16, 30} {
		t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) {
			s := &scenario{strategy: sbr.KeepMajority{}, maxVoters: 29}
			s.addNumbered(nodes)
			runWorld(t, s, true, func(w *world) {
				w.start()
				var minority []string
				for _, n := range s.byAge()[:(nodes-1)/2] {
					minority = append(minority, n.name)
				}
				w.checkLossOf(minority)
			})
		})
	}
}

// replaceNodes performs a rolling update.
func (w *world) replaceNodes() {
	ctx, cancel := context.WithTimeout(w.t.Context(), 10*time.Minute)
	defer cancel()

	for _, place := range w.rig.Places() {
		place.Want(true, 0)
		place.Now().Leave()
		if err := w.rig.Live(ctx); err != nil {
			w.t.Fatal(err)
		}
		place.Want(true, time.Hour)
	}

	time.Sleep(5 * time.Second) // for the voters to settle
}

// checkLossOfLeader cuts off the leader and its zone, if it has one, and checks that exactly the others survive.
func (w *world) checkLossOfLeader() {
	leader := w.nodes[w.leader().Place.Index]
	var minority []string
	for _, n := range w.nodes {
		if n.name == leader.name || (n.zone != "" && n.zone == leader.zone) {
			minority = append(minority, n.name)
		}
	}

	w.checkLossOf(minority)
}

// checkLossOf cuts off a minority, and checks that exactly the others survive.
func (w *world) checkLossOf(minority []string) {
	majority := w.except(minority...)

	w.phases = []phase{{cut: between(minority, majority)}}
	w.cut(w.phases[0].cut)

	if o := w.awaitOutcome(outcome{}); !slices.Equal(o.survivors, majority) || len(o.impaired) > 0 {
		w.t.Errorf("got the survivors %v, of which %v are impaired, want %v", o.survivors, o.impaired, majority)
	}
}

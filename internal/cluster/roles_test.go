package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// formTiers forms a cluster without a store from five front ends, and adds three back ends. These take the votes of
// the last three front ends, whose raft configurations are outdated from then on.
func (r *rig) formTiers() (front, back []*node) {
	r.change = func(c *Config) { c.Arbiter, c.Roles = nil, map[string]string{"account": "back"} }
	front = []*node{r.boot(addr(9))}
	front[0].mustForm()
	for i := range 4 {
		front = append(front, r.join(addr(4-i), front[0]))
	}
	for i := range 3 {
		time.Sleep(5 * time.Second)
		back = append(back, r.join(addr(5+i), front[0], func(c *Config) { c.Self.Roles = []string{"back"} }))
	}
	time.Sleep(10 * time.Second)
	return front, back
}

func TestFormerVotersFetchVoters(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		front, back := r.formTiers()
		want, _ := back[0].Voters()
		for _, n := range front {
			if got, ok := n.FetchVoters(r.within(time.Second)); !ok || !slices.Equal(got, want) {
				t.Errorf("%s: got %v, %v, want %v", n.self, got, ok, want)
			}
		}
	})
}

// A former voter must not conclude from its outdated configuration that the quorum is lost.
func TestFormerVoterSurvivesCrashes(t *testing.T) {
	for survivor := 2; survivor < slowtest.Size(3, 5); survivor++ {
		inBubble(t, func(t *testing.T, r *rig) {
			front, back := r.formTiers()
			n := front[survivor]
			g := n.View().Generation
			r.killAll(without(front, n))
			time.Sleep(30 * time.Second)
			for _, n := range append(back, n) {
				if !n.keepsRunning() || !n.SessionValid() || n.View().Generation != g {
					t.Errorf("%s is no longer a member of generation %d", n.self, g)
				}
			}
		})
	}
}

// The former voters have half of an outdated configuration and its lowest address, and its other voters are dead.
func TestFormerVotersFormNoGeneration(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		front, back := r.formTiers()
		g := back[0].View().Generation
		for _, n := range front[2:] {
			r.cutOff(n, back[1:]...)
		}
		r.killAll([]*node{front[0], front[1], back[0]})
		for _, n := range front[2:] {
			if _, err := r.end(n, time.Minute); err == nil || n.View().Generation != g {
				t.Errorf("%s: got %v in generation %d, want it to stop in generation %d", n.self, err, n.View().Generation, g)
			}
		}
	})
}

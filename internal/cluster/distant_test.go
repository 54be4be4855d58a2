package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// A renewal takes 0.8 s in this test. That is longer than a node waits before it looks for another
// leader.
func TestDistantLeaderKeepsAllSessions(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(5)
		far := leader(nodes...)
		for _, n := range without(nodes, far) {
			r.net.Delay(far.self, n.self, 200*time.Millisecond)
			r.net.Delay(n.self, far.self, 200*time.Millisecond)
		}
		for range 400 {
			time.Sleep(50 * time.Millisecond)
			if i := slices.IndexFunc(nodes, func(n *node) bool { return !n.SessionValid() }); i >= 0 {
				t.Fatalf("%s has no session, although all hear one another", nodes[i].self)
			}
		}
		if !far.Leads() {
			t.Error("another node leads, want the same one")
		}
	})
}

package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

func TestClusterIDSurvivesNewGenerations(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		id := nodes[0].ClusterID()
		if id != string(nodes[0].self.ID) || nodes[1].ClusterID() != id {
			t.Fatalf("got ids %q and %q, want that of the first node, %s", id, nodes[1].ClusterID(), nodes[0].self.ID)
		}

		nodes[0].kill()
		r.await(testTimeout, "the other node continues in the next generation", func() bool { return r.arbiter.nth(nodes[1].View().Generation) == 2 && nodes[1].SessionValid() })
		third := r.join(addr(3), nodes[1])
		row, err := r.arbiter.ReadClaim(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		parsed, err := generation.Parse(row)
		if err != nil || parsed.ID != id || third.ClusterID() != id || nodes[1].ClusterID() != id {
			t.Errorf("got %q in the row (%v), %q and %q, want %s", parsed.ID, err, nodes[1].ClusterID(), third.ClusterID(), id)
		}
	})
}

// otherClusterStore returns the store of another cluster with the same name.
func otherClusterStore(t *testing.T, id string) *memArbiter {
	t.Helper()
	a := &memArbiter{}
	if _, swapped, err := a.SwapClaim(t.Context(), 0, generation.Row{Generation: 1, Owner: "x@10.9.9.9:1", ID: id}.Claim()); err != nil || !swapped {
		t.Fatalf("got %v, %v", swapped, err)
	}
	return a
}

func TestNodeWithDifferentStoreIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		for _, tt := range []struct {
			name  string
			store Arbiter
			want  []string
		}{
			{"of another cluster", otherClusterStore(t, "elsewhere"), []string{"elsewhere", nodes[0].ClusterID()}},
			{"that is empty", &memArbiter{}, []string{"holds no claim", nodes[0].ClusterID(), "give all nodes the same store"}},
		} {
			for at := range nodes {
				n := r.boot(addr(9), func(c *Config) { c.Arbiter = tt.store })
				err := n.Join(r.within(20*time.Second), []string{nodes[at].self.Addr})
				var refused *RefusedError
				if !errors.As(err, &refused) || !refused.Final() {
					t.Errorf("a store %s, through node %d: got %v, want a final refusal", tt.name, at, err)
				}
				for _, want := range tt.want {
					if err == nil || !strings.Contains(err.Error(), want) {
						t.Errorf("a store %s, through node %d: got %v, want %q in it", tt.name, at, err, want)
					}
				}
				n.kill()
			}
		}

		if got := len(nodes[0].View().Members); got != 2 {
			t.Errorf("got %d members, want 2", got)
		}
		r.join(addr(3), nodes[1])
	})
}

func TestReplacedStoreIsNotClaimed(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		r.arbiter.row = otherClusterStore(t, "elsewhere").row
		_, err := nodes[1].readRow(t.Context())
		if err == nil || !strings.Contains(err.Error(), "the store was replaced") {
			t.Errorf("got %v, want an error that says so", err)
		}
		before := r.arbiter.row.Version
		lead := leader(nodes...)
		if closed, err := lead.leading.Load().closeGeneration(r.within(5 * time.Second)); (closed && err == nil) || r.arbiter.row.Version != before {
			t.Errorf("got %v and version %d, want an error and the row as it was, version %d", err, r.arbiter.row.Version, before)
		}
	})
}

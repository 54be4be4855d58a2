package cluster

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// generationObserver learns the generation only from resets, as a region does.
type generationObserver struct {
	mu         sync.Mutex
	generation uint64
	stale      int // changes of shards that arrived before the first reset with a generation
}

func (o *generationObserver) TableReset(s table.Snapshot) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.generation = s.Generation
}

func (o *generationObserver) TableChanged(d table.Delta) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.generation == 0 {
		o.stale += len(d.Shards)
	}
}

func TestObserversSeeGenerationBeforeShards(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		former, joiner := r.boot(addr(1)), r.boot(addr(2))
		observers := []*generationObserver{{}, {}}
		former.Observe(observers[0])
		joiner.Observe(observers[1])
		former.mustForm()
		if err := joiner.Join(r.within(20*time.Second), []string{former.self.Addr}); err != nil {
			t.Fatalf("join: %v", err)
		}

		r.awaitBalanced(former, joiner)
		for i, o := range observers {
			o.mu.Lock()
			if want := former.View().Generation; o.generation != want || o.stale != 0 {
				t.Errorf("observer %d got generation %d and %d shards before it, want %d and 0", i, o.generation, o.stale, want)
			}
			o.mu.Unlock()
		}
	})
}

func TestNewMemberVotesSoonAfterUp(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		lead := leader(nodes...)
		for range 200 { // so that an empty log is far behind
			if err := lead.raftNode().Barrier(time.Second).Error(); err != nil {
				t.Fatalf("barrier: %v", err)
			}
		}

		third := r.join(addr(3), lead)
		r.await(testTimeout, "the joiner is up", func() bool {
			s, ok := third.Status()
			return ok && s == member.Up
		})
		took := r.await(testTimeout, "the joiner votes", func() bool { return slices.Contains(voterIDs(lead), third.self.ID) })
		if limit := 200 * time.Millisecond; took > limit {
			t.Errorf("got a voter after %v, want at most %v: until then the loss of one more node is the loss of the quorum", took, limit)
		}
	})
}

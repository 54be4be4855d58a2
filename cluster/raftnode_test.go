package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
)

// Raft may never answer a commit that is pending while it shuts down.
func TestRunReturnsWhileRaftIsCommitting(t *testing.T) {
	slowtest.Skip(t)
	for range 20 {
		inBubble(t, func(t *testing.T, r *rig) {
			n := r.form(1)[0]
			busy := make(chan struct{}, 64)
			for range 8 {
				n.spawn(func(ctx context.Context) {
					for ctx.Err() == nil && n.raftNode().Barrier(time.Second).Error() == nil {
						select {
						case busy <- struct{}{}:
						default:
						}
					}
				})
			}
			for range 64 {
				<-busy
			}
		})
	}
}

// A message that a former leader sent before it was cut off can arrive after the network heals. It
// must not make the next leader wait, because the former one can have confirmed no session since.
func TestDeposedLeaderDoesNotMoveSessionFloor(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		n := r.form(1)[0]
		in := n.instance()
		term := in.raft.CurrentTerm()
		in.trans.recordContact(raft.RPC{Command: &raft.AppendEntriesRequest{Term: term - 1}})
		if at := in.trans.heardBefore(term); !at.IsZero() {
			t.Errorf("a leader of term %d was refused in term %d, and counts as heard %v ago", term-1, term, time.Since(at))
		}
		<-time.After(time.Millisecond) // this node has confirmed its own session in that term
		in.trans.recordContact(raft.RPC{Command: &raft.AppendEntriesRequest{Term: term}})
		if !in.trans.heardBefore(term + 1).Equal(time.Now()) {
			t.Errorf("a leader of term %d, which is this one, does not count as heard", term)
		}
	})
}

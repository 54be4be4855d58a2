package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// Raft may never complete a commit that is pending while it shuts down.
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

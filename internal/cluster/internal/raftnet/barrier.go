package raftnet

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
)

// AwaitApplied blocks until a new leader has applied the entries of earlier terms. It returns an error if the server has
// lost its leadership, or if ctx is done. A timeout in Raft's queue is retried, because the server remains the leader,
// and no election would replace it.
func AwaitApplied(ctx context.Context, r *raft.Raft) error {
	for ctx.Err() == nil {
		if err := r.Barrier(Timeout).Error(); !errors.Is(err, raft.ErrEnqueueTimeout) {
			return err
		}
	}
	return ctx.Err()
}

package departure

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wiring/leaving"
)

// A voter that exits while other voters are silent or leaving can cost the remaining members their quorum. Its shutdown
// therefore waits until the leader has changed the voters. That normally takes milliseconds, but it needs the store.

const (
	// afterVote is the part of a shutdown's deadline that is never spent on the vote.
	afterVote = 10 * time.Second
	// taskMargin is reserved for the node's own tasks that do not block.
	taskMargin = time.Second
	// defaultGrace is the time after which ECS and Kubernetes kill a process by default.
	defaultGrace = 30 * time.Second
	// voteTick is the longest interval between the probes of the other voters.
	voteTick = 100 * time.Millisecond
)

// voteWait is the state of a shutdown's wait to hand over the vote.
type voteWait struct {
	stepWait

	// shutdown expires at the earliest deadline of the shutdown.
	shutdown stepWait
	// ownTasks counts the node's tasks in each phase. They precede the program's tasks.
	ownTasks map[string]int
	// leftLate is set if the node started to leave during the wait, so that its shards may still be moving.
	leftLate atomic.Bool
}

// fitDeadline leaves half of the time until a deadline to the remaining phases, and at least afterVote.
func (w *voteWait) fitDeadline(left time.Duration) {
	w.limit(min(left/2, left-afterVote))
	w.shutdown.limit(left)
}

// sumLaterTasks returns how long the later phases may take for the program's tasks, and for an exit that times out.
func (w *voteWait) sumLaterTasks(plan leaving.Plan) time.Duration {
	total := taskMargin
	for phase, limits := range plan.PendingTasks() {
		if phase != cs.ClusterExiting {
			limits = limits[w.ownTasks[phase]:]
		}
		if len(limits) > 0 {
			total += slices.Max(limits)
		}
	}
	return total
}

// planVote adds the task that hands over the vote. evacuated is closed when the node's shards have moved.
func (d *Departure) planVote(add AddTask, evacuated <-chan struct{}) {
	add(cs.BeforeServiceUnbind, "hand over the vote", func(ctx context.Context) error {
		d.vote.fitDeadline(time.Until(leaving.PlanOf(ctx).Deadline)) // the program may run the CoordinatedShutdown directly

		// The wait must finish well before the phase times out.
		deadline, _ := ctx.Deadline()
		ctx, cancel := context.WithDeadline(ctx, deadline.Add(-min(afterVote, time.Until(deadline)/4)))
		defer cancel()

		// The node must not leave earlier, because slow daemons stop first.
		select {
		case <-evacuated:
		case <-ctx.Done():
		}

		d.awaitVoteHandover(ctx)
		return nil
	})
}

// isVoteNeeded reports whether the remaining members may need this node's vote, and the node has time to wait.
func (d *Departure) isVoteNeeded(ctx context.Context, waited time.Duration) bool {
	if ctx.Err() != nil || d.vote.expired() || d.steps.expired() || d.Cluster.Err() != nil || !d.othersRemain() {
		return false
	}

	// The leader removes a silent voter within LostAfter. Any other wait is for the store, which may not return in time,
	// so it must not displace the program's tasks.
	vote := d.Cluster.CheckVote(ctx)
	if vote.Silent && waited < d.Timing.LostAfter {
		return true
	}
	return vote.Decisive && !d.vote.shutdown.expiresWithin(d.vote.sumLaterTasks(leaving.PlanOf(ctx)))
}

// awaitVoteHandover waits while the node's vote is needed.
func (d *Departure) awaitVoteHandover(ctx context.Context) {
	start := time.Now()
	backoff := wait.Backoff{Min: voteTick / 10, Max: voteTick}
	for d.isVoteNeeded(ctx, time.Since(start)) {
		if time.Since(start) >= voteTick && d.vote.claimLog() {
			d.Logger.InfoContext(ctx, "shutdown waits to hand over the vote, because another voter is silent or too few voters stay")
		}

		// The evacuation was skipped if the node had no session, but only a leaving member loses its vote.
		if status, _ := d.Cluster.Status(); status == member.Up && d.Cluster.SessionValid() {
			d.vote.leftLate.Store(true)
			attempt, stop := context.WithTimeout(ctx, d.Timing.Renew)
			_ = d.Cluster.Leave(attempt) // the next iteration retries
			stop()
		}

		wait.Sleep(ctx, backoff.Next())
	}
}

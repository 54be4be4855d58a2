package departure

import (
	"context"
	"log/slog"
	"sync"
	"time"

	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// outboxHolder is implemented by protoactor.Type, whose messages may wait on a node after their sender has stopped.
type outboxHolder interface {
	Unsent(r sharding.Router) int
}

// planOutboxes adds the task that waits for such messages. evacuated is closed when the node's shards have moved.
func (d *Departure) planOutboxes(add AddTask, evacuated <-chan struct{}) {
	var holders []outboxHolder
	for _, t := range d.Entities {
		if h, ok := t.(outboxHolder); ok {
			holders = append(holders, h)
		}
	}

	if len(holders) == 0 {
		return
	}

	unsent := func() (sum int) {
		for _, h := range holders {
			sum += h.Unsent(d.Regions)
		}
		return sum
	}

	add(cs.BeforeServiceUnbind, "deliver the messages of actors", func(ctx context.Context) error {
		select {
		case <-evacuated:
		case <-ctx.Done():
		}

		// The wait ends before the phase does, so that a backlog cannot fail the shutdown.
		if deadline, ok := ctx.Deadline(); ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*19/20)
			defer cancel()
		}

		for unsent() > 0 {
			if d.Err() != nil || !d.othersRemain() || d.steps.expired() || !wait.Sleep(ctx, stepsTick) {
				d.Logger.WarnContext(ctx, "shutdown continues, so messages between actors may be lost", slog.Int("unsent", unsent()))
				break
			}
		}
		return nil
	})
}

// tellsStalled is how long a shutdown waits for tells if none of them finishes. It exceeds the time for which a
// moving shard keeps its queued calls.
const tellsStalled = sharding.DefaultDrainTimeout + sharding.DefaultStopTimeout + time.Second

// planTells adds the tasks that wait for the node's tells. The second one covers tells from the last requests.
func (d *Departure) planTells(add AddTask, evacuated <-chan struct{}) {
	add(cs.BeforeServiceUnbind, "finish tells", func(ctx context.Context) error {
		select {
		case <-evacuated:
			d.awaitTells(ctx)
		case <-ctx.Done():
		}
		return nil
	})
	add(cs.BeforeClusterShutdown, "finish tells", func(ctx context.Context) error {
		if left := d.awaitTells(ctx); left > 0 && d.othersRemain() {
			d.Logger.WarnContext(ctx, "shutdown continues, so unfinished tells are lost if their shard moves", slog.Int("tells", left))
		}
		return nil
	})
}

// awaitTells waits for the tells that the node has accepted so far, and returns how many have not finished.
func (d *Departure) awaitTells(ctx context.Context) int {
	ctx, cancel := withinPhase(ctx)
	defer cancel()
	count := d.Regions.UnfinishedTells()
	left, progress := count(), time.Now()

	// Wait only while tells keep finishing, the node is healthy, another node could take their shards, and time is left.
	for left > 0 && time.Since(progress) < tellsStalled && d.Err() == nil && d.othersRemain() && !d.steps.expired() &&
		wait.Sleep(ctx, stepsTick) {
		if current := count(); current < left {
			left, progress = current, time.Now()
		}
	}
	return left
}

// stopSlowDaemons stops the daemons that need more time than a move allows, before the node starts to leave.
func (d *Departure) stopSlowDaemons(ctx context.Context) {
	running := func() bool {
		cordoned := d.Cluster.Cordon() != placement.Open
		return d.Err() == nil && d.Regions.StopSlowTypes(cordoned) > 0 && !d.steps.expired()
	}
	if !running() {
		return
	}

	// A daemon that is still stopping may call one that has stopped. The cordon lets that one restart on another node.
	ctx, cancel := withinPhase(ctx)
	var cordoning sync.WaitGroup
	defer cordoning.Wait()
	defer cancel()

	cordoning.Go(func() { d.cordonSelf(ctx) })

	for running() {
		if !wait.Sleep(ctx, stepsTick) {
			return
		}
	}
}

// cordonSelf asks the leader to assign no more shards to this node. It retries until ctx is done, because the leader
// may be changing, or the only successor may still be joining.
func (d *Departure) cordonSelf(ctx context.Context) {
	for d.Cluster.Cordon() == placement.Open {
		_, err := d.Cluster.Order(ctx, cluster.Order{Kind: cluster.CordonNode, Node: d.Cluster.Self().ID})
		if err == nil || !wait.Sleep(ctx, time.Second) {
			return
		}
	}
}

// withinPhase returns a context for an optional wait, which leaves a quarter of the phase's remaining time.
func withinPhase(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(deadline)*3/4)
	}
	return context.WithCancel(ctx)
}

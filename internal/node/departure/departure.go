// Package departure has the tasks with which a stopping node hands its work to the other members: its shards, its
// vote, and the steps, tells and messages that are still in flight. Package holdfast adds them to the phases of the shutdown.
//
// Each wait ends early if the node has failed, if no member remains to take over, or if the shutdown is short of time.
package departure

import (
	"context"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/wiring/handover"
	"github.com/holdfast-go/holdfast/sharding"
)

// A Departure is the state of one node's shutdown. Set its fields before calling a method. The methods may run concurrently.
type Departure struct {
	Cluster *cluster.Cluster
	Regions *sharding.Regions
	Timing  cluster.Timing
	// Entities are the types as the program has declared them.
	Entities []sharding.Entity
	// HandedOver has the steps that have outlived their shard.
	HandedOver handover.Sets
	// Err returns the error that has forced the node to stop, or nil.
	Err    func() error
	Logger *slog.Logger
	// UnknownGrace is set if the platform may kill the process before the shutdown's deadline.
	UnknownGrace bool

	steps stepWait
	vote  voteWait
}

// AddTask adds a task to a phase of the shutdown.
type AddTask func(phase, name string, run func(context.Context) error)

// Plan adds the tasks that evacuate the node. It returns the function with which the node must add its other
// tasks, so that they are not mistaken for the program's.
func (d *Departure) Plan(addTask AddTask) AddTask {
	d.vote.ownTasks = map[string]int{}
	add := func(phase, name string, run func(context.Context) error) {
		addTask(phase, name, run)
		d.vote.ownTasks[phase]++
	}

	// The tasks of a phase run concurrently. A task that must follow the evacuation waits for this channel.
	evacuated := make(chan struct{})
	add(cs.BeforeServiceUnbind, "evacuate shards", func(ctx context.Context) error {
		defer close(evacuated)
		deadline, _ := ctx.Deadline() // every phase has one
		d.Regions.FinishMovesBy(deadline)
		if d.UnknownGrace && time.Until(deadline) > stepsInUnknownGrace {
			deadline = time.Now().Add(stepsInUnknownGrace) // a killed process could not report its lost states
		}
		d.Regions.ExtendTransfers(deadline)
		d.stopSlowDaemons(ctx)
		return d.evacuate(ctx)
	})
	d.planVote(add, evacuated)
	d.planSteps(add, evacuated)
	d.planOutboxes(add, evacuated)
	d.planTells(add, evacuated)
	return add
}

// Start sets the time limits of a shutdown that starts now, and may take as long as limit.
func (d *Departure) Start(limit time.Duration) {
	d.vote.fitDeadline(limit)
	if d.UnknownGrace {
		d.steps.limit(stepsInUnknownGrace)
		d.vote.shutdown.limit(defaultGrace)
	}
}

// FinishBy shortens the waits for a caller that has an earlier deadline.
func (d *Departure) FinishBy(deadline time.Time) {
	d.steps.limit(time.Until(deadline) / 2) // the other half is for the remaining phases
	d.vote.fitDeadline(time.Until(deadline))
}

// EvacuateLate moves the node's shards if it had no session during the first evacuation.
func (d *Departure) EvacuateLate(ctx context.Context) error {
	if status, _ := d.Cluster.Status(); status == member.Up || d.vote.leftLate.Load() {
		return d.evacuate(ctx)
	}
	return nil
}

// evacuate moves the node's shards to other nodes, while it still forwards requests.
func (d *Departure) evacuate(ctx context.Context) error {
	if !d.Cluster.SessionValid() {
		return nil // downed, cut off or never a member: no node would take the shards
	}
	if err := d.Cluster.Leave(ctx); err != nil {
		return err
	}
	empty, err := d.Cluster.Evacuated(ctx)
	if err == nil && !empty {
		d.Logger.InfoContext(ctx, "no other node can take this node's shards", slog.Int("shards", d.Regions.Running()))
	}
	return err
}

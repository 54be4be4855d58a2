package departure

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// A Step of a workflow keeps running on its node when its shard moves. A shutdown waits for such steps
// during all phases in which the node can still deliver their results, and then interrupts them.

const (
	// stepsInUnknownGrace limits the wait on ECS and Kubernetes if the stop timeout is unknown. Both kill
	// a process after 30 seconds by default.
	stepsInUnknownGrace = 18 * time.Second
	// stepsTick is the polling interval of the wait, and stepsLogEvery the interval of its log line.
	stepsTick     = 50 * time.Millisecond
	stepsLogEvery = 10 * time.Second
	// stepsLogged is the number of steps that a log line names.
	stepsLogged = 10
	// lastDelivery limits the wait for interrupted steps if all nodes are leaving.
	lastDelivery = 500 * time.Millisecond
)

// stepWait is the state of a shutdown's wait for steps.
type stepWait struct {
	mu sync.Mutex
	// until is when the wait ends early. It is zero if only the phases limit it.
	until time.Time
	// logged is when the wait was last logged.
	logged time.Time
}

// limit ends the wait after d at the latest.
func (w *stepWait) limit(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if until := time.Now().Add(d); w.until.IsZero() || until.Before(w.until) {
		w.until = until
	}
}

func (w *stepWait) expired() bool { return w.expiresWithin(0) }

func (w *stepWait) expiresWithin(d time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.until.IsZero() && time.Until(w.until) <= d
}

// claimLog reports whether the wait should be logged now.
func (w *stepWait) claimLog() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.logged) < stepsLogEvery {
		return false
	}
	w.logged = time.Now()
	return true
}

// planSteps adds the tasks that wait for steps. evacuated is closed when the node's shards have moved.
func (d *Departure) planSteps(add AddTask, evacuated <-chan struct{}) {
	if len(d.HandedOver) == 0 {
		return
	}
	add(cs.BeforeServiceUnbind, "finish steps", func(ctx context.Context) error {
		select {
		case <-evacuated:
		case <-ctx.Done():
		}
		return d.awaitSteps(ctx)
	})
	for _, phase := range []string{cs.ServiceUnbind, cs.ServiceRequestsDone, cs.ServiceStop} {
		add(phase, "finish steps", d.awaitSteps)
	}

	add(cs.BeforeClusterShutdown, "interrupt steps", func(ctx context.Context) error {
		d.interruptSteps(ctx)
		if !d.othersRemain() {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, lastDelivery)
			defer cancel()
		}
		for d.HandedOver.Len() > 0 && d.Err() == nil && wait.Sleep(ctx, stepsTick) { //nolint:revive // until their checkpoints are delivered
		}
		return nil
	})
}

// awaitSteps waits for the steps that have outlived their shard. It is not an error if ctx is done first.
func (d *Departure) awaitSteps(ctx context.Context) error {
	for d.HandedOver.Len() > 0 && ctx.Err() == nil {
		if d.Err() != nil || !d.othersRemain() || d.steps.expired() {
			d.interruptSteps(ctx)
			break
		}
		if d.steps.claimLog() {
			names, total := d.stepNames()
			d.Logger.InfoContext(ctx, "shutdown waits for steps of workflows", slog.Int("count", total), slog.String("steps", names))
		}
		wait.Sleep(ctx, stepsTick)
	}
	return nil
}

// interruptSteps cancels the steps that have not finished. Their workflows start new attempts.
func (d *Departure) interruptSteps(ctx context.Context) {
	names, total := d.stepNames()
	if d.HandedOver.Interrupt() && total > 0 {
		d.Logger.WarnContext(ctx, "shutdown interrupts steps of workflows", slog.Int("count", total), slog.String("steps", names))
	}
}

// stepNames describes the oldest steps that have outlived their shard, and returns the number of all.
func (d *Departure) stepNames() (names string, total int) {
	steps, total := d.HandedOver.Oldest(stepsLogged)
	list := make([]string, len(steps))
	for i, s := range steps {
		list[i] = fmt.Sprintf("%v for %v", s, time.Since(s.Started).Round(time.Second))
	}
	return strings.Join(list, ", "), total
}

// othersRemain reports whether some member is not leaving, and could receive the result of a step.
func (d *Departure) othersRemain() bool {
	members := d.Cluster.View().Members
	return len(members) == 0 || // between two generations
		slices.ContainsFunc(members, func(m member.Member) bool { return m.Status == member.Up || m.Status == member.Joining })
}

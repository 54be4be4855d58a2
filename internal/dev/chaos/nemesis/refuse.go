package nemesis

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// replacedWithin limits the wait for the replacement of a stopped task.
	replacedWithin = time.Minute
	// replacementPoll is the time between two checks for that replacement.
	replacementPoll = 20 * time.Millisecond
)

// refuse applies a fault in which connections are refused. A target has one at a time.
func (r *Runner) refuse(ctx context.Context, f Fault, c choice, tasks []chaos.Task) error {
	r.refusing <- struct{}{} // the current holder returns when ctx is done
	defer func() { <-r.refusing }()
	t := r.cfg.Target
	refuser := as[chaos.Refuser](t)
	start := func(ctx context.Context) error { return refuser.Refuse(ctx, c.ways...) }
	switch f.Kind { //nolint:exhaustive // the other kinds only refuse
	case RefuseLeaving:
		start = inSequence(start, onTasks(as[chaos.Stopper](t).Stop, c))
	case RefuseElection:
		start = inSequence(start, onTasks(as[chaos.Killer](t).Kill, c))
	case RefuseInTurn:
		start = func(ctx context.Context) error {
			for n := 2; n < len(c.ways); n += 2 { // two ways for each task
				if err := refuser.Refuse(ctx, c.ways[:n]...); err != nil {
					return err
				}
				wait.Sleep(ctx, 2*time.Second/time.Duration(len(c.ways)/2))
			}
			return refuser.Refuse(ctx, c.ways...)
		}
	case RefuseJoining:
		start = inSequence(onTasks(as[chaos.Stopper](t).Stop, c), func(ctx context.Context) error {
			ways, err := r.awaitReplacement(ctx, tasks)
			if err != nil {
				return err
			}
			return refuser.Refuse(ctx, ways...)
		})
	}
	return r.holdFault(ctx, f.Lasts, start, func(ctx context.Context) error { return refuser.Refuse(ctx) })
}

// awaitReplacement waits for a task that is not among before, and returns the ways between it and
// the earlier tasks.
func (r *Runner) awaitReplacement(ctx context.Context, before []chaos.Task) ([]chaos.Way, error) {
	ctx, cancel := context.WithTimeout(ctx, replacedWithin)
	defer cancel()
	var old []string
	for _, t := range before {
		old = append(old, t.ID)
	}

	for wait.Sleep(ctx, replacementPoll) {
		now, err := r.cfg.Target.Tasks(ctx)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(now, func(t chaos.Task) bool { return !slices.Contains(old, t.ID) }); i >= 0 {
			return chaos.BothWays([]string{now[i].ID}, old), nil
		}
	}
	return nil, ErrNobody
}

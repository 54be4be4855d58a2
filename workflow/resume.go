package workflow

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
	"github.com/holdfast-go/holdfast/workflow/internal/resume"
)

// postpone implements admission.Postponer. It takes over the reminders of suspended workflows, and of
// workflows that could not run now. It also delays the reminders of runs that wait in memory.
func (b *hostedType) postpone(id string, due int64) time.Duration {
	b.counting.Lock()
	loaded := b.apart[id]
	b.counting.Unlock()
	if due == history.NotifyingDue {
		return 0
	}
	if loaded != nil {
		return loaded.postpone()
	}
	return b.resumer.Postpone(id, due)
}

func laneOf(h *history.History) resume.Lane {
	if h.Awaits() {
		return resume.Awaiting
	}
	if s := h.Suspended(); s != nil && s.Name == history.RetryingName {
		return resume.Retrying
	}
	return resume.Ordinary
}

// postpone returns how long a workflow in memory needs no reminder. If its run waits, the delay grows with the
// run's age, and the resumer calls the workflow instead if the run stops unexpectedly.
func (l *live) postpone() time.Duration {
	l.mu.Lock()
	x := l.x
	l.mu.Unlock()
	if x == nil {
		return 0
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	age := time.Since(x.started)
	if x.active > 0 || x.steps.Err() != nil || age < lastPause {
		return 0
	}
	x.recall = true
	return min(age/2, longestChildPoll)
}

// checkDue reports whether a workflow without a run has work to do. It schedules a suspended one that has none.
func (r *runner) checkDue(h *history.History) bool {
	now, s := r.hosted.now().UnixMilli(), h.Suspended()
	if s == nil {
		return !h.Asleep || now >= h.Due
	}
	if now >= s.Until || now < s.At-inMemory.Milliseconds() { // the last means that a clock was ahead
		return true
	}
	r.hosted.resumer.Schedule(r.activation.ID, time.Duration(s.Until-now)*time.Millisecond, laneOf(h))
	return false
}

// admitRun reports whether a workflow that is due may run now, and whether its replay needs no permit. One with an
// attempt on an earlier owner always may, because that node may be shutting down.
func (r *runner) admitRun(h *history.History) (ok, early bool) {
	ok, early = r.hosted.resumer.Admit(r.activation.ID, laneOf(h))
	if ok {
		return true, early
	}
	for _, step := range h.Places() {
		if step.Tries().Token != "" {
			return true, false
		}
	}
	return false, false
}

// shouldSuspend reports whether a workflow should leave memory during a suspendable wait. A short delay before a
// retry is not worth the writes, unless the step keeps failing. execution.mu must be held.
func shouldSuspend(r resume.Rule, p *suspendableWait) bool {
	switch {
	case p.stays:
		return false
	case !p.backoff || r.Forced:
		return r.Tight
	}
	return (r.Tight || r.Paced) && (time.Until(p.due) > inMemory || (p.step.attempts >= resume.FewFailures && (r.Paced || r.Many)))
}

func (b *hostedType) suspensionRule() resume.Rule {
	rule := b.resumer.Rule(b.strictReporter() != nil)
	rule.Tight = rule.Tight || b.resident.exceeds(b.settings.Passivation)
	return rule
}

// resumeWorkflows loads the workflows whose turn has come, until ctx is done.
func (b *hostedType) resumeWorkflows(ctx context.Context, l sharding.Local) {
	r := l.Router()
	hasMoved := func(id string) bool {
		node, ok := r.(*sharding.Regions)
		if !ok {
			return false
		}
		owner := node.Owner(b.name, id)
		return owner != "" && string(owner) != l.Node()
	}

	b.resumer.Run(ctx, hasMoved, func(ctx context.Context, id string) error {
		_, err := b.look.Ask(ctx, r, id, struct{}{})
		return err
	})
}

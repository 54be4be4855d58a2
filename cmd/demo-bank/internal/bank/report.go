package bank

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// reportTimeout limits the status query for an overdue remittance.
const reportTimeout = 5 * time.Second

// RemitConfig configures remittances. The zero value of a field selects its default.
type RemitConfig struct {
	// Deadline is the time after which an unfinished remittance is reported. Defaults to 1 minute.
	Deadline time.Duration
	// Attempts limits the attempts at one stage, after which an operator must intervene. Defaults to 20.
	Attempts int
	// Backoff is the maximum delay between attempts, and defaults to 30 s. StepTimeout limits the duration of an
	// attempt, and defaults to 3 s.
	Backoff, StepTimeout time.Duration
	// Logger defaults to slog.Default(), and Events to none.
	Logger *slog.Logger
	Events RemitEvents
}

// Validate returns an error if c is invalid.
func (c RemitConfig) Validate() error {
	if min(c.Deadline, c.Backoff, c.StepTimeout, time.Duration(c.Attempts)) < 0 {
		return errors.New("bank: Deadline, Attempts, Backoff and StepTimeout must be positive")
	}
	return nil
}

// WithDefaults returns c with its zero fields set to their defaults.
func (c RemitConfig) WithDefaults() RemitConfig {
	c.Deadline, c.Attempts = cmp.Or(c.Deadline, time.Minute), cmp.Or(c.Attempts, 20)
	c.Backoff, c.StepTimeout = cmp.Or(c.Backoff, 30*time.Second), cmp.Or(c.StepTimeout, 3*time.Second)
	c.Logger, c.Events = cmp.Or(c.Logger, slog.Default()), cmp.Or[RemitEvents](c.Events, NoEvents{})
	return c
}

// RemitEvents receives notifications about the remittances on this node. Its methods must not block.
type RemitEvents interface {
	// Ended is called when a remittance succeeds or fails.
	Ended(stage Stage, reason string, took time.Duration)
	// Tried is called after a failed attempt. Overdue and Stuck are called when a remittance needs attention.
	Tried(stage Stage)
	Overdue(stage Stage)
	Stuck(stage Stage)
	// Active reports a change in the number of running remittances. InFlight reports a change in the amount that
	// they have withdrawn, but neither deposited nor refunded.
	Active(delta int64)
	InFlight(delta int64)
}

// NoEvents ignores all notifications. Embed it to implement only some methods of RemitEvents.
type NoEvents struct{}

// Ended implements RemitEvents.
func (NoEvents) Ended(Stage, string, time.Duration) {}

// Tried implements RemitEvents.
func (NoEvents) Tried(Stage) {}

// Overdue implements RemitEvents.
func (NoEvents) Overdue(Stage) {}

// Stuck implements RemitEvents.
func (NoEvents) Stuck(Stage) {}

// Active implements RemitEvents.
func (NoEvents) Active(int64) {}

// InFlight implements RemitEvents.
func (NoEvents) InFlight(int64) {}

// transferAndReport wraps the workflow with metrics and logging.
func (r *Remittances) transferAndReport(ctx context.Context, w *workflow.Run, q transfer) (none struct{}, err error) {
	begun := w.Now()
	r.cfg.Events.Active(1)
	defer r.cfg.Events.Active(-1)
	left := r.cfg.Deadline - time.Since(begun) //holdfastvet:ignore it only decides when to log
	// A workflow that resumes after its deadline gets a new period.
	if left <= 0 {
		left = r.cfg.Deadline
	}

	//holdfastvet:ignore the timer only logs, and starts no step
	late := time.AfterFunc(left, func() { r.reportOverdue(w.ID()) }) //nolint:contextcheck // a timer has no caller
	defer late.Stop()
	err = r.transfer(ctx, w, q)
	stage := Succeeded
	refusal, refused := sharding.AsRefusal(err)
	if refused {
		stage = Failed
	}
	r.cfg.Events.Ended(stage, reasonOf(refusal.Code), time.Since(begun)) //holdfastvet:ignore the duration is only a metric
	return none, err
}

func (r *Remittances) reportOverdue(entity string) {
	ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
	defer cancel()
	if now, err := r.status(ctx, entity); err == nil && !now.Settled() {
		r.cfg.Events.Overdue(now.Stage)
		r.cfg.Logger.ErrorContext(ctx, "remittance is overdue", slog.String("remittance", entity), slog.String("stage", string(now.Stage)),
			slog.Time("begun", now.Begun), slog.Int64("in_flight", now.InFlight()), slog.String("error", now.Error))
	}
}

func (r *Remittances) onAttemptFailed(entity, step string, err error) {
	r.cfg.Events.Tried(stageOf(step))
	r.cfg.Logger.Warn("attempt at a remittance failed", slog.String("remittance", entity), slog.String("stage", string(stageOf(step))), slog.Any("error", err))
}

func (r *Remittances) onStuck(entity, step, why string) {
	r.cfg.Events.Stuck(stageOf(step))
	r.cfg.Logger.Error("remittance is stuck: resolve it", slog.String("remittance", entity), slog.String("stage", string(stageOf(step))), slog.String("reason", why))
}

// stageOf returns the stage that a workflow step belongs to, based on the first word of its name.
func stageOf(step string) Stage {
	first, _, _ := strings.Cut(step, " ")
	return map[string]Stage{"account.withdraw": Withdrawing, "account.deposit": Depositing, "account.refund": Refunding, "step": Refunding}[first]
}

// reasonOf converts a rejection code to a failure reason.
func reasonOf(code string) string {
	return cmp.Or(map[string]string{"workflow-cancelled": ReasonCancelled, "workflow-terminated": ReasonClosed}[code], code)
}

// status builds a Remittance from the status of its workflow.
func (r *Remittances) status(ctx context.Context, entity string) (Remittance, error) {
	s, err := r.transfers.Status(ctx, r.ledger.Router, entity)
	if errors.Is(err, workflow.ErrNotFound) {
		return Remittance{}, rejectionError(ErrNoRemittance, "%s", entity)
	} else if err != nil {
		return Remittance{}, err
	}

	now := Remittance{Stage: Withdrawing, Begun: s.Began, Note: s.Note, Stuck: s.Stage == workflow.Blocked, Sequence: 1}
	if err := json.Unmarshal(s.Input, &now.Remit); err != nil {
		return now, err
	}

	// The last step determines the stage, unless the workflow has finished.
	lines := map[Stage]*uint64{Withdrawing: &now.Withdrawal, Depositing: &now.Deposit, Refunding: &now.Refund}
	for _, step := range s.Steps {
		now.Stage, now.Sequence = stageOf(step.Name), now.Sequence+1
		switch posted := (Statement{}); {
		case step.Ended.IsZero():
			now.Attempts, now.Error, now.Next = step.Attempts, step.Error, step.Next
		case step.Code != "":
			now.Reason = reasonOf(step.Code)
		case json.Unmarshal([]byte(step.Result), &posted) == nil:
			*lines[now.Stage] = posted.Sequence
		}
	}

	if s.Stage == workflow.Done {
		now.Stage = Succeeded
	} else if !s.Ended.IsZero() {
		now.Stage, now.Reason, now.Attempts, now.Error = Failed, reasonOf(s.Code), 0, ""
	}

	since := s.Began
	if s.Retried.After(since) { // an admin operation resets the deadline
		since = s.Retried
	}
	now.Deadline = since.Add(r.cfg.Deadline)
	now.Overdue = cmp.Or(s.Ended, time.Now()).Sub(since) >= r.cfg.Deadline.Truncate(time.Millisecond)
	return now, nil
}

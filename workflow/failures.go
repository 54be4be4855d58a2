package workflow

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// The alarms in deploy/ecs/service.yaml and in users' copies of it match these messages, so they must not change.
const (
	failedMessage       = "workflow failed"
	compensationMessage = "compensation of a workflow failed"
)

const (
	// retryLogEvery is the minimum interval between a type's warnings about retries, because an outage of a
	// service affects many workflows.
	retryLogEvery = time.Minute
	// callLogAfter is how long a call to an entity must fail before it is logged. Any failover causes short failures.
	callLogAfter = time.Minute
)

// hasFailedUnexpectedly reports whether a workflow has finished with an error that is neither one of the program's
// rejections nor the result of a cancellation.
func hasFailedUnexpectedly(h *history.History) bool {
	unexpected := []string{codeOf(ErrFailed), codeOf(ErrTooLarge), codeOf(sharding.ErrOtherTenant)}
	if h.End == nil || !slices.Contains(unexpected, h.End.Code) {
		return false
	}
	if h.Cancel == nil {
		return true
	}

	// A function may report its cancellation with any error, so only the failure of a step or a call counts.
	var causes []cause
	_ = json.Unmarshal(h.End.Bytes, &causes) // older histories have no causes
	failed := hasCause(causes, ErrFailed) || hasCause(causes, sharding.ErrOtherTenant)
	return failed && !hasCause(causes, context.Canceled) && !hasCause(causes, ErrCancelled)
}

// isFailedCompensation reports whether r is the error of a step under Always. An outcome's record may lack the name.
func isFailedCompensation(r *history.Record, name string) bool {
	slept := name == "sleep" && r.Code == codeOf(ErrTimeout) // a sleep is stored as a wait that has timed out
	return r.Always && r.Code != "" && !slept
}

// failedCompensations returns the steps under Always that have failed.
func failedCompensations(h *history.History) []history.Record {
	if !slices.ContainsFunc(h.Steps, func(r history.Record) bool { return r.Always }) {
		return nil
	}

	var failed []history.Record
	places := h.Places()
	for i := range h.Steps {
		if r := places[h.Steps[i].Place]; isFailedCompensation(&r, r.Name) {
			failed = append(failed, r)
			delete(places, r.Place) // a step has multiple records
		}
	}
	return failed
}

// reportEnd counts a workflow that has just finished, and logs its failures. There is no rate limit, because
// each line identifies work that an operator may have to repeat.
func (b *hostedType) reportEnd(id string, h *history.History) {
	b.countEnd(h)
	if hasFailedUnexpectedly(h) {
		b.log.Error(failedMessage, slog.String("entity_type", b.name), slog.String("entity_id", id),
			errorAttr(&h.End.Outcome, h.Erased()))
	}
	b.logCompensations(id, h)
}

// logCompensations logs the failed compensations of a history that is complete.
func (b *hostedType) logCompensations(id string, h *history.History) {
	for _, r := range failedCompensations(h) {
		b.log.Error(compensationMessage, slog.String("entity_type", b.name), slog.String("entity_id", id),
			slog.String("step", strings.TrimSuffix(r.Name, limitedSuffix)),
			errorAttr(&r.Outcome, h.Erased() || r.Erasable != 0))
	}
}

// errorAttr describes an error for the log. A message that is erased from the history is replaced with its code.
func errorAttr(o *history.Outcome, erased bool) slog.Attr {
	if erased {
		return slog.String("error", o.Code)
	}
	return slog.String("error", o.Text)
}

// logRetry logs, at a limited rate, why an attempt has failed. age is the time since the step started.
func (b *hostedType) logRetry(id, step string, age time.Duration, err error) {
	if !strings.HasPrefix(step, history.StepPrefix) && age < callLogAfter {
		return
	}
	now, last := time.Now(), b.retryLoggedAt.Load()
	if (last != nil && now.Sub(*last) < retryLogEvery) || !b.retryLoggedAt.CompareAndSwap(last, &now) {
		return
	}

	b.log.Warn("attempt of a workflow's step failed", slog.String("entity_type", b.name), slog.String("entity_id", id),
		slog.String("step", strings.TrimSuffix(step, limitedSuffix)),
		slog.String("error", storableText(err.Error())))
}

// Failure returns the status of a stored history without its type, ID and steps. ok is false unless the workflow is
// in the stage Failed, and has not been erased.
func (*storedType) Failure(stored any) (s Status, unexpected, ok bool) {
	h, _ := stored.(history.History)
	if stage, _ := stageOf(&h, nil); stage != Failed || h.Erased() {
		return Status{}, false, false
	}
	s, err := statusOf(&h, "", "", nil, detail{})
	return s, hasFailedUnexpectedly(&h), err == nil
}

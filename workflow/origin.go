package workflow

import (
	"cmp"
	"crypto/rand"
	"reflect"
	"strconv"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// The keys of a workflow's steps depend on begun.Key. If the start has a command ID, the key is derived from it, so
// that a start that is repeated on a restored journal gets the same key. Reactions, schedules, reminders, workflows
// and requests with an idempotency key all send such an ID. Without one, a repeated start cannot be distinguished
// from a different workflow that has reused the ID of a lost one, so the key is random.
//
// Package erasure encrypts recorded responses with the key in the first event of the history, which must therefore
// be random. A derived key follows in a second start event, which replaces the first one:
//
//	begun{random secret}, begun{derived key, input}, steps, …
//
// Older nodes find the same secret and the same key; see docs/internals/formats.md.

// startEvents returns the first events of a workflow.
func (t *Type[I, O]) startEvents(r persistence.Result[history.History], q opening) []history.Event {
	b := &history.Begun{At: r.Now.UnixMilli(), Input: withOmitted(t.Codec, q.Input, reflect.TypeFor[I]()), Trace: q.Trace}
	var secret, key string
	if q.Cause != "" {
		// The sequence number separates the workflow from a deleted one with the same ID and cause.
		key = q.Recovery.Key("workflow", q.Cause, cmp.Or(t.Formerly, t.name), r.ID, strconv.FormatUint(r.Seq, 10), string(q.Input.Data()))
	}
	if key == "" {
		key = rand.Text()
	} else {
		secret = rand.Text()
	}
	b.Key = keyWith(key, q.Tenant)
	return history.WithSecret(secret, history.Event{Begun: b})
}

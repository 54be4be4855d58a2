package diagnosis

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// rejections records when each bottleneck last caused a rejection, by entity type.
type rejections struct {
	mu   sync.Mutex
	last map[sharding.Bottleneck]map[string]time.Time
}

// Overloaded implements the hook of the same name in sharding.Events. A hot entity
// is reported through [Watch.MailboxFull] instead, which identifies it.
func (w *Watch) Overloaded(entityType string, at sharding.Bottleneck) {
	r := &w.rejections
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[sharding.Bottleneck]map[string]time.Time{}
	}
	if r.last[at] == nil {
		r.last[at] = map[string]time.Time{}
	}
	r.last[at][entityType] = time.Now()
}

// typesRejectedAfter lists the entity types whose calls a bottleneck has rejected after t. It forgets earlier
// rejections.
func (r *rejections) typesRejectedAfter(at sharding.Bottleneck, t time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.last[at], func(_ string, last time.Time) bool { return !last.After(t) })
	return strings.Join(slices.Sorted(maps.Keys(r.last[at])), ", ")
}

func (w *Watch) checkOverload(_ context.Context, now time.Time) []problems.Problem {
	var out []problems.Problem
	recent := now.Add(-hotFor)
	// Calls that have queued up during an outage may be rejected until their deadline, although the store has
	// enough capacity.
	working := recent
	if drained := w.outage.to.Add(explains); drained.After(recent) {
		working = drained
	}

	// To a starved node, every store appears slow. The problem node-starved reports the cause.
	if !w.pace.starved.IsZero() {
		working = now
	} else if w.pace.lastStarved.After(working) {
		working = w.pace.lastStarved
	}

	keys := w.cfg.Gate != nil && w.cfg.Gate.LastKeyRejection().After(working)
	switch types := w.rejections.typesRejectedAfter(sharding.BottleneckStore, working); {
	case types != "" && keys:
		out = append(out, problems.New(problems.StoreOverloaded, "journal", "the store cannot keep up: calls to %s and requests with idempotency keys are rejected", types))
	case types != "":
		out = append(out, problems.New(problems.StoreOverloaded, "journal", "the store cannot load and write entities fast enough: calls to %s are rejected", types))
	case keys:
		out = append(out, problems.New(problems.StoreOverloaded, "journal", "the store cannot keep up: requests with idempotency keys are rejected"))
	}

	if types := w.rejections.typesRejectedAfter(sharding.BottleneckCPU, recent); types != "" {
		out = append(out, problems.New(problems.NodeOverloaded, w.self, "%s has too little CPU: calls to %s are rejected", w.self, types))
	} else if types := w.rejections.typesRejectedAfter(sharding.BottleneckMemory, recent); types != "" {
		out = append(out, problems.New(problems.NodeOverloaded, w.self, "%s has too little memory: calls to %s are rejected", w.self, types))
	}
	return out
}

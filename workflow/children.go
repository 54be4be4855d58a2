package workflow

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// A workflow may need the result of a child long after the child's history has been deleted. Before a
// long sleep, the run therefore polls the children that it has not yet waited for, and stores the
// results of the finished ones:
//
//	Start ──> sleeps at most half of KeepEnded ──> child has ended: store the result ──> sleeps as
//	                      ▲                          │                                   long as needed
//	                      └── child still runs ──────┘
//
// The result is stored as a separate record. See history.SideSuffix.

// child is a workflow that the function has started.
type child struct {
	typ, id string
	// place and at are the place and time of the step that started the child.
	place string
	at    int64
	// halfKept is half of the time for which the child's result is kept.
	halfKept time.Duration
	// ask returns the child's progress.
	ask func(ctx context.Context, r sharding.Router) (progress, error)
	// result is nil until it is known.
	result *history.Outcome
}

type childKey struct{ typ, id string }

// maxResults bounds the results that a workflow stores in one round, in bytes. Further results can be asked
// for only as long as the children keep them.
const maxResults = 4 << 20

// childWait is how long a question waits for a child that is about to end.
const childWait = 50 * time.Millisecond

// children holds the workflows that a run has started. It is safe for concurrent use.
type children struct {
	mu      sync.Mutex
	started map[childKey]bool
	// tracked holds the children that the function has not waited for yet.
	tracked map[childKey]*child
	// resultBytes is the size of the stored results.
	resultBytes int
	// halfKept is the shortest halfKept of any child.
	halfKept time.Duration
}

// trackChild adds a child that the latest step of w has started.
func (t *Type[I, O]) trackChild(w *Run, id string) {
	var c *child
	if keep := cmp.Or(t.KeepEnded, DefaultKeepEnded); keep >= 0 {
		c = &child{typ: t.name, id: id, place: w.lastPlace(), at: w.now, halfKept: keep / 2}
		c.ask = func(ctx context.Context, r sharding.Router) (progress, error) {
			return t.def.waiting.Ask(ctx, r, id, waitRequest{For: childWait.Milliseconds()})
		}
		if r, ok := w.x.known[c.place+history.SideSuffix]; ok {
			c.result = &r.Outcome
		}
	}
	w.x.children.add(childKey{t.name, id}, c)
}

// add adds a child. c is nil if its result never expires.
func (all *children) add(key childKey, c *child) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.started == nil {
		all.started, all.tracked = map[childKey]bool{}, map[childKey]*child{}
	}
	all.started[key] = true
	if c == nil {
		return
	}
	all.halfKept = min(cmp.Or(all.halfKept, c.halfKept), c.halfKept)
	all.tracked[key] = c
	if c.result != nil {
		all.resultBytes += c.result.Size()
	}
}

// pop removes a child that the function now waits for, and returns its result if that is known.
// started reports whether the function has started that workflow.
func (all *children) pop(typ, id string) (result *history.Outcome, started bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	key := childKey{typ, id}
	if c := all.tracked[key]; c != nil {
		result = c.result
	}
	delete(all.tracked, key)
	return result, all.started[key]
}

// keepResult sets the result of a child. It returns false if the results would exceed maxResults.
func (all *children) keepResult(c *child, result history.Outcome) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.resultBytes+result.Size() > maxResults {
		return false
	}
	c.result = &result
	all.resultBytes += result.Size()
	return true
}

// shortestKept returns the interval at which results must be collected, or 0 if no child is tracked.
func (all *children) shortestKept() time.Duration {
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.tracked) == 0 {
		return 0
	}
	return all.halfKept
}

// withoutResult returns the children without a known result.
func (all *children) withoutResult() (out []*child) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, c := range all.tracked {
		if c.result == nil {
			out = append(out, c)
		}
	}
	slices.SortFunc(out, func(a, b *child) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.place, b.place)) })
	return out
}

// collectResults asks for the results of children that could be deleted by due, for the next write. It
// returns when to ask again, at most due.
func (x *execution) collectResults(due int64) int64 {
	all := x.children.withoutResult()
	all = slices.DeleteFunc(all, func(c *child) bool { return due-c.at <= c.halfKept.Milliseconds() })
	verdicts, errs := make([]progress, len(all)), make([]error, len(all))
	forEachConcurrently(len(all), func(i int) {
		ctx, cancel := context.WithTimeout(x.steps, callTimeout)
		defer cancel()
		verdicts[i], errs[i] = all[i].ask(ctx, x.activation.Router)
	})
	now := x.hosted.now().UnixMilli()
	for i, c := range all {
		out, lasts := verdicts[i].Outcome, verdicts[i].Over
		if errs[i] != nil {
			out, lasts = permanentOutcome(errs[i])
		}
		if !lasts {
			due = min(due, now+max(c.halfKept.Milliseconds(), 1))
			continue
		}
		if !x.children.keepResult(c, out) {
			x.hosted.log.Warn("results of child workflows are too large to be kept: wait for the children sooner",
				slog.String("entity_type", x.hosted.name), slog.String("entity_id", x.activation.ID), slog.String("child", c.typ+"/"+c.id), slog.Int("limit", maxResults))
			continue
		}
		x.enqueue(history.Record{Place: c.place + history.SideSuffix, Name: history.ChangePrefix + "result of " + c.typ + "/" + c.id, At: now, Outcome: out})
	}
	return due
}

// collectWhileWaiting collects results of children while the function waits in memory, until stop is called.
func (x *execution) collectWhileWaiting() (stop func()) {
	every := x.children.shortestKept()
	if every == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(x.steps)
	go func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			x.collectResults(x.hosted.now().Add(every).UnixMilli())
			x.write(report{})
		}
	}()
	return cancel
}

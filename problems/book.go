package problems

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// Book tracks the problems that one node sees, and logs when each starts and is resolved.
//
// Internal to Holdfast: it can change in any release.
type Book struct {
	log *slog.Logger

	mu   sync.Mutex
	open []Problem
	past []Problem // the latest first
}

// NewBook returns an empty book.
//
// Internal to Holdfast: it can change in any release.
func NewBook(log *slog.Logger) *Book { return &Book{log: log} }

// Update sets the node's current problems to found, and reports whether any problem started
// or was resolved. A problem counts as resolved if found no longer contains it, or contains
// it with Ended set.
func (b *Book) Update(now time.Time, found []Problem) (news bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	before, open := newIndex(b.open), newIndex(make([]Problem, 0, len(found)))
	var ended []Problem
	for _, p := range found {
		if open.find(&p) >= 0 {
			continue
		}

		// A known problem keeps its start time, and is not logged again.
		if i := before.find(&p); i >= 0 {
			p.Since, before.taken[i] = before.list[i].Since, true
		} else if i := slices.IndexFunc(ended, func(have Problem) bool { return have.isSame(&p) }); i >= 0 {
			p.Since = ended[i].Since
			ended = slices.Delete(ended, i, i+1)
		} else {
			if p.Since.IsZero() {
				p.Since = now
			}
			news = true
			b.logStarted(&p)
		}

		if p.Ended.IsZero() {
			open.add(p)
		} else {
			ended = append(ended, p)
		}
	}

	b.open = open.list
	// Resolve the problems that found no longer contains, and those that it marks as resolved.
	for _, p := range append(before.untaken(), ended...) {
		if p.Ended.IsZero() {
			p.Ended, p.Outcome = now, p.Over
		}
		p.Until = time.Time{}
		b.past = slices.Insert(b.past[:min(len(b.past), maxPast-1)], 0, p)
		b.logResolved(&p)
		news = true
	}
	return news
}

func (b *Book) logStarted(p *Problem) {
	if p.Quiet {
		return
	}
	level := slog.LevelWarn
	if p.Level == Outage {
		level = slog.LevelError
	}
	safe := p.ForStrangers()
	b.log.Log(context.Background(), level, "problem", slog.String("problem", string(p.Kind)), slog.String("what", safe.What),
		slog.String("callers", safe.Callers), slog.String("next", safe.Next), slog.String("do", safe.Do))
}

func (b *Book) logResolved(p *Problem) {
	if p.Quiet {
		return
	}
	safe := p.ForStrangers()
	b.log.Info("problem is over", slog.String("problem", string(p.Kind)), slog.String("what", safe.What),
		slog.Duration("lasted", p.Ended.Sub(p.Since).Round(time.Millisecond)), slog.String("outcome", safe.Outcome))
}

// List returns a copy of the current and past problems.
func (b *Book) List() List {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := List{Problems: slices.Clone(b.open), Past: slices.Clone(b.past)}
	out.sort()
	return out
}

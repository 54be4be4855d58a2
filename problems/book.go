package problems

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// Book tracks the problems that one node sees, and logs when each starts and is resolved.
type Book struct {
	log *slog.Logger

	mu   sync.Mutex
	open []Problem
	past []Problem // the latest first
}

// NewBook returns an empty book.
func NewBook(log *slog.Logger) *Book { return &Book{log: log} }

// Update sets the node's current problems to found, and reports whether any problem started
// or was resolved. A problem counts as resolved if found no longer contains it, or contains
// it with Ended set.
func (b *Book) Update(now time.Time, found []Problem) (news bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.open
	b.open = make([]Problem, 0, len(found))
	for _, p := range found {
		if slices.ContainsFunc(b.open, func(have Problem) bool { return have.same(&p) }) {
			continue
		}
		if i := slices.IndexFunc(before, func(have Problem) bool { return have.same(&p) }); i >= 0 {
			p.Since = before[i].Since
			before = slices.Concat(before[:i], before[i+1:])
		} else {
			if p.Since.IsZero() {
				p.Since = now
			}
			news = true
			b.begins(&p)
		}
		if p.Ended.IsZero() {
			b.open = append(b.open, p)
		} else {
			before = append(before, p)
		}
	}
	for _, p := range before {
		if p.Ended.IsZero() {
			p.Ended, p.Outcome = now, p.Over
		}
		p.Until = time.Time{}
		b.past = slices.Insert(b.past, 0, p)
		b.ends(&p)
		news = true
	}
	b.past = b.past[:min(len(b.past), maxPast)]
	return news
}

func (b *Book) begins(p *Problem) {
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

func (b *Book) ends(p *Problem) {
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

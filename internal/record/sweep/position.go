package sweep

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// maxPostponed limits the unanswered candidates in the list of a slice, and separately the other ones.
	maxPostponed = 16
	// clockTolerance is the largest difference between an event's time and its commit that counts as normal.
	clockTolerance = time.Minute
	// rewindPerEvent delays a rewind for each event that it will read again, which limits its cost per day. The
	// delay is at most maxRewindDelay after failures, which may be permanent, and otherwise a quarter of the retention.
	rewindPerEvent = 2 * time.Second
	maxRewindDelay = 7 * 24 * time.Hour
)

// position is the stored state of a slice.
type position struct {
	cursor

	// Journal changes if the journal is imported or restored, or loses commits, and with Config.IncludeErased.
	Journal string `json:"journal,omitempty"`
	// Floor is when a backdated event was last found. The age of the following events is counted from then.
	Floor     time.Time   `json:"floor,omitzero"`
	Postponed []postponed `json:"postponed,omitempty"`
	Rewind    *rewind     `json:"rewind,omitempty"`
	// Total counts the deleted histories.
	Total uint64 `json:"total,omitempty"`
}

// cursor is a place in a slice.
type cursor struct {
	Offset journal.Offset `json:"offset"`
	// ID and Seq identify the last event before Offset.
	ID  string `json:"id,omitempty"`
	Seq uint64 `json:"seq,omitempty"`
	// Latest is the time of the newest event before Offset, apart from events from the future.
	Latest time.Time `json:"latest,omitzero"`
}

// reason explains why a candidate was postponed.
type reason string

const (
	early      reason = "early"      // it was not due
	failed     reason = "failed"     // the error concerned only this entity
	unanswered reason = "unanswered" // the error may affect all candidates
)

type postponed struct {
	Candidate

	Reason reason `json:"reason"`
}

// rewind covers the candidates that did not fit into the list.
type rewind struct {
	To cursor `json:"to"`
	// Oldest is the earliest time of these candidates, and Failed counts the failed ones.
	Oldest time.Time `json:"oldest"`
	Failed int       `json:"failed,omitempty"`
	// Since is when the first one was passed, and Events counts the events that have been passed since To.
	Since  time.Time `json:"since"`
	Events int64     `json:"events"`
}

func (r *rewind) due(after time.Duration) time.Time {
	limit := maxRewindDelay
	if r.Failed == 0 {
		limit = min(limit, after/4)
	}
	delay := time.Duration(min(r.Events, int64(limit/rewindPerEvent))) * rewindPerEvent
	return later(r.Oldest.Add(after), r.Since.Add(delay))
}

// postpone records a candidate of the page that starts at the cursor. It returns false if there is no room for
// an unanswered candidate. The slice must then stop.
func (p *position) postpone(c Candidate, why reason, now time.Time) bool {
	if i := slices.IndexFunc(p.Postponed, func(o postponed) bool { return o.ID == c.ID }); i >= 0 {
		if c.Seq >= p.Postponed[i].Seq {
			p.Postponed[i] = postponed{c, why}
		}
		return true
	}
	switch n := p.count(unanswered); {
	case why == unanswered && n >= maxPostponed:
		return false
	case len(p.Postponed) < 2*maxPostponed && (why == unanswered || len(p.Postponed)-n < maxPostponed):
		p.Postponed = append(p.Postponed, postponed{c, why})
	default:
		p.scheduleRewind(c, why, now)
	}
	return true
}

// scheduleRewind arranges for a candidate to be read again.
func (p *position) scheduleRewind(c Candidate, why reason, now time.Time) {
	if p.Rewind == nil {
		p.Rewind = &rewind{To: p.cursor, Oldest: c.Time, Since: now}
	}
	if c.Time.Before(p.Rewind.Oldest) {
		p.Rewind.Oldest = c.Time
	}
	if why != early {
		p.Rewind.Failed++
	}
}

// removePostponed removes a candidate and the earlier ones of its entity from the list.
func (p *position) removePostponed(c Candidate) {
	p.Postponed = slices.DeleteFunc(p.Postponed, func(o postponed) bool { return o.ID == c.ID && o.Seq <= c.Seq })
}

func (p *position) count(why reason) (n int) {
	for i := range p.Postponed {
		if p.Postponed[i].Reason == why {
			n++
		}
	}
	return n
}

// failures returns the number of candidates for which Delete has failed.
func (p *position) failures() int {
	n := len(p.Postponed) - p.count(early)
	if p.Rewind != nil {
		n += p.Rewind.Failed
	}
	return n
}

// advance moves the cursor past a page.
func (p *position) advance(page *journal.TailPage, latest time.Time) {
	p.Offset, p.Latest = page.Next, latest
	if n := len(page.Events); n > 0 {
		p.ID, p.Seq = page.Events[n-1].ID, page.Events[n-1].Seq
	}
	if r := p.Rewind; r != nil {
		r.Events += int64(len(page.Events))
	}
}

// rules are the inputs of planPage, apart from the position and the events.
type rules struct {
	now   time.Time
	after time.Duration
	// imported is the newest generation that an imported event can have, or 0.
	imported uint64
	// emptyAt is a time at which none of the events had been committed, or zero.
	emptyAt time.Time
	choose  func(e *journal.Tailed) (time.Time, bool)
}

// plan is the decision about a page.
type plan struct {
	// passed is the number of events that the slice can pass. If there is another one, it is due at waitUntil.
	passed    int
	waitUntil time.Time
	// candidates has the last candidate of each entity among the passed events. Some may not be due yet.
	candidates []Candidate
	// latest and floor are the new values of the position's fields.
	latest, floor time.Time
}

// isBackdated reports whether the next event was written with a clock that was behind. That is certain if its
// time precedes a moment at which it did not exist yet. It is assumed if its time precedes an earlier event by
// more than the retention, unless the floor still covers it.
func (p *plan) isBackdated(t time.Time, r *rules) bool {
	return r.emptyAt.Sub(t) > clockTolerance || (!p.floor.After(p.latest) && p.latest.Sub(t) > max(r.after, clockTolerance))
}

// planPage decides how many events of a page can be passed.
func (p *position) planPage(events []journal.Tailed, r *rules) plan {
	out, index := plan{latest: p.Latest, floor: p.Floor}, map[string]int{}
	if out.floor.After(r.now) {
		out.floor = r.now
	}
	for i := range events {
		e := &events[i]
		switch {
		case e.Time.Sub(r.now) > clockTolerance: // from the future
		case r.imported > 0 && e.Token.Generation <= r.imported:
			out.latest = later(out.latest, e.Time)
		default:
			if out.isBackdated(e.Time, r) {
				out.floor = r.now
			}
			if due := later(e.Time, out.floor).Add(r.after); !due.Before(r.now) {
				out.waitUntil = due
				return out
			}
			out.latest = later(out.latest, e.Time)
		}

		out.passed++
		c, ok := Candidate{e.ID, e.Seq, e.Time.UTC()}, true
		if r.choose != nil {
			c.Time, ok = r.choose(e)
		}

		if at, seen := index[e.ID]; ok && seen {
			out.candidates[at] = c
		} else if ok {
			index[e.ID], out.candidates = len(out.candidates), append(out.candidates, c)
		}
	}
	return out
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

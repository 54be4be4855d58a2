package postgres

import (
	"slices"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Each append of a durable state forgets the previous one. A statement cannot delete the rows that it inserts, so a
// unit of such appends never inserts the superseded states. For revisions 5 to 9, it writes these rows:
//
//	5  a tombstone, whose primary key collides with any concurrent writer that also continues from revision 4
//	8  a tombstone, which marks the last forgotten event as usual
//	9  the state
//
// The next append that forgets events deletes both tombstones.

// maxTombstones is the number of tombstones that can precede the events of a stream.
const maxTombstones = 2

// hasStateForm reports whether an append could come from a durable state: it stores one event, which may replace all
// earlier ones, or it only records a command.
func hasStateForm(a *journal.Append) bool {
	if a.EraseReplies || a.ForgetTo > 0 || a.Snapshot != nil {
		return false
	}
	return len(a.Events) == 1 || (len(a.Events) == 0 && !a.Forget)
}

// canCombineDeletions reports whether one statement can apply the deletions of the unit and of next, if there are any.
func (u unit) canCombineDeletions(next *journal.Append) bool {
	if !hasDeletion(next) && !slices.ContainsFunc(u, func(i *item) bool { return hasDeletion(i.a) }) {
		return true
	}

	continues := hasStateForm(next) && (next.Forget || len(next.Events) == 0)
	return continues && !slices.ContainsFunc(u, func(i *item) bool { return !hasStateForm(i.a) })
}

// deletion describes the events that a unit forgets.
type deletion struct {
	// forgets is set if any append of the unit has Forget.
	forgets bool
	// last is the number of the last forgotten event.
	last uint64
	// firstNew is the number of the unit's first event.
	firstNew uint64
}

func (u unit) findDeletion() deletion {
	for _, i := range slices.Backward(u) {
		if i.a.Forget {
			return deletion{forgets: true, last: i.a.Forgets(), firstNew: u.first().Expected + 1}
		}
	}
	return deletion{}
}

// chooseRow returns the contents of the row for the unit's event number seq. ok is false if it needs no row.
func (d deletion) chooseRow(e journal.Event, seq uint64) (_ journal.Event, ok bool) {
	if seq > d.last {
		return e, true
	}
	return journal.Event{Type: tombstone, Version: e.Version}, seq == d.firstNew || seq == d.last
}
